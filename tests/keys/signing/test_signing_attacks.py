"""Tests of cheating signers with a real database and keystore.

A cheater can guess bits of another signer's secret. After one wrong guess, the two must not sign together
again before a reshare.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import patch

import pytest

from audit.models import Event
from keys.models import KeyShare, PairState, ProtocolSession
from keys.sessions.lease import Lease
from keys.shares.storage import pairs_open
from keys.signing import queries
from keys.signing.handler import SignHandler, begin, pair_check, release
from keystore import keystore
from mpc.errors import Abort, Blame, CheckFailed
from mpc.hashing import TH
from mpc.mul import verify_extension
from mpc.protocol import Release
from mpc.sign import ClaimSid, PairCheck
from mpc.wire import SignExtension, SignProduct
from tests.decided import confirm, decide
from tests.keys.session_runs import signing_session
from tests.life import Party, Vertex, in_parallel
from tests.mpc.attacks.guessing import GUESSES, cheating
from tests.mpc.simulator import Lie, change, edit, flipped, key
from tests.reshare.attempts import public
from tests.reshare.test_whole_life import new_party, reshare

pytestmark = pytest.mark.check

WORKERS = 6


@pytest.fixture(autouse=True)
def separate_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let only the database's locks order the threads, as if each had a process of its own."""
    monkeypatch.setattr("keys.signing.handler.queued", lambda *lock: nullcontext())


@dataclass
class Guesser:
    """The malicious party B, which guesses bits of A's secret in many signing sessions.

    `seen`: the results of A's checks. `answered`: the outcomes of the sessions.
    """

    share: KeyShare
    seen: list[bool] = field(default_factory=list)
    answered: list[str] = field(default_factory=list)
    together: threading.Barrier | None = None

    def session(self, group: int, value: int) -> None:
        psid = TH("test/guess", bytes((group, value)))
        alice = key("abc", 2)[public("a")].pairs[public("b")].alice
        message = cheating(key("abc", 2)[public("b")].pairs[public("a")].bob, psid, group, value)

        def verify() -> Any:
            if self.together is not None:
                self.together.wait(timeout=60)
            try:
                made = verify_extension(alice, psid, message)
            except CheckFailed:
                self.seen.append(False)
                raise
            self.seen.append(True)
            return made

        try:
            pair_check(self.share, PairCheck(public("b"), psid, verify))
            self.answered.append("went on")
        except (Blame, Abort) as error:
            self.answered.append(type(error).__name__)

    def sessions(self, guesses: list[tuple[int, int]]) -> Callable[[], None]:
        return lambda: [self.session(*guess) for guess in guesses] and None


def test_parallel_sessions_evaluate_at_most_one_wrong_guess(share: KeyShare) -> None:
    guesser = Guesser(share)
    in_parallel([guesser.sessions(GUESSES[worker::WORKERS]) for worker in range(WORKERS)])
    assert len(guesser.answered) == len(GUESSES) == 192
    assert guesser.seen.count(False) == 1
    assert guesser.answered.count("Blame") == 1
    assert guesser.answered.count("Abort") == 192 - len(guesser.seen)
    assert guesser.answered.count("went on") == guesser.seen.count(True)
    assert Event.objects.filter(action="pair.banned").count() == 1
    assert set(pairs_open(share)) == {public("c")}


def test_parallel_sessions_would_evaluate_every_guess_without_the_lock(share: KeyShare) -> None:
    guesser = Guesser(share, together=threading.Barrier(WORKERS))
    delta = key("abc", 2)[public("a")].pairs[public("b")].alice.delta
    wrong = [(group, value) for group, value in GUESSES if (delta[group // 4] >> 2 * (group % 4)) & 3 == 0][:WORKERS]
    unlocked = queries.find_pairs
    with patch.object(queries, "find_pairs", lambda share_id, peers, lock: unlocked(share_id, peers)):
        in_parallel([guesser.sessions([guess]) for guess in wrong])
    assert guesser.seen == [False] * WORKERS


def test_pair_with_a_destroyed_key_counts_as_banned(share: KeyShare) -> None:
    # A ban destroys a key in the keystore. Without this key, signing must fail even if the database shows no ban.
    row = PairState.objects.get(share=share, peer=public("b"))
    keystore().keys.destroy(str(row.data_key))
    guesser = Guesser(share)
    guesser.session(0, 1)
    assert (guesser.seen, guesser.answered) == ([], ["Abort"])
    session = signing_session(share)
    with pytest.raises(Abort, match="banned"):
        release(session, Lease(session.id, 0), Release(bytes(32), (public("b"),)))
    assert not Event.objects.filter(action="sign.released").exists()


def test_share_is_used_only_once_with_a_session_id(share: KeyShare) -> None:
    # A session id can be used only once, even if its session has failed. If several sessions claim the same id at the
    # same time, only one gets it.
    made = [signing_session(share, room=f"room {number}") for number in range(WORKERS)]
    refused: list[Abort] = []

    def run(session: ProtocolSession) -> None:
        try:
            SignHandler().checkpoint(session, Lease(session.id, 0), ClaimSid(TH("one sid")))
        except Abort as error:
            refused.append(error)

    in_parallel([lambda session=session: run(session) for session in made])  # type: ignore[misc]
    assert len(refused) == WORKERS - 1
    ProtocolSession.objects.filter(sid=TH("one sid")).update(state="failed", finished_at=share.created_at)
    last = ProtocolSession.objects.filter(sid=None).first()
    assert last is not None
    with pytest.raises(Abort, match="before"):
        begin(last, Lease(last.id, 0), TH("one sid"))
    begin(last, Lease(last.id, 0), TH("another sid"))


def test_signature_share_is_released_only_once_with_a_session_id(share: KeyShare) -> None:
    # A machine restored from a snapshot may repeat FROST's secret nonces, so it must not send a second signature share.
    made = [signing_session(share, room=f"room {number}") for number in range(2)]
    once = Release(TH("one sid"), ())
    release(made[0], Lease(made[0].id, 0), once)
    with pytest.raises(Abort, match="before"):
        release(made[1], Lease(made[1].id, 0), once)
    assert Event.objects.filter(action="sign.released").count() == 1


# --- whole sessions -----------------------------------------------------------------------------------------------


def pair_of(party: Party, peer: Party) -> PairState:
    return PairState.objects.get(share=party.key_id, peer=peer.identity)


LIES = {
    "extension check": (1, edit(SignExtension, change("extension"))),
    "product": (2, edit(SignProduct, change("product"))),
    "key point": (2, edit(SignProduct, change("key_point", to=lambda point: flipped(point, 0)))),
}


@contextmanager
def watching(vertex: Vertex, victim: Party, ref: str) -> Iterator[dict[str, list[Any]]]:
    """Record the rounds in which the victim sends messages.

    Also record whether the keystore has the key `ref` when the victim reports its failure. A ban destroys this key.
    """
    recorded: dict[str, list[Any]] = {"rounds": [], "key exists": []}
    exchange, refuse = vertex.relay.exchange, vertex.relay.refuse

    def exchanging(room: str, *, party: str, **more: Any) -> Any:
        if party == victim.identity.hex():
            recorded["rounds"] += [message.round for message in more.get("messages", ())]
        return exchange(room, party=party, **more)

    def refusing(room: str, *, party: str, **more: Any) -> None:
        if party == victim.identity.hex():
            recorded["key exists"].append(keystore().keys.exists(ref))
        refuse(room, party=party, **more)

    with patch.object(vertex.relay, "exchange", exchanging), patch.object(vertex.relay, "refuse", refusing):
        yield recorded


@pytest.mark.parametrize("name", LIES)
def test_ban_is_stored_before_the_victim_answers(vertex: Vertex, name: str) -> None:
    liar, victim = parties = vertex.keygen("ab", 2)
    ref = str(pair_of(victim, liar).data_key)
    number, alter = LIES[name]
    with Lie(liar.identity, number, alter, receiver=victim.identity).active(), watching(vertex, victim, ref) as seen:
        operations = vertex.sign(parties)
    assert [operation.state for operation in operations] == ["failed", "failed"]
    assert liar.keygen_id in operations[1].result["err_msg"]
    assert max(seen["rounds"]) == number, "the victim must send nothing after the failed check"
    assert seen["key exists"] == [False]
    row = pair_of(victim, liar)
    assert (row.sealed, row.data_key, row.banned_at is None) == (None, None, False)
    assert pair_of(liar, victim).banned_at is None, "the liar must not ban the victim"


def test_banned_pair_signs_again_only_after_new_set_ups(vertex: Vertex) -> None:
    liar, victim, other = parties = vertex.keygen("abc", 2)
    number, alter = LIES["extension check"]
    with Lie(liar.identity, number, alter, receiver=victim.identity).active():
        vertex.sign([liar, victim])
    assert [operation.state for operation in vertex.sign([liar, victim])] == ["failed", "failed"]
    assert [operation.state for operation in vertex.sign([victim, other])] == ["done", "done"]

    assert decide("lift_bans", victim.key_id, "admin")
    rows = reshare(vertex, parties, [], 2)
    for each in rows[:2]:
        confirm(each)
        vertex.run()
    fresh = [new_party(party, each) for party, each in zip(parties, rows, strict=True)]
    assert [operation.state for operation in vertex.sign(fresh[:2])] == ["done", "done"]
