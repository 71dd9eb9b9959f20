"""The start of every session that uses a shared key: signing, batches and exports."""

from __future__ import annotations

from typing import Any

from mpc.channel import Session, open_session
from mpc.identity import Identity
from mpc.protocol import Protocol, Rng, SeededRng
from mpc.shares import Share
from mpc.sharing import ranks
from mpc.wire import QuorumFields


def check_share_use(me: Identity, share: Share, size: int, rng: Rng) -> None:
    """Raise ValueError if the share is another party's, or if ``size``, the number of parties, is not from t to n.

    Also raise ValueError if ``rng`` computes its bytes from a seed, because nonces could then repeat.
    """
    if isinstance(rng, SeededRng):
        raise ValueError("a share must be used with randomness from the operating system, not from a seed")
    if me.public != share.identity:
        raise ValueError("not a share of this party")
    if not share.t <= size <= share.n:
        raise ValueError(f"this key needs {share.t} to {share.n} parties, not {size}")


def quorum_fields(share: Share, room: str, size: int) -> dict[str, Any]:
    """Return the values of `QuorumFields` by name, as arguments for a subclass that has more fields."""
    return {
        "room": room,
        "scheme": share.scheme,
        "size": size,
        "t": share.t,
        "identities": share.identities,
        "gid": share.gid,
        "public_key": share.public_key,
    }


def open_with_share(
    me: Identity,
    share: Share,
    protocol: str,
    fields: QuorumFields,
    rng: Rng,
    *,
    index: int = 0,
    extra: bytes = b"",
    role: str = "party",
) -> Protocol[Session]:
    """Open a session among parties that have shares of a key. This party's random bytes also depend on its share.

    The chain code encrypts hellos and broadcasts. The relay does not know it, so it can read neither the message to
    sign nor the path of the child key.
    """
    rng.absorb(share.secret.reveal())
    return (
        yield from open_session(
            me,
            protocol,
            role,
            fields,
            room=fields.room,
            size=fields.size,
            coordinates=ranks(fields.identities),
            rng=rng,
            index=index,
            extra=extra,
            joint_secret=share.chain_code,
        )
    )
