"""The exchange of proofs repeats no work, and keeps no holder from answering."""

import pytest

from keys.sessions import receipt_exchange, relay_health, services, worker
from keys.sessions.lease import claim
from relay.client import RelayUnavailable
from reshare.engine import executor
from reshare.models import ShareReport
from reshare.possession import messages
from tests.decided import confirm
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


def test_answer_to_another_partys_challenge_causes_no_further_snapshot(sites, rows):
    confirm(row_at(sites, rows, "a"))
    assert worker.run_next_session("protocol")
    joiner = row_at(sites, rows, "d")
    party = joiner.identity.public
    services.wake(joiner.session)
    assert worker.run_next_session("protocol")
    services.wake(row_at(sites, rows, "b").session)
    assert not receipt_exchange.exchange_receipts(*claim(["reshare"]), wait=0).has_reports
    assert ShareReport.objects.get(party=party).reported_at is not None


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


def test_last_party_to_settle_waits_for_nobody(sites, rows, waits):
    services.wake(row_at(sites, rows, "d").session)
    session, lease = claim(["reshare"])
    session.settled = session.reshare.old_parties
    waits.clear()
    receipt_exchange.exchange_receipts(session, lease, wait=60, settled=True)
    assert waits == [0]
