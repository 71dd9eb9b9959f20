"""Tests that a drill counts for a year from its day, and that only its custodian can renew it."""

from datetime import timedelta

import msgspec
import pytest
from django.db.models import Q
from django.db.models.functions import Now

from audit.models import KitDrill
from keys.shares.kits import read_kits, record_kit
from mpc import proofs
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.kit.recovery import DatedDrill, Drill
from mpc.wire import decode, encode
from reshare.ledger import kits
from reshare.ledger.entries import GenerationEvidence, LedgerEntry
from reshare.ledger.intake import take
from reshare.ledger.unrecoverable import unrecoverable_keys
from tests.audit.console import client_of
from tests.console.cases import GID, learn_peers, new_key
from tests.console.pages import visible
from tests.keys.notifications.messages.outbox import person, queued
from tests.mpc.kits import kit
from tests.mpc.pairs import Draws
from tests.reshare.ledger.kits import certificate, drills, today
from vertex.errors import ApiError
from vertex.kits import files

pytestmark = pytest.mark.long


@pytest.fixture
def key(operators, worker):
    learn_peers()
    made = new_key(public_key=kit().header.public_key, chain_code=kit().chain_code)
    record_kit(certificate(kit()))
    return made


def standing():
    return kits.with_drills(read_kits(Q(), user=None))[0]


def ages():
    return {number: (today() - each.counts_from).days for number, each in standing().agreeing.items()}


def add(*numbers, age=None):
    return kits.add_drills(drills(kit(), *numbers, age=age), actor="admin")


def blocks(*numbers, age=None):
    return list(files.blocks_in(drills(kit(), *numbers, age=age), files.DRILL, ""))


def receive(**fields):
    return take([LedgerEntry(GID, kits=[certificate(kit())], **fields)], actor="admin")


def invented(number, secret):
    """Return a valid drill of today, with points that were chosen so that `secret` is custodian 1's piece."""
    header, days = kit().header, decode(DatedDrill, blocks(number, age=0)[0]).days
    points = (header.public_key, G.subtract(G.base_mul(secret), G.decode(header.public_key)).to_bytes())
    subjects = TH("kit/drill", header.id, *points), TH("kit/dated-drill", header.id, days.to_bytes(4, "big"), *points)
    plain, dated = (proofs.prove_share(G, secret, header.custodians[0].key, each, Draws("")) for each in subjects)
    return encode(DatedDrill(Drill(header.id, number, points, plain), days, dated))


def test_kit_protects_while_enough_custodians_have_drilled_within_a_year(key, admin):
    browser, _ = client_of("viewer"), person("ann", "approver")
    # The custodian and the drill's age. Then whether the kit protects, the text on the overview, and the new mails.
    steps = [
        (1, 400, False, "", 0),
        (2, 365, False, "no longer count", 1),
        (3, 340, False, "no longer count", 1),
        (1, 364, True, "almost a year old", 1),
        (1, 380, True, "almost a year old", 0),
        (2, 0, True, "almost a year old", 1),
        (3, 334, True, "", 0),
    ]
    for number, age, protects, warning, mails in steps:
        add(number, age=age)
        shown = admin.call(f"GET /keys/{key.id}/ledger").json()
        assert (shown["kits"][0]["protects"], shown["survives"]["by_kit"]) == (protects, protects), (number, age)
        assert bool(unrecoverable_keys()) != protects, (number, age)
        overview = visible(browser.get("/console/"))
        assert ("new drills" in overview, warning in overview) == (bool(warning), True), (number, age)
        assert [sum("new drills" in text for _, text in queued()) for _ in range(2)] == [mails, 0], (number, age)
    assert [each["drill_age"] for each in shown["kits"][0]["custodians"]] == [364, 0, 334]
    assert shown["kits"][0]["lapses_on"] == str(today() + timedelta(days=31))
    assert "(364 days old)" in visible(browser.get(f"/console/keys/keyshare/{key.id}/change/"))


def test_earlier_drill_counts_from_its_storing_and_nothing_but_a_date_renews_it(key):
    add(1, 2)
    assert standing().protects
    KitDrill.objects.update(since=Now() - timedelta(days=366))
    later = dict.fromkeys(KitDrill.objects.values_list("id", flat=True), today() + timedelta(days=9))
    assert (add(1, 2), receive(drills=blocks(1, 2), drills_stored_on=later)) == (0, 0)  # each has new random proofs
    assert (ages(), standing().protects) == ({1: 366, 2: 366}, False)
    assert (add(1, 2, age=0), standing().protects) == (2, True)


def test_date_overrules_each_copy_without_it(key):
    receive(drills=blocks(1))
    receive(dated_drills=blocks(1, 2, age=370))
    earlier = dict.fromkeys(KitDrill.objects.values_list("id", flat=True), today() - timedelta(days=999))
    receive(drills=blocks(1, 2), drills_stored_on=earlier)
    assert (ages(), standing().protects) == ({1: 370, 2: 370}, False)


def test_future_date_is_refused_beyond_one_day(key):
    with pytest.raises(ApiError, match=f"custodian 2 is dated {today() + timedelta(days=2)}"):
        kits.add_drills(drills(kit(), 1, age=0) + drills(kit(), 2, age=-2), actor="admin")
    with pytest.raises(ApiError, match="in the future"):
        receive(drills=blocks(1), dated_drills=blocks(1, age=-2))
    assert (KitDrill.objects.count(), add(1, age=-1)) == (0, 1)


def test_invented_drills_neither_count_nor_displace_true_ones(key, monkeypatch):
    monkeypatch.setattr(kits, "MAX_RECEIVED_DRILLS", 3)
    receive(dated_drills=[invented(1, secret) for secret in range(2, 7)])
    add(2, age=0)
    assert (KitDrill.objects.count(), standing().protects) == (4, False)
    receive(dated_drills=blocks(1, age=400))
    assert (ages(), standing().protects) == ({1: 400, 2: 0}, False)
    assert (receive(dated_drills=blocks(1, age=1)), standing().protects) == (1, True)
    assert {each.id for each in standing().to_pass_on()} > {each.id for each in standing().agreeing.values()}


def test_release_0_3_0_reads_the_drills_of_an_entry(key):
    class EarlierEntry(msgspec.Struct):
        drills: list[bytes]

    add(1, 2, age=0)
    [entry] = (each for each in GenerationEvidence(key.identity_id, bytes(key.gid)).entries() if each.kits)
    read = msgspec.json.decode(msgspec.json.encode(entry), type=EarlierEntry)
    assert sorted(decode(Drill, each).number for each in read.drills) == [1, 2]
