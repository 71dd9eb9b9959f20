"""A holder tells its peers about a missing share, also when no reshare is open."""

from uuid import uuid4

import pytest
from django.db.models.functions import Now

from audit.models import Event
from keys.models import KeyShare
from keys.shares.identities import identity_open
from keystore import keystore
from mpc.identity import Identity
from peers import missing_shares
from peers.delivery import deliver
from peers.letters.kinds import WhichParties
from peers.models import Peer
from reshare.models import ShareReport
from reshare.possession import messages
from reshare.services.reconcile import reconcile
from reshare.tasks import recover_task
from tests.life import RELAY
from tests.reshare.possession.scene import age

pytestmark = pytest.mark.check


def tell_peers(sites, name):
    sites.write_letters()
    letterboxes = {}
    for other in "abcd":
        sites.become(other)
        letterboxes |= dict.fromkeys(Peer.objects.values_list("letterbox", flat=True), other)
    sites.become(name)
    ShareReport.objects.exclude(due_at=None).update(due_at=Now())
    missing_shares.sweep()
    missing_shares.missing_shares_task()
    while sites.letters:
        letter = sites.letters.pop(0)
        sites.become(letterboxes[letter.letterbox])
        deliver(RELAY, letter.letterbox, letter.body)


def known_missing(sites, name):
    sites.become(name)
    return [sites.owners[bytes(report.party)] for report in ShareReport.objects.all() if report.is_missing]


def test_peers_learn_that_an_active_share_is_missing_and_that_it_is_back(sites, tmp_path):
    sites.generate("abc")
    file = tmp_path / sites.keystores["b"] / "keys" / sites.at("b").share.data_key
    file.rename(tmp_path / "aside")
    reconcile()
    tell_peers(sites, "b")
    assert [known_missing(sites, name) for name in "abcd"] == [["b"], ["b"], ["b"], []]

    (tmp_path / "aside").rename(file)
    age(sites)
    sites.become("b")
    recover_task()
    tell_peers(sites, "b")
    assert [known_missing(sites, name) for name in "abcd"] == [[]] * 4


def test_reports_end_with_the_share(sites):
    sites.generate("abc")
    sites.become("b")
    keystore().keys.destroy(sites.at("b").share.data_key)
    reconcile()
    assert ShareReport.objects.get().due_at is not None
    sites.delete_share("b")
    missing_shares.missing_shares_task()
    assert (KeyShare.objects.get().state, ShareReport.objects.get().due_at, sites.letters) == ("erased", None, [])


def test_holder_cannot_fill_the_event_log_by_alternating_reports(sites):
    sites.generate("ab")
    share = sites.at("b").share
    identity, states = identity_open(share.identity), [messages.ShareState.MISSING, messages.ShareState.READY]
    reports = [messages.Report(identity.public, bytes(share.gid), n, states[n % 2]) for n in range(1, 10)]
    sites.become("a")
    missing_shares.receive(WhichParties(uuid4(), {}, share_reports=[messages.sign(identity, each) for each in reports]))
    assert Event.objects.filter(action__startswith="holder.share_").count() == 1


def test_report_of_a_stranger_is_ignored(sites):
    sites.generate("ab")
    stranger, gid = Identity(bytes(32)), bytes(sites.at("a").share.gid)
    report = messages.sign(stranger, messages.Report(stranger.public, gid, 1, messages.ShareState.MISSING))
    missing_shares.receive(WhichParties(uuid4(), {}, share_reports=[report, b"junk"]))
    assert not ShareReport.objects.exists()
