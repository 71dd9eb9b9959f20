"""Tests that a flood of one peer's letters stops no other peer's signatures, and leaves a bounded number of rows."""

import secrets
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest

from keys.policies.approvals import MAX_OPEN
from keys.signing.batch import MAX_SHARED
from peers.letters.arrivals import THREADS_EACH
from peers.letters.kinds import Reply, Settled
from peers.signing.received_invitations import MAX_SESSIONS
from peers.signing.unfinished import MAX_UNSIGNED
from relay.settings import LETTERBOX_LETTERS
from tests.vertices.outside import until
from tests.vertices.peers.taken_over import HONEST, VICTIM, TakenOver, asked, liar
from tests.vertices.peers.wallets import Wallet

pytestmark = pytest.mark.long

__all__ = ["liar"]
SIGNATURES = 5  # of an honest peer during a flood


@contextmanager
def flood(liar: TakenOver, write: Callable[[], bytes]) -> Iterator[None]:
    """Post new letters until the end of the block. Then wait until the victim has taken all from its queue."""
    over = Event()

    def post() -> None:
        while not over.wait(0.05):
            liar.post(*(write() for _ in range(20)))

    with ThreadPoolExecutor(1) as pool:
        posting = pool.submit(post)
        try:
            yield
        finally:
            over.set()
        posting.result()
    liar.until_read()


def sign_with_victim(wallet: Wallet) -> None:
    """Sign with the victim, as the invited vertex and as the initiator."""
    for _ in range(SIGNATURES):
        wallet.sign(wallet.body(signers=[VICTIM]), HONEST)
    wallet.sign(wallet.body(signers=[HONEST]), VICTIM)


def test_relay_refuses_the_letter_after_a_hundred_unread_ones(liar: TakenOver) -> None:
    refused = liar.refused("malformed")
    with liar.cluster.frozen(VICTIM, "listen"):
        assert liar.post(*[b"x"] * (LETTERBOX_LETTERS + 1)) == [None] * 100 + ["letterbox_full"]
        assert liar.post(b"x", to=HONEST) == [None]
    until(lambda: liar.refused("malformed"), refused + 100)
    assert liar.invite(liar.invitation(room=False)) == [Reply("ready")]


def test_flood_of_garbage_stops_no_signature_and_stores_nothing(liar: TakenOver) -> None:
    refused, stored, events = liar.refused("malformed"), liar.stored(), liar.events()
    with flood(liar, lambda: secrets.token_bytes(2_000)):
        until(lambda: liar.refused("malformed") > refused + 200, True)
        sign_with_victim(liar.wallet)
    assert liar.stored() == stored
    reasons = Counter(data["reason"] for action, _, data in events() if action == "letter.refused")
    assert reasons["malformed"] >= 1
    assert reasons <= Counter(malformed=2, flood=2)  # one a minute


def test_flood_of_requests_for_approval_stops_no_signature_and_opens_a_hundred_decisions(
    liar: TakenOver, wallet: Wallet
) -> None:
    liar.wallet.set_rule(VICTIM, "operator_approval")
    events = liar.events()
    with flood(liar, lambda: liar.write(liar.invitation())):
        until(lambda: liar.open_decisions() >= MAX_OPEN, True)
        sign_with_victim(wallet)
    actions = Counter(action for action, _, _ in events() if not action.startswith("sign."))
    assert liar.open_decisions() == actions["decision.asked"] == 100
    assert actions <= Counter({"decision.asked": 100, "policy.denied": 2, "letter.refused": 2})
    assert liar.invite(liar.invitation()) == [Reply("refused", "policy_validation_failed")]
    error = liar.wallet.ask(liar.wallet.body(signers=[VICTIM]), HONEST).body
    assert [peer["outcome"] for peer in error["peers"] if peer["name"] == VICTIM] == ["approval"]


def test_peer_that_withdraws_its_requests_cannot_ask_operators_without_end(liar: TakenOver) -> None:
    liar.wallet.set_rule(VICTIM, "operator_approval")
    replies = liar.invite(liar.invitation(*(asked() for _ in range(MAX_OPEN))))
    liar.send(Settled([reply.decision for reply in replies if reply and reply.decision]))
    until(liar.open_decisions, 0)
    assert liar.invite(liar.invitation()) == [Reply("refused", "policy_validation_failed")]


def test_flood_of_rooms_stops_no_signature_with_the_same_key(liar: TakenOver) -> None:
    _, sessions, _ = liar.stored()
    with flood(liar, lambda: liar.write(liar.invitation())):
        until(lambda: liar.stored()[1] >= sessions + MAX_SESSIONS, True)
        sign_with_victim(liar.wallet)
        # The threads that read one letterbox count the open sessions at the same time.
        assert liar.open_sessions() < MAX_SESSIONS + THREADS_EACH


def test_peer_that_refuses_its_own_rooms_cannot_store_calls_without_end(liar: TakenOver) -> None:
    calls, _, _ = liar.stored()
    for sent in range(MAX_SHARED, MAX_UNSIGNED + 1, MAX_SHARED):
        liar.refuse(invitation := liar.invitation(*(asked() for _ in range(MAX_SHARED))))
        liar.send(invitation)
        until(lambda: liar.stored()[0], calls + sent)  # a letter that waits too long in the queue is dropped
    too_many = [Reply("refused", "too_many_requests")]
    until(lambda: (liar.stored()[0], liar.open_sessions()), (calls + MAX_UNSIGNED, 0))
    until(lambda: liar.invite(liar.invitation(room=False)), too_many)
    assert (liar.invite(liar.invitation()), liar.stored()[0]) == (too_many, calls + MAX_UNSIGNED)
    liar.wallet.sign(liar.wallet.body(signers=[VICTIM]), HONEST)
