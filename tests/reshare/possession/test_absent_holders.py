"""Old holders outside the room learn of an open reshare, vote, and need proofs or a waiver like everybody else."""

import json
import os
from datetime import timedelta
from itertools import product

import msgspec
import pytest
from django.db import transaction
from django.utils import timezone

from audit.models import Deletion
from console.pages.reshares import as_text
from keys.models import KeyShare, Policy
from keys.shares.identities import identity_open
from peers.models import Peer
from reshare.engine import proof_exchange
from reshare.ledger import files, proofs_by_letter
from reshare.ledger.absent_holders import Purpose, absences_of
from reshare.ledger.intake import take
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.possession import messages, reports
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import abort, decide
from tests.reshare.ledger.checkpoints import shared_beginning
from tests.reshare.ledger.sites import NAMES
from tests.reshare.possession.scene import age, deletion_at, lose_new_share, old_states, row_at, statuses
from tests.reshare.requests import existing_request, joining_request, new_quorum, request_fields
from vertex.errors import ApiError

pytestmark = pytest.mark.check
ALL_PAIRS = tuple(a + b for a in NAMES for b in NAMES if a < b)


@shared_beginning
def deal_without(sites, absent, *, holders="abcd", to="ab", strangers=()):
    end_peering(sites, *strangers)
    sites.generate(holders)
    sites.write_letters()
    sites.down = set(absent)
    rows = sites.deal(to)
    sites.down = set()
    return rows


def settle(sites):
    """Let letters and rooms work until a round changes nothing."""
    known = knowledge(sites)
    for _ in range(8):
        sites.write_letters(1)
        sites.run()
        if known == (known := knowledge(sites)):
            return


def knowledge(sites):
    """Return what each vertex knows about the reshare and its proofs, and the number of messages in the rooms."""
    found = [len(room.slots) for room in sites.vertex.relay.rooms.values()]
    for name in NAMES:
        found.append(sites._evidence(name))
        found.append(set(ShareReport.objects.values_list("party", "state", "proved_at", "asked_since")))
        found.append(set(ProofChallenge.objects.values_list("message", "answer")))
    return found


def told_rows(sites, names):
    return {name: (sites.become(name), Reshare.objects.get().id)[1] for name in names}


def states(sites, rows):
    return {name: row_at(sites, rows, name).state for name in rows}


def end_peering(sites, *pairs):
    for name, other in (pair[::step] for pair in pairs for step in (1, -1)):
        sites.become(name)
        with transaction.atomic():
            Peer.objects.select_for_update().get(name=other).delete()


@pytest.mark.long
def test_absent_peers_vote_and_the_reshare_ends_clean_without_a_file(sites):
    rows = deal_without(sites, "cd")
    sites.vote(rows, "ab")
    assert [holder.is_told for holder in absences_of(row_at(sites, rows, "a")).holders] == [False, False]
    settle(sites)
    rows |= told_rows(sites, "cd")
    absences = absences_of(row_at(sites, rows, "a"))
    assert ([holder.is_told for holder in absences.holders], absences.delivery) == ([True, True], None)
    assert (deletion_at(sites, rows, "c").state, old_states(sites, rows, "cd")) == ("pending", ["retiring"] * 2)

    sites.vote(rows, "c")
    settle(sites)

    assert states(sites, rows) == dict.fromkeys("abcd", "clean")
    assert all(row_at(sites, rows, name).ended_at for name in rows)
    assert ([sites.at(name).state for name in "ab"], sites.ledgers("abcd")) == (["active"] * 2, [])


@pytest.mark.parametrize("loss", [pytest.param("disk", marks=pytest.mark.long), "share"])
def test_absent_holders_erase_nothing_after_a_new_share_is_lost(sites, loss):
    rows = deal_without(sites, "cd")
    sites.vote(rows, "ab")
    if loss == "disk":
        sites.down = {"a"}
    else:
        lose_new_share(sites, rows, "a")
    age(sites)
    settle(sites)
    rows |= told_rows(sites, "cd")

    sites.vote(rows, "cd")
    settle(sites)

    assert statuses(sites, rows, "c") == {"a": "silent" if loss == "disk" else "lost", "b": "proved"}
    assert old_states(sites, rows, "bcd") == ["retiring"] * 3
    assert deletion_at(sites, rows, "c").held == Deletion.Held.CONFIRMATION


@pytest.mark.long
def test_peer_in_the_room_brings_the_proof_of_a_joiner_that_is_a_stranger(sites):
    rows = deal_without(sites, "c", holders="abc", to="bd", strangers=("cd", "cb"))
    settle(sites)
    rows |= told_rows(sites, "c")

    sites.vote(rows, "c")
    settle(sites)

    assert statuses(sites, rows, "c") == {"b": "proved", "d": "proved"}
    sites.vote(rows, "a")
    settle(sites)
    assert states(sites, rows) == dict.fromkeys("abcd", "clean")


@pytest.mark.long
def test_rejections_of_absent_peers_abort_the_reshare(sites):
    rows = deal_without(sites, "cd")
    sites.vote(rows, "ab")
    settle(sites)
    rows |= told_rows(sites, "cd")
    sites.vote(rows, "cd", abort)
    settle(sites)
    assert (states(sites, rows), old_states(sites, rows, "abcd")) == (dict.fromkeys("abcd", "aborted"), ["active"] * 4)


def test_no_policy_confirms_for_an_absent_holder(sites):
    rows = deal_without(sites, "cd")
    share = sites.at("c").share
    KeyShare.objects.filter(id=share.id).update(policy=Policy.objects.create(name="all", confirms_deletion=True))
    sites.vote(rows, "ab")
    settle(sites)
    rows |= told_rows(sites, "c")
    assert (deletion_at(sites, rows, "c").state, states(sites, rows)["a"]) == ("pending", "voting")


def carry(sites, sender, recipient):
    sites.become(sender)
    content = files.write(files.accounts_to_carry([sites.key_ids[sender]]))
    sites.become(recipient)
    take(files.read(json.dumps(content).encode()), actor="admin")
    sites.run()


def next_delivery(sites, rows, name):
    delivery = absences_of(row_at(sites, rows, name)).delivery
    return delivery and (delivery.purpose, {sites.owners[party] for party in delivery.recipients}, delivery.is_blocking)


@pytest.mark.long
def test_without_peers_the_named_files_and_a_waiver_finish_the_reshare(sites):
    rows = deal_without(sites, "cd", strangers=ALL_PAIRS)
    sites.vote(rows, "ab")
    assert next_delivery(sites, rows, "a") == (Purpose.VOTE, {"c", "d"}, True)
    carry(sites, "a", "c")
    rows |= told_rows(sites, "c")
    assert not absences_of(row_at(sites, rows, "c")).can_ask

    sites.vote(rows, "c")
    assert (statuses(sites, rows, "c"), next_delivery(sites, rows, "c")) == ({"a": "silent", "b": "silent"}, None)
    age(sites, timedelta(seconds=20))
    assert decide("waive", row_at(sites, rows, "c").id, "admin", acknowledged=True)
    sites.run()
    assert old_states(sites, rows, "c") == ["erased"]
    assert next_delivery(sites, rows, "c") == (Purpose.REPORT, {"a", "b"}, True)

    carry(sites, "c", "a")
    assert next_delivery(sites, rows, "a") == (Purpose.ERASE, {"d"}, False)
    carry(sites, "a", "d")
    carry(sites, "d", "a")
    assert [(states(sites, rows)[name], next_delivery(sites, rows, name)) for name in "ab"] == [("clean", None)] * 2


@pytest.mark.parametrize(
    ("way", "is_told_first"),
    [*product(["letter", "file", "bundle"], [False, True]), ("text", False)],  # a text is a bundle in another encoding
)
def test_absent_holder_learns_of_a_loss_that_a_stranger_has_reported_in_the_room(sites, way, is_told_first):
    rows = deal_without(sites, "c", holders="abc", to="bd", strangers=("cd",) if way == "letter" else ALL_PAIRS)

    def tell():
        rid = bytes(row_at(sites, rows, "a").rid)
        bundle = bundle_of(rid)
        sites.become("c")
        if way == "bundle":
            receive(rid=rid, bundle=bundle, actor="admin")
        elif way == "text":
            take(files.read(as_text(bundle).encode()), actor="admin")
        elif way == "file":
            carry(sites, "a", "c")
        settle(sites)

    if is_told_first:
        tell()
    lose_new_share(sites, rows, "d")
    sites.run()
    sites.down = {"d"}
    tell()
    rows |= told_rows(sites, "c")

    sites.vote(rows, "ac")
    settle(sites)
    age(sites, timedelta(seconds=20))
    assert statuses(sites, rows, "c")["d"] == "lost"
    with pytest.raises(ApiError, match="too few new shares"):
        decide("waive", row_at(sites, rows, "c").id, "admin", acknowledged=True)
    assert old_states(sites, rows, "abc") == ["retiring"] * 3


@pytest.mark.parametrize("damage", ["signature", "stranger"])
def test_file_with_a_bad_report_is_refused(sites, damage):
    rows = deal_without(sites, "cd", strangers=ALL_PAIRS)
    lose_new_share(sites, rows, "a")
    sites.run()
    sites.become("b")
    [entry] = files.entries_in(files.write(files.accounts_to_carry([sites.key_ids["b"]])))
    [report] = entry.reports
    if damage == "signature":
        report = report[:-1] + bytes([report[-1] ^ 1])
    else:
        leaver = identity_open(sites.at("d").share.identity)
        report = messages.sign(leaver, msgspec.structs.replace(messages.parse(report), party=leaver.public))
    sites.become("c")
    with pytest.raises(ApiError, match="report"):
        take([msgspec.structs.replace(entry, reports=[report])], actor="admin")
    assert not Reshare.objects.exists()


@pytest.mark.long
def test_file_is_asked_for_as_a_warning_while_a_new_share_is_lost_and_not_at_all_while_one_is_silent(sites):
    rows = deal_without(sites, "cd", strangers=ALL_PAIRS)
    sites.down = {"a"}
    age(sites)
    sites.vote(rows, "b")
    age(sites, timedelta(seconds=20))
    assert next_delivery(sites, rows, "b") is None
    sites.down = set()
    lose_new_share(sites, rows, "a")
    sites.run()
    assert next_delivery(sites, rows, "b") == (Purpose.WARN, {"c", "d"}, False)


@pytest.mark.long
@pytest.mark.parametrize("end", ["removed", "suspended"])
def test_file_is_asked_for_once_letters_no_longer_reach_the_absent_holders(sites, end):
    rows = deal_without(sites, "cd")
    sites.vote(rows, "ab")
    settle(sites)
    rows |= told_rows(sites, "c")
    if end == "removed":
        end_peering(sites, *ALL_PAIRS)
    for name in "ac" if end == "suspended" else "":
        sites.become(name)
        Peer.objects.update(suspended_at=timezone.now())
    assert next_delivery(sites, rows, "a") == (Purpose.VOTE, {"c", "d"}, True)
    assert not absences_of(row_at(sites, rows, "c")).can_ask


@pytest.mark.long
def test_dealer_that_lost_the_room_with_its_database_gets_proofs_by_letter(sites):
    sites.generate("abc")
    sites.write_letters()
    copy = sites.copy_database("c")
    rows = sites.deal("ab")
    sites.restore_database("c", copy)
    sites.run()
    carry(sites, "a", "c")
    settle(sites)
    rows |= told_rows(sites, "c")
    assert row_at(sites, rows, "c").session_id is None

    sites.vote(rows, "c")
    settle(sites)

    assert statuses(sites, rows, "c") == {"a": "proved", "b": "proved"}


def test_answer_to_an_earlier_challenge_leaves_a_later_one_open(sites):
    """Two absent parties of one vertex share the reports, and peers repeat the answers to each one's last challenge."""
    rows = deal_without(sites, "cd")
    row = row_at(sites, rows, "a")
    holder, now = next(party for party, name in sites.owners.items() if name == "b"), timezone.now()
    reports.record_asked(bytes(row.new_gid), [holder], now)
    answer = messages.Report(holder, bytes(row.new_gid), 1, messages.ShareState.READY)

    reports.store(answer, None, asked=reports.Asked(now - timedelta(minutes=10)))

    assert ShareReport.objects.values_list("asked_since", "proved_at").get(party=holder) == (now, None)


def test_second_encoding_of_a_challenge_does_not_displace_it(sites):
    rows = deal_without(sites, "cd")
    settle(sites)
    rows |= told_rows(sites, "c")
    sites.vote(rows, "c")
    row = row_at(sites, rows, "c")
    with_longer_header = b"\xdc\x00\x03" + bytes(ProofChallenge.objects.get(party=row.identity.public).message)[1:]
    for name in "ab":
        sites.become(name)
        proofs_by_letter.receive([bytes(row.gid)], [with_longer_header])
    settle(sites)
    assert statuses(sites, rows, "c") == {"a": "proved", "b": "proved"}


def test_absent_holder_cannot_fill_the_room_with_challenges(sites, monkeypatch):
    monkeypatch.setattr(proof_exchange, "MAX_POSTED", 2)
    rows = deal_without(sites, "cd")
    digest, gid = (bytes(value) for value in (row_at(sites, rows, "a").digest, row_at(sites, rows, "a").gid))
    identity = identity_open(sites.at("c").share.identity)
    room = list(sites.vertex.relay.rooms.values())[-1]
    for serial in range(1, 5):
        challenge = messages.sign(identity, messages.Challenge(identity.public, digest, serial, serial, os.urandom(32)))
        other = messages.sign(identity, messages.Challenge(identity.public, bytes(32), 9, 9, os.urandom(32)))
        sites.become("a")
        proofs_by_letter.receive([gid], [challenge, other, b"junk", msgspec.msgpack.encode(["possession", b"", b""])])
        sites.run()
    posted = [message for body in room.slots.values() if (message := messages.parse(body)) is not None]
    assert sorted(each.serial for each in posted if isinstance(each, messages.Challenge)) == [1, 2]
    assert sum(isinstance(each, messages.Report) for each in posted) == 4


def rejoin(sites):
    """Let a and b give c's new party a share, while c's old party is not in the room."""
    parties = {"a": sites.at("a"), "b": sites.at("b"), "c": sites.new_party("c")}
    room, quorum, rows = sites.vertex.room(3), new_quorum(list(parties.values()), 2), {}
    public_key = sites.at("a").share.public_key
    for name, party in parties.items():
        sites.become(name)
        fields = request_fields(sites.vertex, party, room) | quorum
        rows[name] = (
            joining_request(**fields, expected_pubkey=public_key) if name == "c" else existing_request(**fields)
        ).id
    sites.run()
    return rows


@pytest.mark.parametrize(
    ("has_peers", "deletes_first"),
    [(True, False), (False, False), *(pytest.param(each, True, marks=pytest.mark.long) for each in (True, False))],
)
def test_company_that_joins_again_erases_its_old_share(sites, has_peers, deletes_first):
    sites.generate("abc")
    old = sites.at("c").share
    if not has_peers:
        end_peering(sites, "ac", "bc", "cd")
    if deletes_first:
        sites.delete_share("c")
    rows = rejoin(sites)
    sites.vote(rows, "ab")
    settle(sites)
    sites.become("c")
    assert KeyShare.objects.get(id=old.id).state == "erased"
    assert states(sites, rows) == dict.fromkeys("abc", "clean")


@pytest.mark.long
def test_company_that_joins_again_gets_proofs_through_its_new_party(sites):
    sites.generate("abc")
    end_peering(sites, "ac", "bc", "cd")
    rows = rejoin(sites)
    settle(sites)
    sites.become("c")
    rows["c"] = Reshare.objects.get(role="departing").id
    age(sites)
    sites.vote(rows, "ac")
    settle(sites)
    assert states(sites, rows) == dict.fromkeys("abc", "clean")
