"""An in-memory network that runs honest and malicious parties of one session together.

A malicious party runs the honest protocol, but `Lie` changes its messages. `deliver` changes what a receiver gets.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cache
from typing import Any
from unittest.mock import patch

from mpc.attempt import HelloComplete
from mpc.batch import BatchRequest, Request, batch_sign
from mpc.channel import Session
from mpc.errors import Abort, Blame, ProtocolError
from mpc.export import ExportRequest, export
from mpc.frost.signing import FrostRequest, frost_sign
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.importing import ImportedKey, import_key
from mpc.keygen import KeygenConfig, KeygenResult, keygen
from mpc.ot import base
from mpc.protocol import BROADCAST, Checkpoint, Frame, Protocol, Rng, Step, SystemRng
from mpc.quorums import ReshareConfig
from mpc.reshare import ReshareResult, reshare
from mpc.secret import Secret
from mpc.shares import Share
from mpc.sign import PairCheck, SignRequest, sign
from mpc.wire import Message, decode, encode

Deliver = Callable[[Frame, bytes], list[Frame]]
OnCheckpoint = Callable[[bytes, Checkpoint], Any]


def identity(name: str) -> Identity:
    """Return the identity of a test party."""
    return Identity(TH("test/identity", name.encode()))


def identities(names: str) -> list[Identity]:
    """Return an identity for each letter, sorted by public key. Their coordinates x in a quorum are then 1, 2, 3, …"""
    return sorted((identity(name) for name in names), key=lambda one: one.public)


class Stalled(Exception):
    """The outcome of a party that still waits for a message when no party will send another one."""

    def __init__(self, round: int) -> None:
        super().__init__(f"waits in round {round}")
        self.round = round


class FixedNonce(SystemRng):
    """Random bytes of the operating system, except for the nonce, which the test chooses."""

    def __init__(self, nonce: int) -> None:
        super().__init__()
        self._nonce = nonce

    def draw(self, label: str, size: int) -> bytes:
        return self._nonce.to_bytes(size, "big") if label == "nonce" else super().draw(label, size)


def deliver_unchanged(frame: Frame, receiver: bytes) -> list[Frame]:
    return [frame]


def approve(party: bytes, checkpoint: Checkpoint) -> Any:
    """Let the party continue at every checkpoint."""
    if isinstance(checkpoint, PairCheck):
        return checkpoint.verify()
    return b"" if isinstance(checkpoint, HelloComplete) else None


def refuse(refusing: bytes, kind: type[Checkpoint]) -> OnCheckpoint:
    """Return a driver that ends the session of the party `refusing` at its first checkpoint of this kind."""

    def answer(party: bytes, checkpoint: Checkpoint) -> Any:
        if party == refusing and isinstance(checkpoint, kind):
            raise Abort("refused")
        return approve(party, checkpoint)

    return answer


@dataclass
class Network:
    """An in-memory network that runs protocols to their end and records all frames and checkpoints."""

    deliver: Deliver = deliver_unchanged
    on_checkpoint: OnCheckpoint = approve
    sent: list[Frame] = field(default_factory=list)
    checkpoints: dict[bytes, list[Checkpoint]] = field(default_factory=dict)

    def run(self, protocols: Mapping[bytes, Protocol[Any]]) -> dict[bytes, Any]:
        """Run the protocols. Return each party's result, or the ProtocolError or Stalled that ended its session."""
        outcomes: dict[bytes, Any] = {}
        waiting = {party: self._advance(party, protocol, None, outcomes) for party, protocol in protocols.items()}
        moved = True
        while moved:
            moved = False
            for party, protocol in protocols.items():
                step = waiting[party]
                if step is None:
                    continue
                frames = self._inbox(party, step)
                if step.complete(frames):
                    waiting[party] = self._advance(party, protocol, frames, outcomes)
                    moved = True
        outcomes.update({party: Stalled(step.round) for party, step in waiting.items() if step is not None})
        return outcomes

    def last_round(self, party: bytes) -> int:
        """Return the last round in which this party has sent a message."""
        return max(frame.round for frame in self.sent if frame.sender == party)

    def _inbox(self, party: bytes, step: Step) -> list[Frame]:
        frames = (frame for frame in self.sent if frame.sender != party and frame.receiver in (BROADCAST, party))
        delivered = (copy for frame in frames for copy in self.deliver(frame, party))
        return [frame for frame in delivered if step.accept(frame)]

    def _advance(self, party: bytes, protocol: Protocol[Any], answer: Any, outcomes: dict[bytes, Any]) -> Step | None:
        try:
            item = protocol.send(answer)
            while isinstance(item, Checkpoint):
                self.checkpoints.setdefault(party, []).append(item)
                try:
                    answer = self.on_checkpoint(party, item)
                except ProtocolError as error:
                    item = protocol.throw(error)
                else:
                    item = protocol.send(answer)
        except StopIteration as stop:
            outcomes[party] = stop.value
            return None
        except ProtocolError as error:
            outcomes[party] = error
            return None
        self.sent += item.frames
        return item


@dataclass(frozen=True)
class Lie:
    """A change to the message that `culprit` sends in `round`. If `receiver` is None, it applies to all receivers."""

    culprit: bytes
    round: int
    change: Callable[[bytes], bytes]
    private: bool = True
    receiver: bytes | None = None

    @contextmanager
    def active(self) -> Iterator[None]:
        """Apply the change to the culprit's messages until the `with` block ends."""
        honest = Session._frame

        def lying(session: Session, number: int, receiver: bytes, payload: bytes) -> Frame:
            lies = session.me.public == self.culprit and number == self.round
            lies = lies and self.private == (receiver != BROADCAST) and self.receiver in (None, receiver)
            return honest(session, number, receiver, self.change(payload) if lies else payload)

        with patch.object(Session, "_frame", lying):
            yield


@contextmanager
def recorded_messages() -> Iterator[list[tuple[int, bytes, bytes]]]:
    """Yield a list that collects every message before its encryption, as (round, receiver, payload)."""
    honest = Session._frame
    messages: list[tuple[int, bytes, bytes]] = []

    def noting(session: Session, number: int, receiver: bytes, payload: bytes) -> Frame:
        messages.append((number, receiver, payload))
        return honest(session, number, receiver, payload)

    with patch.object(Session, "_frame", noting):
        yield messages


@contextmanager
def equivocating(culprit: bytes, number: int, victim: bytes, change: Callable[[bytes], bytes]) -> Iterator[Deliver]:
    """Let `culprit` sign two different broadcasts in a round.

    Yield a `deliver` function that gives only `victim` the changed broadcast.
    """
    honest = Session._frame
    changed_frames: dict[Frame, Frame] = {}

    def speaking(session: Session, at: int, receiver: bytes, payload: bytes) -> Frame:
        frame = honest(session, at, receiver, payload)
        if (session.me.public, at, receiver) == (culprit, number, BROADCAST):
            changed_frames[frame] = honest(session, at, receiver, change(payload))
        return frame

    with patch.object(Session, "_frame", speaking):
        yield lambda frame, receiver: [changed_frames.get(frame, frame) if receiver == victim else frame]


def edit(kind: type[Message], change: Callable[[Any], None]) -> Callable[[bytes], bytes]:
    """Return a function that decodes a message, applies `change` and encodes the result, which may be invalid."""

    def edited(payload: bytes) -> bytes:
        message = decode(kind, payload)
        change(message)
        return encode(message)

    return edited


def flipped(data: bytes, at: int = -1) -> bytes:
    """Return the bytes with one bit flipped."""
    changed = bytearray(data)
    changed[at] ^= 1
    return bytes(changed)


def change(*path: str, to: Any = flipped) -> Callable[[Any], None]:
    """Return a function that changes one field of a message. `to`: the new value, or a function of the old value."""

    def apply(message: Any) -> None:
        for name in path[:-1]:
            message = getattr(message, name)
        setattr(message, path[-1], to(getattr(message, path[-1])) if callable(to) else to)

    return apply


def wrong_field(culprit: bytes, round: int, kind: type[Message], *path: str, to: Any = flipped, **where: Any) -> Lie:
    """Return a `Lie` that changes one field of a message. `where`: the arguments `private` and `receiver` of `Lie`."""
    return Lie(culprit, round, edit(kind, change(*path, to=to)), **where)


@contextmanager
def active_lies(*lies: Lie) -> Iterator[None]:
    """Apply several changes (`Lie`) until the `with` block ends."""
    with ExitStack() as stack:
        for lie in lies:
            stack.enter_context(lie.active())
        yield


def keygen_parties(
    parties: list[Identity],
    t: int,
    rngs: Mapping[bytes, Rng] | None = None,
    scheme: str = "ecdsa",
    room: str = "keygen",
) -> dict[bytes, Protocol[KeygenResult]]:
    """Return the protocol of each party for a key generation."""
    config = KeygenConfig(room=room, scheme=scheme, t=t, identities=tuple(one.public for one in parties))
    return {one.public: keygen(one, config, (rngs or {}).get(one.public, SystemRng())) for one in parties}


def run_keygen(
    parties: list[Identity],
    t: int,
    network: Network | None = None,
    rngs: Mapping[bytes, Rng] | None = None,
    scheme: str = "ecdsa",
) -> dict[bytes, Any]:
    return (network or Network()).run(keygen_parties(parties, t, rngs, scheme))


@cache
def key(names: str, t: int, scheme: str = "ecdsa") -> dict[bytes, KeygenResult]:
    """Return the results of a key generation by these parties. They are cached, because no test changes them."""
    with patch("mpc.setup.base", base):  # the cached key must not depend on the first caller's shortcuts
        outcomes = run_keygen(identities(names), t, scheme=scheme)
    assert all(isinstance(outcome, KeygenResult) for outcome in outcomes.values()), outcomes
    return outcomes


def signing_parties(
    results: Mapping[bytes, Any],
    signers: list[Identity],
    request: Request | BatchRequest,
    others: Mapping[bytes, Request | BatchRequest] | None = None,
    rngs: Mapping[bytes, Rng] | None = None,
) -> dict[bytes, Protocol[Any]]:
    """Return the protocol of each signer for this type of request.

    `results`: the results of keygen or reshare. `others`: the requests of signers that do not use `request`.
    """
    protocols: dict[bytes, Protocol[Any]] = {}
    for me in signers:
        mine, own = results[me.public], (others or {}).get(me.public, request)
        rng = (rngs or {}).get(me.public, SystemRng())
        if isinstance(own, FrostRequest):
            protocols[me.public] = frost_sign(me, mine.share, own, rng)
        elif isinstance(own, SignRequest):
            protocols[me.public] = sign(me, mine.share, mine.pairs, own, rng)
        else:
            protocols[me.public] = batch_sign(me, mine.share, mine.pairs, own, rng)
    return protocols


def run_sign(
    results: Mapping[bytes, Any],
    signers: list[Identity],
    request: Request | BatchRequest,
    network: Network | None = None,
    others: Mapping[bytes, Request | BatchRequest] | None = None,
    rngs: Mapping[bytes, Rng] | None = None,
) -> dict[bytes, Any]:
    """Sign one request or a batch, with any scheme. The arguments are those of `signing_parties`."""
    return (network or Network()).run(signing_parties(results, signers, request, others, rngs))


def export_parties(
    results: Mapping[bytes, Any],
    names: str,
    recipient: bytes,
    rngs: Mapping[bytes, Rng] | None = None,
    room: str = "export",
    **special: ExportRequest,
) -> dict[bytes, Protocol[Secret | None]]:
    """Return the protocol of each party in `names` for an export. `special`: other requests of some parties."""
    requests = dict.fromkeys(names, ExportRequest(room=room, size=len(names), recipient=recipient)) | special
    by_party = {identity(name).public: request for name, request in requests.items()}
    return {
        me.public: export(me, results[me.public].share, by_party[me.public], (rngs or {}).get(me.public, SystemRng()))
        for me in identities(names)
    }


def import_parties(
    importer: str,
    names: str,
    t: int,
    key: bytes,
    scheme: str = "ecdsa",
    rngs: Mapping[bytes, Rng] | None = None,
    **special: Any,
) -> dict[bytes, Protocol[KeygenResult]]:
    """Return the protocol of each party in `names` for an import. `importer` deals shares of the encoded scalar `key`.

    `special`: more arguments for the other parties, for example the expected public key.
    """
    members = identities(names)
    config = KeygenConfig(room="import", scheme=scheme, t=t, identities=tuple(one.public for one in members))
    dealt = ImportedKey(Secret(key), Secret(TH("test/chain-code")))
    return {
        me.public: import_key(
            me,
            config,
            (rngs or {}).get(me.public, SystemRng()),
            **({"imported": dealt} if me.public == identity(importer).public else special),
        )
        for me in members
    }


def batch_item(scheme: str, index: int, signed: bytes, size: int = 2, **more: Any) -> Request:
    """Return a request of a batch. `signed` is the digest to sign, or for Ed25519 and BIP340 the message."""
    common = {"room": "batch", "size": size, "index": index, **more}
    if scheme == "ecdsa":
        return SignRequest(digest=signed, **common)
    return FrostRequest(message=signed, **common)


def batch_of(*items: Request | None, size: int = 2) -> BatchRequest:
    """Return a batch of these requests."""
    return BatchRequest(room="batch", size=size, items=items)


def reshare_config(new: str, new_t: int, role: Any, size: int, /, **more: Any) -> ReshareConfig:
    """Return the configuration of a party with this role. By default all old parties deal shares.

    `more`: other values of any parameters.
    """
    fields: dict[str, Any] = {
        "room": "reshare",
        "size": size,
        "scheme": "ecdsa",
        "new_identities": tuple(one.public for one in identities(new)),
        "new_t": new_t,
        "store_by": 120,
        "vote_by": 604_800,
        "role": role,
        "deals": role != "joining",
    }
    return ReshareConfig(**fields | more)


def reshare_parties(
    old: Mapping[bytes, Any],
    names: str,
    new: str,
    new_t: int,
    rngs: Mapping[bytes, Rng] | None = None,
    special: Mapping[str, Mapping[str, Any]] | None = None,
) -> dict[bytes, Protocol[ReshareResult]]:
    """Return the protocol of each party in `names` for a reshare of the key `old`.

    `special`: different configuration values for some parties, by name.
    """
    protocols, scheme = {}, next(one.share.scheme for one in old.values() if one.share)
    for name in names:
        me = identity(name)
        share = old[me.public].share if me.public in old else None
        role = ("existing" if share else "joining") if name in new else "departing"
        config = reshare_config(new, new_t, role, len(names), **{"scheme": scheme, **(special or {}).get(name, {})})
        protocols[me.public] = reshare(me, config, share, (rngs or {}).get(me.public, SystemRng()))
    return protocols


def forged_share(share: Share, **changes: Any) -> Share:
    """Change a share without running the checks of `Share`."""
    with patch.object(Share, "__post_init__", lambda self: None):
        return dataclasses.replace(share, **changes)


def blames(outcome: Any) -> tuple[set[bytes], bool]:
    """Return the blamed parties, and whether they must be banned. Fail if the outcome is not a Blame."""
    assert isinstance(outcome, Blame), repr(outcome)
    return set(outcome.culprits), outcome.ban
