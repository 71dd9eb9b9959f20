"""The exchange of proofs repeats no work, and keeps no holder from answering."""

from dataclasses import replace

import msgspec
import pytest

from audit.models import Holding
from keys.models import ProtocolSession
from keys.models import Receipt as StoredReceipt
from keys.sessions import failover, receipt_exchange, relay_health, services, worker
from keys.sessions.handler import handler_of
from keys.sessions.lease import claim
from relay.client import RelayUnavailable
from reshare.engine import deletions, executor, status
from reshare.evidence import acceptor_record
from reshare.ledger import rooms
from reshare.ledger.entries import LedgerEntry
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.possession import messages
from reshare.rule.types import Kind, Receipt
from tests.decided import abort, confirm
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.scene import deletion_at, row_at

pytestmark = pytest.mark.check


@pytest.fixture
def rows(sites):
    """A pending reshare of a 2-of-2 key from a and b to a and d. One confirmation completes it."""
    return pending_reshare(sites, "ab", "ad")


@pytest.fixture
def challenged(sites, rows):
    """Let a confirm, so that its challenge is in the room. Nobody has read it."""
    sites.down.update("bd")
    sites.vote(rows, "a")
    assert deletion_at(sites, rows, "a").held == "confirmation"


@pytest.fixture
def answered(sites, rows):
    """Let a confirm, and d answer its challenge. Nobody has read the answer."""
    confirm(row_at(sites, rows, "a"))
    assert worker.run_next_session("protocol")
    services.wake(row_at(sites, rows, "d").session)
    assert worker.run_next_session("protocol")


def claimed_at(sites, rows, name):
    """Return a vertex's session and its lease."""
    services.wake(row_at(sites, rows, name).session)
    return claim(["reshare"])


def snapshots_of_one_turn(sites, rows, name, monkeypatch):
    """Wake a vertex's session, run it until it is parked, and return how often it has read its key's state."""
    taken, take = [], executor.take_snapshots
    monkeypatch.setattr(executor, "take_snapshots", lambda shares: taken.extend(shares) or take(shares))
    services.wake(row_at(sites, rows, name).session)
    assert worker.run_next_session("protocol")
    return len(taken)


@pytest.mark.usefixtures("challenged")
@pytest.mark.parametrize("name", ["a", "d"], ids=["a held confirmation", "a new challenge"])
def test_turn_without_a_step_takes_one_snapshot(sites, rows, monkeypatch, name):
    assert snapshots_of_one_turn(sites, rows, name, monkeypatch) == 1


@pytest.mark.usefixtures("challenged")
def test_turn_without_a_new_receipt_leaves_the_deletion_table_alone(sites, rows, monkeypatch):
    updates = []
    monkeypatch.setattr(deletions, "update_from_receipts", lambda *arguments: updates.append(arguments))
    assert snapshots_of_one_turn(sites, rows, "d", monkeypatch) == 1
    assert updates == []


def test_own_vote_to_abort_reaches_the_deletion_table_without_its_receipt(sites, rows):
    row = row_at(sites, rows, "b")
    record = acceptor_record.read(bytes(row.identity.public), bytes(row.gid))
    vote = Receipt(Kind.ABORTED, bytes(row.identity.public), bytes(row.rid), row.k, bytes(row.digest))
    [snapshot] = executor.take_snapshots([(vote.party, bytes(row.gid))])
    view = replace(snapshot.view, acceptor=record._replace(issued=record.issued | {vote}))
    status.update_status(replace(snapshot, view=view))
    assert deletion_at(sites, rows, "b").state == "aborted"


def test_description_without_receipts_lists_the_new_shares(sites, rows):
    row = row_at(sites, rows, "b")
    for model in (StoredReceipt, Holding):
        model.objects.all().delete()
    Reshare.objects.update(receipts_applied=0)
    [snapshot] = executor.take_snapshots([(bytes(row.identity.public), bytes(row.gid))])
    status.update_status(snapshot)
    assert Holding.objects.filter(kind="parked", ended_at=None).count() == 2


@pytest.mark.usefixtures("answered")
def test_answer_to_another_partys_challenge_causes_no_further_snapshot(sites, rows):
    party = row_at(sites, rows, "d").identity.public
    assert not receipt_exchange.exchange_receipts(*claimed_at(sites, rows, "b"), wait=0).has_reports
    assert ShareReport.objects.get(party=party).reported_at is not None


@pytest.mark.usefixtures("answered")
@pytest.mark.parametrize(("name", "stays_woken"), [("a", False), ("b", True)], ids=["the asker", "another party"])
def test_notification_is_dropped_only_if_the_worker_will_read_everything_again(sites, rows, name, stays_woken):
    session, lease = claimed_at(sites, rows, name)
    services.room_messages(rooms=[session.room])
    assert receipt_exchange.exchange_receipts(session, lease, wait=0).has_reports is not stays_woken
    assert ProtocolSession.objects.get(id=session.id).woken is stays_woken


@pytest.fixture
def attempts(sites):
    """Two attempts with different joiners. The first is aborted while its joiner c is down, and the second is open.

    An earlier attempt has left nothing.
    """
    sites.generate("ab")
    sites.vote(sites.deal("ab"), "ab", abort)
    first = sites.deal("abc")
    sites.down.add("c")
    sites.vote(first, "ab", abort)
    return first, sites.deal("abd")


def test_joiner_inherits_only_attempts_with_parked_shares_and_only_until_its_own_is_aborted(sites, attempts):
    _, second = attempts

    def descriptions():
        posted = rooms.messages_for(row_at(sites, second, "a"))
        return [message for message in posted if msgspec.msgpack.decode(message, type=LedgerEntry).preimage]

    assert len(descriptions()) == 1
    sites.down.add("d")
    sites.vote(second, "ab", abort)
    assert descriptions() == []


def test_answer_to_a_joiner_goes_only_to_its_own_room(sites, attempts):
    sites.down.clear()
    sites.run(rooms=2)
    first, second = (row_at(sites, rows, "a") for rows in attempts)
    [joiner] = set(first.new_parties) - set(first.old_parties)
    answer = ProofChallenge.objects.get(subject=first.gid, party=bytes.fromhex(joiner)).answer
    posted = executor.advance(bytes(first.identity.public), bytes(first.gid)).messages
    assert [answer in posted[row.rid] for row in (first, second)] == [True, False]


def test_order_takes_effect_while_the_relay_is_down(sites, rows):
    confirm(row_at(sites, rows, "a"))
    sites.vertex.relay.down = RelayUnavailable("off")
    assert worker.run_next_session("protocol")
    assert deletion_at(sites, rows, "a").held == "confirmation"


def test_order_waits_for_no_relay_that_has_just_failed(sites, rows, monkeypatch):
    confirm(row_at(sites, rows, "a"))
    held = []
    monkeypatch.setattr(relay_health, "is_paused", lambda *_: True)
    monkeypatch.setattr(worker, "_exchange", lambda *_: held.append(deletion_at(sites, rows, "a").held))
    assert worker.run_next_session("protocol")
    assert held == ["confirmation"]


@pytest.fixture
def waits(monkeypatch):
    """The seconds for which each request would have let the relay wait."""
    asked, exchange = [], receipt_exchange.exchange

    def without_waiting(*arguments, wait, **options):
        asked.append(wait)
        return exchange(*arguments, wait=0, **options)

    monkeypatch.setattr(receipt_exchange, "exchange", without_waiting)
    return asked


@pytest.mark.usefixtures("challenged")
def test_challenge_ends_a_joiners_wait_for_receipts(sites, rows, waits):
    services.wake(row_at(sites, rows, "d").session)
    waits.clear()
    [entry] = receipt_exchange.exchange_receipts(*claim(["reshare"]), wait=60).entries
    assert isinstance(messages.parse(entry), messages.Challenge)
    assert len(waits) == 1


@pytest.mark.usefixtures("answered")
def test_message_without_news_does_not_park_a_session_while_the_relay_expects_it_back(sites, rows, waits, monkeypatch):
    monkeypatch.setattr(worker, "SETTLE_WAIT", 60.0)
    session, lease = claimed_at(sites, rows, "b")
    waits.clear()
    further = []
    monkeypatch.setattr(failover, "further_relays", lambda session: further.append(session) or [])
    assert not worker._exchange(session, handler_of(session), lease)
    first, second = waits
    assert 0 < second < first
    assert len(further) == 1


def test_last_party_to_settle_waits_for_nobody(sites, rows, waits):
    services.wake(row_at(sites, rows, "d").session)
    session, lease = claim(["reshare"])
    session.settled = session.reshare.old_parties
    waits.clear()
    receipt_exchange.exchange_receipts(session, lease, wait=60, settled=True)
    assert waits == [0]
