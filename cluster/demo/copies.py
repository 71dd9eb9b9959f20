"""Old and new shares of a key, to show that they can't be mixed.

Vertices erase their old shares, so this module runs the protocols in memory and keeps all shares.
"""

import secrets
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import combinations

from cluster.in_memory import run
from mpc.errors import ParameterMismatch
from mpc.group import SECP256K1
from mpc.identity import Identity
from mpc.keygen import KeygenConfig, keygen
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare
from mpc.shares import PairState, Share
from mpc.sharing import interpolate
from mpc.sign import SignRequest, sign

OLD, NEW = "ABC", "ABDEF"


@dataclass(frozen=True, eq=False)
class Copy:
    """A copy of all that a party needs to sign: its identity, its share, and its state with each other party."""

    owner: Identity
    share: Share
    pairs: Mapping[bytes, PairState]


def both_generations() -> tuple[dict[str, Copy], dict[str, Copy]]:
    """Generate a key, change its quorum, and return the old and the new shares by the names of their parties.

    The old quorum is 2-of-3 with A, B and C. The new quorum is 3-of-5 with A, B, D, E and F.
    """
    people = {name: Identity(secrets.token_bytes(32)) for name in "ABCDEF"}
    made = KeygenConfig(room="copies", scheme="ecdsa", t=2, identities=tuple(people[name].public for name in OLD))
    first = run({people[name].public: keygen(people[name], made, SystemRng()) for name in OLD}).results
    old = {name: _copy(people[name], first[people[name].public]) for name in OLD}
    second = run(
        {
            one.public: reshare(one, _config(name, people), old[name].share if name in old else None, SystemRng())
            for name, one in people.items()
        }
    ).results
    return old, {name: _copy(people[name], second[people[name].public]) for name in NEW}


def _copy(owner: Identity, result: object) -> Copy:
    return Copy(owner, result.share, result.pairs)  # type: ignore[attr-defined]


def _config(name: str, people: Mapping[str, Identity]) -> ReshareConfig:
    return ReshareConfig(
        room="copies",
        size=len(people),
        scheme="ecdsa",
        new_identities=tuple(people[each].public for each in NEW),
        new_t=3,
        store_by=120,
        vote_by=604_800,
        role="joining" if name not in OLD else "existing" if name in NEW else "departing",
        deals=name in OLD,
    )


def gives_the_key(copies: Collection[Copy]) -> bool:
    """Return whether interpolation of these shares gives the private key."""
    points = {copy.share.x: SECP256K1.base_mul(copy.share.scalar) for copy in copies}
    known = next(iter(copies)).share.public_key
    return len(points) == len(copies) and interpolate(SECP256K1, points).to_bytes() == known


def mixes(old: Collection[Copy], new: Collection[Copy], size: int) -> Iterator[tuple[Copy, ...]]:
    """Yield every set of `size` copies that contains both generations."""
    for count in range(1, size):
        for some in combinations(old, count):
            for others in combinations(new, size - count):
                yield (*some, *others)


def refuse_each_other(signers: Collection[Copy]) -> bool:
    """Return whether the signers refuse to sign together because their shares are of different generations."""
    request = SignRequest(room="copies", size=len(signers), digest=secrets.token_bytes(32))
    try:
        run({copy.owner.public: sign(copy.owner, copy.share, copy.pairs, request, SystemRng()) for copy in signers})
    except ParameterMismatch:
        return True
    return False
