"""Tests of the recovery of a session: from the same received messages, a party must send the same messages again."""

from collections.abc import Callable
from typing import Any

import pytest

from mpc.hashing import TH
from mpc.identity import Identity
from mpc.protocol import BROADCAST, Checkpoint, Protocol, Rng, SeededRng, Step, SystemRng, scoped
from mpc.wire import Commitment, KeygenDeal
from tests.mpc.simulator import (
    Network,
    active_lies,
    approve,
    flipped,
    identities,
    key,
    keygen_parties,
    reshare_parties,
    wrong_field,
)

pytestmark = pytest.mark.long

PARTIES = identities("ABC")
ME, PEER, OTHER = PARTIES


class Recording(SeededRng):
    """A SeededRng that records the bytes of each draw by label."""

    def __init__(self, seed: bytes) -> None:
        super().__init__(seed)
        self.drawn: dict[str, bytes] = {}

    def draw(self, label: str, size: int) -> bytes:
        self.drawn[label] = super().draw(label, size)
        return self.drawn[label]


def seed(one: Identity, attempt: str = "") -> bytes:
    return TH("test/seed", one.public, attempt.encode())


def keygens(rngs: dict[bytes, Rng]) -> dict[bytes, Protocol[Any]]:
    return keygen_parties(PARTIES, 2, rngs)


def reshares(rngs: dict[bytes, Rng]) -> dict[bytes, Protocol[Any]]:
    return reshare_parties(key("ABC", 2), "ABC", "ABC", 2, rngs=rngs)


def seeded(attempts: dict[bytes, str] | None = None) -> dict[bytes, Rng]:
    attempts = attempts or {}
    return {one.public: Recording(seed(one, attempts.get(one.public, ""))) for one in PARTIES}


def drawn(rngs: dict[bytes, Rng], one: Identity) -> dict[str, bytes]:
    rng = rngs[one.public]
    assert isinstance(rng, Recording)
    return rng.drawn


def replay(protocol: Protocol[Any], network: Network) -> tuple[list[Any], Any]:
    """Run party `ME` again with only the stored messages of the others. Return the frames that it sends, and its
    result.
    """
    frames, item, inbound = [], next(protocol), (BROADCAST, ME.public)
    try:
        while True:
            if isinstance(item, Checkpoint):
                item = protocol.send(approve(ME.public, item))
                continue
            assert isinstance(item, Step)
            frames += item.frames
            stored = [frame for frame in network.sent if frame.sender != ME.public and frame.receiver in inbound]
            item = protocol.send([frame for frame in reversed(stored) if item.accept(frame)])
    except StopIteration as stop:
        return frames, stop.value


@pytest.mark.parametrize("protocols", [keygens, reshares])
def test_replayed_session_sends_the_same_messages(
    protocols: Callable[[dict[bytes, Rng]], dict[bytes, Protocol[Any]]],
) -> None:
    network = Network()
    first = network.run(protocols(seeded()))[ME.public]
    frames, again = replay(protocols(seeded())[ME.public], network)
    assert frames == [frame for frame in network.sent if frame.sender == ME.public]
    assert again.share.encode() == first.share.encode()
    assert {peer: pair.encode() for peer, pair in again.pairs.items()} == {
        peer: pair.encode() for peer, pair in first.pairs.items()
    }


@pytest.mark.parametrize("protocols", [keygens, reshares])
def test_restored_party_repeats_no_draw_after_a_peers_new_hello(
    protocols: Callable[[dict[bytes, Rng]], dict[bytes, Protocol[Any]]],
) -> None:
    """Restore the party to its state before the hellos, and let a peer send a new hello.

    Only the party's own hello may use the same random bytes again.
    """
    one, two = seeded(), seeded({PEER.public: "another"})
    networks = Network(), Network()
    networks[0].run(protocols(one))
    networks[1].run(protocols(two))
    first, second = drawn(one, ME), drawn(two, ME)
    same = {label for label in first if second.get(label) == first[label]}
    assert same == {"hello/ephemeral", "hello/nonce"}
    assert not set(first.values()) & (set(second.values()) - {first[label] for label in same})
    sent = [[frame for frame in network.sent if frame.sender == ME.public] for network in networks]
    assert sent[0][0] == sent[1][0]
    assert not {frame.body for frame in sent[0][1:]} & {frame.body for frame in sent[1][1:]}


DRAWN_BEFORE_K1 = ("hello/", "dealing/", "chain-code")


@pytest.mark.parametrize(
    ("number", "private", "earlier_labels"),
    [(1, False, DRAWN_BEFORE_K1), (2, True, (*DRAWN_BEFORE_K1, "/ot/a", "/zero"))],
    ids=["K1", "K2"],
)
def test_different_received_message_changes_all_later_draws(
    number: int, private: bool, earlier_labels: tuple[str, ...]
) -> None:
    """Run a session twice, the second time with one changed message. Only draws before this message may be equal."""
    one, two = seeded(), seeded()
    Network().run(keygens(one))
    kind, *path = (Commitment, "commitment") if number == 1 else (KeygenDeal, "setup", "zero_commitment")
    with active_lies(wrong_field(PEER.public, number, kind, *path, private=private)):
        Network().run(keygens(two))
    first, second = drawn(one, ME), drawn(two, ME)
    for label, value in second.items():
        assert (first.get(label) == value) == any(part in label for part in earlier_labels), label
    assert any(not any(part in label for part in earlier_labels) for label in second)


def test_different_parameters_change_every_draw() -> None:
    values = []
    for t in (2, 3):
        rng = Recording(seed(ME))
        next(keygen_parties(PARTIES, t, {ME.public: rng})[ME.public])
        values.append(rng.drawn)
    assert set(values[0]) == set(values[1]) == {"hello/ephemeral", "hello/nonce"}
    assert not set(values[0].values()) & set(values[1].values())


def test_order_of_received_messages_does_not_matter() -> None:
    network = Network()
    network.run(keygens(seeded()))
    again = Network(sent=[])
    again.run(dict(reversed(keygens(seeded()).items())))
    assert sorted(frame.body for frame in network.sent) == sorted(frame.body for frame in again.sent)


def test_seeded_randomness_refuses_to_draw_a_label_twice() -> None:
    rng = SeededRng(bytes(32))
    rng.draw("label", 32)
    with pytest.raises(RuntimeError, match="drawn before"):
        rng.draw("label", 32)
    assert scoped(rng, "scope")("label", 16) == fresh("scope/label", 16)
    assert "redacted" in repr(rng)
    with pytest.raises(ValueError, match="32 bytes"):
        SeededRng(bytes(31))


def fresh(label: str, size: int) -> bytes:
    return SeededRng(bytes(32)).draw(label, size)


def test_draws_depend_on_the_seed_and_the_absorbed_messages() -> None:
    def draw(seed: bytes, *views: bytes) -> bytes:
        rng = SeededRng(seed)
        for view in views:
            rng.absorb(view)
        return rng.draw("label", 32)

    drawn = [
        draw(bytes(32)),
        draw(flipped(bytes(32))),
        draw(bytes(32), b"a"),
        draw(bytes(32), b"b"),
        draw(bytes(32), b"a", b"b"),
        draw(bytes(32), b"ab"),
    ]
    assert len(set(drawn)) == len(drawn)


def test_system_randomness_does_not_repeat() -> None:
    assert SystemRng().draw("label", 32) != SystemRng().draw("label", 32)
    assert len(SystemRng().draw("label", 7)) == 7
