"""Attacks with replayed messages and with repeated randomness."""

from __future__ import annotations

from typing import Any

import pytest

from mpc.hashing import TH
from mpc.mul import MulReceiver, verify_extension
from mpc.params import Q
from mpc.protocol import BROADCAST, Frame, SeededRng
from mpc.sign import Signature, SignRequest
from tests.mpc.pairs import Draws, set_up
from tests.mpc.simulator import Network, identities, key, reshare_parties, run_keygen, run_sign

pytestmark = pytest.mark.check

DIGEST = TH("test/message")
PAIR = identities("AB")


def signing_messages(results: Any, **more: Any) -> list[Frame]:
    """Return the frames that two signers send after their hellos."""
    network = Network()
    outcomes = run_sign(results, PAIR, SignRequest(**{"room": "room", "size": 2, "digest": DIGEST, **more}), network)
    assert all(isinstance(outcome, Signature) for outcome in outcomes.values())
    return [frame for frame in network.sent if frame.round]


def with_swapped_parties(frame: Frame) -> Frame:
    """Return a frame with the same bytes, but with sender and receiver swapped."""
    return Frame(frame.round, frame.receiver or frame.sender, frame.sender if frame.receiver else BROADCAST, frame.body)


KEY = key("ABC", 2)
ELSEWHERE = {
    "another session": lambda: signing_messages(KEY),
    "another place of the batch": lambda: signing_messages(KEY, index=1),
    "another room": lambda: signing_messages(KEY, room="another"),
    "another key of the same parties": lambda: signing_messages(key("AB", 2)),
    "another generation": lambda: signing_messages(Network().run(reshare_parties(KEY, "ABC", "ABC", 2))),
}


@pytest.mark.parametrize("elsewhere", ELSEWHERE.values(), ids=ELSEWHERE.keys())
def test_replayed_messages_are_dropped(elsewhere: Any) -> None:
    """The relay delivers old messages before the right ones.

    They are dropped, nobody is blamed, and the parties sign.
    """
    old = elsewhere()

    def flooded(frame: Frame, receiver: bytes) -> list[Frame]:
        return [*(stale for stale in old if stale.slot == frame.slot and stale.round == frame.round), frame]

    outcomes = run_sign(KEY, PAIR, SignRequest("room", 2, DIGEST), Network(deliver=flooded))
    assert all(isinstance(outcome, Signature) for outcome in outcomes.values())


def test_message_is_dropped_in_the_other_direction_or_another_round() -> None:
    class Reflecting(Network):
        def _inbox(self, party: bytes, step: Any) -> list[Frame]:
            for frame in self.sent:
                other_round = Frame(frame.round + 1, frame.sender, frame.receiver, frame.body)
                reflected = with_swapped_parties(frame)
                if reflected != frame:
                    assert not step.accept(reflected)
                if frame.round:
                    assert not step.accept(other_round)
            return super()._inbox(party, step)

    outcomes = run_sign(KEY, PAIR, SignRequest("room", 2, DIGEST), Reflecting())
    assert all(isinstance(outcome, Signature) for outcome in outcomes.values())


def test_two_multiplications_under_one_psid_reveal_the_difference_of_the_inputs() -> None:
    """Bob could compute the difference of Alice's inputs if two multiplications had the same id (psid)."""
    pair = set_up("mul")

    def corrections(psid: bytes, a: int) -> int:
        first = MulReceiver.start(pair.bob, psid, Draws("bob"))[1]
        _, message = verify_extension(pair.alice, psid, first).multiply(a, a, Draws("alice"))
        return int.from_bytes(message[:32], "big")

    one, two = TH("test/psid", b"one"), TH("test/psid", b"two")
    assert (corrections(one, 1_000) - corrections(one, 1)) % Q == 999
    assert (corrections(one, 1_000) - corrections(two, 1)) % Q != 999


class Unhedged(SeededRng):
    """Randomness that does not depend on the received messages."""

    def absorb(self, *parts: bytes) -> None:
        return None


@pytest.mark.parametrize(("rng", "same"), [(SeededRng, False), (Unhedged, True)], ids=["with the rule", "without it"])
def test_party_restored_from_a_snapshot_deals_another_polynomial(rng: type[SeededRng], same: bool) -> None:
    """Restore party A to its state before the hellos. It must not deal the same polynomial again."""
    parties = identities("ABC")
    dealt = []
    for attempt in (b"one", b"two"):
        drawn: dict[str, bytes] = {}

        class Watched(rng):  # type: ignore[valid-type,misc]
            def draw(self, label: str, size: int, drawn: dict[str, bytes] = drawn) -> bytes:
                drawn[label] = super().draw(label, size)
                return drawn[label]

        rngs = {one.public: SeededRng(TH("test/seed", one.public, attempt)) for one in parties}
        rngs[parties[0].public] = Watched(TH("test/seed", b"restored"))
        outcomes = run_keygen(parties, 2, rngs=rngs)
        assert len({outcome.digest for outcome in outcomes.values()}) == 1
        dealt.append({label: value for label, value in drawn.items() if label.startswith("dealing/")})
    assert dealt[0].keys() == dealt[1].keys()
    assert [dealt[0][label] == dealt[1][label] for label in dealt[0]] == [same] * len(dealt[0])
