"""The thief's own software, which takes a seat in a reshare's room and runs the protocol without any of its checks.

Like a worker, it replays a seat's protocol from the start whenever the room has new messages.
"""

import os
from contextlib import suppress
from dataclasses import dataclass, field
from types import SimpleNamespace

import msgspec

from keys.receipts import signed
from keys.sessions.long_frames import FrameReader, to_messages
from mpc.attempt import complete_hellos
from mpc.errors import ProtocolError
from mpc.hello import exchange_hellos, hello_session
from mpc.identity import Identity
from mpc.protocol import SeededRng, Step
from mpc.quorums import ReshareConfig, make_hello
from mpc.reshare import _Party
from mpc.shares import Share
from mpc.wire import ReshareExtra, decode, encode


@dataclass
class Seat:
    """One party that the thief plays in one room.

    `quorum` is any encoded share of the old generation, of which the seat uses only the parts that the relay has seen.
    If it deals, it uses the secret of the encoded share `dealt`. `proof` replaces the proof that it would make of that.
    """

    config: ReshareConfig
    identity_seed: bytes = field(repr=False)
    quorum: bytes = field(repr=False)
    dealt: bytes | None = field(default=None, repr=False)
    proof: bytes | None = None
    entropy: bytes = field(default_factory=lambda: os.urandom(32), repr=False)
    messages_seen: int = -1


def play_seats(world):
    """Continue each seat whose room is full and has news. Return whether there was any."""
    rooms, has_played = world.network.rooms, False
    for seat in world.truth.thief.seats if world.truth.thief else ():
        room = rooms.get(seat.config.room)
        if room is not None and room.filled is not None and len(room.slots) != seat.messages_seen:
            with suppress(ProtocolError):  # a seat with the wrong share fails, but only after the deals have arrived
                _replay(world, seat)
            seat.messages_seen, has_played = len(room.slots), True
    return has_played


def _replay(world, seat):
    room = seat.config.room
    frames = list(FrameReader().read(world.network.messages_in(room), ()))
    protocol, answer = _protocol(world.truth.thief, seat), None
    with suppress(StopIteration):
        while True:
            step, answer = protocol.send(answer), None
            if isinstance(step, Step):
                world.network.post_as_thief(room, to_messages(step.frames))
                answer = [frame for frame in frames if step.accept(frame)]
                if not step.complete(answer):
                    return


def _protocol(thief, seat):
    me, config, rng = Identity(seat.identity_seed), seat.config, SeededRng(seat.entropy)
    old = Share.decode(seat.quorum).description() if config.role != "joining" else None
    share = _pretended_share(me.public, old, Share.decode(seat.dealt)) if config.deals else None

    def hello(nonce, ephemeral):
        made = make_hello(me, config, old, nonce, ephemeral, share)
        if seat.proof is None:
            return made
        extra = msgspec.structs.replace(decode(ReshareExtra, made.extra), proof=seat.proof)
        return msgspec.structs.replace(made, extra=encode(extra))

    hellos = yield from exchange_hellos(me, hello, hello_session(config.room, 0), config.size, rng, lambda *_: True)
    thief.ephemerals[hellos.hellos[me.public].ephemeral] = hellos.ephemeral
    attempt, promise = complete_hellos(hellos.hellos, hellos.bodies), b""
    if config.deals:
        about = {"subject": attempt.rid, "gid": attempt.gid, "k": attempt.k, "digest": b""}
        promise = signed.issue(me, kind=signed.PROMISED, **about, body={"mode": "dealing", "accepted": None})
    yield from _Party(hellos, attempt, share, b"", rng).run(promise, ())


def _pretended_share(party, old, dealt):
    """Return a stand-in for a party's share in the quorum `old`. A `Share` would refuse an outdated secret."""
    place = {"identity": party, "identities": old.identities, "x": old.identities.index(party) + 1}
    return SimpleNamespace(scheme=old.scheme, gid=old.gid, **place, scalar=dealt.scalar, chain_code=dealt.chain_code)
