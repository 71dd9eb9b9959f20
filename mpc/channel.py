"""Encrypted and signed channels between the parties of a session, used in rounds (cryptography.md, section 2)."""

from __future__ import annotations

import hmac
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Protocol as Interface
from typing import TypeVar

from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from nacl.bindings import crypto_scalarmult

from mpc.envelope import HEADER_BYTES, make_body, make_header, open_body, open_payload, seal_payload
from mpc.errors import Abort, Blame, ParameterMismatch
from mpc.findings import decode_all
from mpc.hashing import TH
from mpc.hello import HelloRound, config_hash, exchange_hellos, hello_session, merge_fields, session_id
from mpc.identity import Identity
from mpc.protocol import BROADCAST, Frame, Protocol, Rng, Slot, Step
from mpc.secret import Confidential
from mpc.wire import Hello, Message, encode

M = TypeVar("M", bound=Message)


@dataclass(frozen=True, eq=False)
class Received(Confidential):
    """The messages of a completed round, by sender. ``broadcast`` includes this party's own message.

    ``signed``: the signed envelopes of all broadcasts, in order of sender.
    """

    broadcast: dict[bytes, bytes]
    signed: tuple[bytes, ...]
    private: dict[bytes, bytes]
    frames: dict[Slot, Frame]

    def __repr__(self) -> str:
        return f"Received({len(self.broadcast)} broadcast, {len(self.private)} private, <redacted>)"

    def broadcasts(self, kind: type[M]) -> dict[bytes, M]:
        """Return the decoded broadcasts by sender. Raises Blame for all senders whose signed message does not parse."""
        return decode_all(self.broadcast, kind)

    def privates(self, kind: type[M]) -> dict[bytes, M]:
        """Return the decoded private messages by sender. Raises Blame for all senders whose message does not parse."""
        return decode_all(self.private, kind)


def echo_of(sid: bytes, number: int, signed: Iterable[bytes]) -> bytes:
    """Return the echo of a round (32 B): the hash of all its broadcast envelopes, in order of sender.

    The parties send each other their echoes. If the echoes are equal, all parties have received the same broadcasts.
    """
    return TH("echo", sid, bytes((number,)), *signed)


class Channel(Interface):
    """Interface for exchanging messages after the hello round."""

    @property
    def me(self) -> Identity: ...
    @property
    def sid(self) -> bytes: ...
    @property
    def parties(self) -> tuple[bytes, ...]: ...
    @property
    def others(self) -> tuple[bytes, ...]: ...
    @property
    def echo(self) -> bytes: ...

    def check_echo(self, own: bytes, echoes: Mapping[bytes, bytes]) -> None: ...

    def exchange(
        self,
        number: int,
        *,
        broadcast: Message | None = None,
        private: Mapping[bytes, Message] | None = None,
        broadcasters: Collection[bytes] = (),
        senders: Collection[bytes] = (),
    ) -> Protocol[Received]: ...


class Session(Confidential):
    """The encrypted and signed channels of one session after its hello round.

    A session contains secret keys, so never store or print it. ``extras``: the data in each party's hello that may
    differ between parties. ``joint_secret``: a secret of the parties, which hides broadcasts from the relay.
    """

    def __init__(
        self, hello_round: HelloRound, sid: bytes, coordinates: Mapping[bytes, int], rng: Rng, joint_secret: bytes = b""
    ) -> None:
        self.me = hello_round.me
        self.sid = sid
        self.parties = tuple(hello_round.hellos)
        self.roles = {party: hello.role for party, hello in hello_round.hellos.items()}
        self.extras = {party: hello.extra for party, hello in hello_round.hellos.items()}
        self.echo = sid
        self._rng = rng
        derived = dict(_direction_keys(hello_round, sid, coordinates))
        self._keys = {ends: keys[:32] for ends, keys in derived.items()}
        self._pads = {ends: keys[32:] for ends, keys in derived.items()}
        if joint_secret:
            broadcast_key = TH("broadcast", joint_secret, sid)
            self._keys |= {(party, BROADCAST): broadcast_key for party in self.parties}

    def __repr__(self) -> str:
        return f"Session({self.sid.hex()[:16]}…, <redacted>)"

    @property
    def others(self) -> tuple[bytes, ...]:
        """The other parties, in order of identity."""
        return tuple(party for party in self.parties if party != self.me.public)

    def pad(self, sender: bytes, receiver: bytes) -> bytes:
        """Return the key (32 B) that masks chain codes in messages from ``sender`` to ``receiver``.

        A complaint about a wrong sub-share reveals the sender's message, but the chain code in it stays masked.
        """
        return self._pads[sender, receiver]

    def receive_key(self, sender: bytes) -> bytes:
        """Return the key (32 B) that encrypts messages from ``sender`` to this party.

        A complaint about a wrong sub-share contains the key, so that other parties can decrypt the sender's message.
        """
        return self._keys[sender, self.me.public]

    def check_echo(self, own: bytes, echoes: Mapping[bytes, bytes]) -> None:
        """Raise Abort if the parties have received different broadcasts in a round.

        ``own``: this party's hash of the round's broadcasts (see `echo_of`). ``echoes``: the hashes of the other
        parties.
        """
        equal = [hmac.compare_digest(echo, own) for echo in echoes.values()]
        if not all(equal):
            raise Abort("the parties received different broadcasts")

    def exchange(
        self,
        number: int,
        *,
        broadcast: Message | None = None,
        private: Mapping[bytes, Message] | None = None,
        broadcasters: Collection[bytes] = (),
        senders: Collection[bytes] = (),
    ) -> Protocol[Received]:
        """Run one round: send this party's messages, then wait for those of the other parties.

        ``broadcasters``: the parties that send a broadcast. ``senders``: the parties that send this party a private
        message. Afterwards the attribute ``echo`` is a hash of the broadcasts.
        """
        mine = [] if broadcast is None else [self._frame(number, BROADCAST, encode(broadcast))]
        sealed = [self._frame(number, peer, encode(message)) for peer, message in (private or {}).items()]
        expected = {(peer, BROADCAST) for peer in broadcasters if peer != self.me.public}
        expected |= {(peer, self.me.public) for peer in senders if peer != self.me.public}
        step = Step(
            number,
            (*mine, *sealed),
            lambda frame: self._open(frame) if frame.slot in expected else None,
            lambda slots: len(expected - slots),
        )
        payloads = step.payloads((yield step)) if expected or step.frames else {}
        return self._finish_round(number, mine, broadcast, payloads)

    def _finish_round(
        self, number: int, mine: list[Frame], broadcast: Message | None, payloads: dict[Slot, tuple[Frame, bytes]]
    ) -> Received:
        frames = {slot: frame for slot, (frame, _) in payloads.items()}
        self._rng.absorb(bytes((number,)), *sorted(frame.body for frame in frames.values()))
        contents = {sender: content for (sender, to), (_, content) in payloads.items() if to == BROADCAST}
        if broadcast is not None:
            contents[self.me.public] = encode(broadcast)
        everyone = {frame.sender: frame.body for frame in (*frames.values(), *mine) if frame.receiver == BROADCAST}
        signed = tuple(everyone[party] for party in sorted(everyone))
        if signed:
            self.echo = echo_of(self.sid, number, signed)
        return Received(
            {party: contents[party] for party in sorted(contents)},
            signed,
            {sender: content for (sender, to), (_, content) in payloads.items() if to != BROADCAST},
            frames,
        )

    def _frame(self, number: int, receiver: bytes, payload: bytes) -> Frame:
        header = make_header("message", number, self.sid, self.me.public, receiver)
        content = seal_payload(self._key(self.me.public, receiver), header, payload)
        return Frame(number, self.me.public, receiver, make_body(self.me, header, content))

    def _open(self, frame: Frame) -> bytes | None:
        content = open_body(frame, "message", self.sid)
        if content is None:
            return None
        return open_payload(self._key(frame.sender, frame.receiver), frame.body[:HEADER_BYTES], content)

    def _key(self, sender: bytes, receiver: bytes) -> bytes | None:
        """Return the key that encrypts a message, or None for a broadcast if the parties share no secret."""
        return self._keys.get((sender, receiver)) if receiver == BROADCAST else self._keys[sender, receiver]


def _direction_keys(
    hello_round: HelloRound, sid: bytes, coordinates: Mapping[bytes, int]
) -> Iterator[tuple[tuple[bytes, bytes], bytes]]:
    """Yield ((sender, receiver), key ‖ pad) for both directions between this party and each other party.

    The key (32 B) encrypts messages, the pad (32 B) masks chain codes.
    """
    me = hello_round.me.public
    for peer, hello in hello_round.hellos.items():
        if peer == me:
            continue
        try:
            shared = crypto_scalarmult(hello_round.ephemeral, hello.ephemeral)
        except RuntimeError as error:
            raise Blame({peer}, "an ephemeral key has small order") from error
        first, second = sorted((me, peer))
        ends = [coordinates[party].to_bytes(4, "big") for party in (first, second)]
        keys = [hello_round.hellos[party].ephemeral for party in (first, second)]
        derived = HKDF(SHA256(), 128, sid, b"".join((b"chan", *ends, *keys))).derive(shared)
        yield (first, second), derived[:64]
        yield (second, first), derived[64:]


def open_session(
    me: Identity,
    protocol: str,
    role: str,
    fields: Message,
    *,
    room: str,
    size: int,
    coordinates: Mapping[bytes, int],
    rng: Rng,
    index: int = 0,
    extra: bytes = b"",
    joint_secret: bytes = b"",
) -> Protocol[Session]:
    """Run the hello round and return the session. All parties must state the same ``fields``.

    Raises ParameterMismatch if a field differs, or if an unexpected party is in the room. ``extra``: data that may
    differ between parties. ``joint_secret``: a secret of the parties, which hides hellos and broadcasts from the relay.
    """
    stated = encode(fields)

    def hello(nonce: bytes, ephemeral: bytes) -> Hello:
        return Hello(protocol=protocol, nonce=nonce, ephemeral=ephemeral, role=role, fields=stated, extra=extra)

    place = hello_session(room, index)
    hello_round = yield from exchange_hellos(me, hello, place, size, rng, lambda *_: True, joint_secret)
    if not hello_round.hellos.keys() <= coordinates.keys():
        raise ParameterMismatch("identities")
    same = all(other.fields == stated for other in hello_round.hellos.values())
    # Merging is slow, because it parses the fields of every hello. So skip it if all fields are equal.
    agreed = fields if same else merge_fields(hello_round.hellos, type(fields))
    extras = [other.extra for other in hello_round.hellos.values()] if extra else []
    sid = session_id(config_hash(protocol, agreed, *extras), hello_round.hellos, coordinates)
    return Session(hello_round, sid, coordinates, rng, joint_secret)
