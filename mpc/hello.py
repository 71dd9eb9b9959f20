"""The hello round, in which all parties exchange parameters and fresh keys (cryptography.md, section 2)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import TypeVar

from nacl.bindings import crypto_scalarmult_base

from mpc.envelope import HEADER_BYTES, make_body, make_header, open_body, open_payload, seal_payload, version_of
from mpc.errors import Abort, Malformed, ParameterMismatch
from mpc.findings import decode_all
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.params import VERSION
from mpc.protocol import BROADCAST, Frame, Protocol, Rng, Step
from mpc.secret import Confidential
from mpc.wire import Hello, Message, Participant, decode, encode

HELLO_ROUND = 0

F = TypeVar("F", bound=Message)


def hello_session(room: str, index: int) -> bytes:
    """Return a hash (32 B) of room and request index, which replaces the session id in the header of a hello.

    The session id does not exist yet, because it is computed from the hellos.
    """
    return TH("hello/room", room.encode(), index.to_bytes(4, "big"))


@dataclass(frozen=True, eq=False)
class HelloRound(Confidential):
    """The completed hello round: every participant's hello, the signed envelopes, and this party's ephemeral secret."""

    me: Identity
    hellos: dict[bytes, Hello]
    bodies: tuple[bytes, ...]
    ephemeral: bytes

    def __repr__(self) -> str:
        return f"HelloRound({len(self.hellos)} hellos, <redacted>)"


def exchange_hellos(
    me: Identity,
    hello: Callable[[bytes, bytes], Hello],
    session: bytes,
    size: int,
    rng: Rng,
    accepts: Callable[[bytes, Hello], bool],
    joint_secret: bytes = b"",
) -> Protocol[HelloRound]:
    """Run the hello round, in which each of ``size`` participants sends a fresh nonce and an ephemeral X25519 key.

    ``hello(nonce, ephemeral key)`` returns this party's hello. ``accepts(sender, hello)`` returns False for a hello
    that must be ignored. ``joint_secret``: a secret of the parties, which encrypts their hellos. Raises
    ParameterMismatch if a party runs another protocol or another version.
    """
    unsent = hello(bytes(32), bytes(32))
    rng.absorb(me.reveal(), session, encode(unsent))
    secret = rng.draw("hello/ephemeral", 32)
    own = hello(rng.draw("hello/nonce", 32), crypto_scalarmult_base(secret))
    header = make_header("hello", HELLO_ROUND, session, me.public, BROADCAST)
    own_body = make_body(me, header, seal_payload(_hello_key(joint_secret, header), header, encode(own)))

    def open_hello(frame: Frame) -> Hello | None:
        if frame.receiver != BROADCAST or frame.sender == me.public:
            return None
        version = version_of(frame.body)
        content = open_body(frame, "hello", session, version)
        if content is not None and version == VERSION:
            header = frame.body[:HEADER_BYTES]
            content = open_payload(_hello_key(joint_secret, header), header, content)
        try:
            opened = None if content is None else decode(Hello, content)
        except Malformed:
            return None
        return opened if opened is not None and accepts(frame.sender, opened) else None

    step = Step(
        HELLO_ROUND,
        (Frame(HELLO_ROUND, me.public, BROADCAST, own_body),),
        open_hello,
        lambda slots: max(0, size - 1 - len({sender for sender, _ in slots})),
    )
    received = step.payloads((yield step))
    if len(received) != size - 1:
        raise Abort("more hellos than the room has places: repeat the call at all parties with a new room")
    hellos = {sender: opened for (sender, _), (_, opened) in received.items()} | {me.public: own}
    bodies = {sender: frame.body for (sender, _), (frame, _) in received.items()} | {me.public: own_body}
    rng.absorb(bytes((HELLO_ROUND,)), *sorted(bodies.values()))
    if others := {version_of(body) for body in bodies.values()} - {VERSION}:
        raise ParameterMismatch(f"protocol version ({VERSION} here, {others.pop()} elsewhere): upgrade all parties")
    if any(other.protocol != own.protocol for other in hellos.values()):
        raise ParameterMismatch("protocol")
    return HelloRound(me, dict(sorted(hellos.items())), tuple(body for _, body in sorted(bodies.items())), secret)


def _hello_key(joint_secret: bytes, header: bytes) -> bytes | None:
    """Return the key that encrypts a hello with this header, or None if the parties share no secret."""
    return TH("hello/key", joint_secret, header) if joint_secret else None


def merge_fields(hellos: Mapping[bytes, Hello], kind: type[F], may_differ: Collection[str] = ()) -> F:
    """Merge the parameters (``fields``) that all hellos state. A parameter may be missing in some of them.

    A number named in ``may_differ`` gets the lowest stated value. Raises ParameterMismatch with the name of the first
    other parameter that differs.
    """
    parsed = decode_all({party: hello.fields for party, hello in hellos.items()}, kind)
    union = {}
    # If the parties know different old quorums, deletions_required can differ too. Compare it last, so that the error
    # names a field of the old quorum, which is the cause.
    for name in sorted(kind.__struct_fields__, key="deletions_required".__eq__):
        stated = {value for fields in parsed.values() if (value := getattr(fields, name)) is not None}
        if len(stated) > 1 and name not in may_differ:
            raise ParameterMismatch(name)
        union[name] = min(stated, default=None)
    return kind(**union)


def session_id(cfg: bytes, hellos: Mapping[bytes, Hello | Participant], coordinates: Mapping[bytes, int]) -> bytes:
    """Return the session id: a hash of the agreed configuration ``cfg`` and of data from each party's hello."""
    parts: list[bytes] = []
    for party in sorted(hellos):
        hello = hellos[party]
        parts += [coordinates[party].to_bytes(4, "big"), party, hello.role.encode(), hello.nonce, hello.ephemeral]
    return TH("sid", cfg, *parts)


def config_hash(protocol: str, fields: Message, *more: bytes, version: int = VERSION) -> bytes:
    """Return a hash of protocol name, version, agreed fields and ``more`` data. It is the same at every party."""
    return TH("cfg", protocol.encode(), bytes((version,)), encode(fields), *more)
