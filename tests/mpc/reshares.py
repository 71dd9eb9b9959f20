"""A 2-of-3 ECDSA key of the parties A, B and C, and functions to reshare it and to check the new shares."""

from collections.abc import Mapping
from itertools import combinations
from typing import Any

from msgspec.structs import replace

from mpc.quorums import make_hello
from mpc.sharing import interpolate, lagrange
from tests.mpc.simulator import Network, identity, key, reshare_parties

OLD = key("ABC", 2)
A, B, C = (identity(name).public for name in "ABC")
SORTED = tuple(sorted((A, B, C)))
PUBLIC_KEY = OLD[A].share.public_key


def run(names: str, new: str, new_t: int, network: Network | None = None, **special: Any) -> dict[bytes, Any]:
    return (network or Network()).run(reshare_parties(OLD, names, new, new_t, special=special))


def state_protocol(monkeypatch, protocol, parties):
    """Let these parties state another reshare protocol in their hellos."""

    def altered_hello(me, *arguments):
        hello = make_hello(me, *arguments)
        return replace(hello, protocol=protocol) if me.public in parties else hello

    monkeypatch.setattr("mpc.reshare.make_hello", altered_hello)


def assert_only_new_shares_give_the_key(old: Mapping[bytes, Any], new: Mapping[bytes, Any]) -> None:
    """Check that 3 shares of the new 3-of-5 quorum give the key. Two of them, or a mix with old shares, must not."""
    before, shares = ({one.share.x: one.share for one in results.values() if one.share} for results in (old, new))
    group, public_key = before[1].group, before[1].public_key
    points = {x: group.base_mul(share.scalar) for x, share in shares.items()}
    assert all(point == shares[x].public_shares[x - 1] for x, point in points.items())
    for size in (2, 3, 4):
        for xs in combinations(points, size):
            found = interpolate(group, {x: points[x] for x in xs}).to_bytes()
            assert (found == public_key) == (size >= 3), xs
    xs = (1, 2, 3)
    for split in (1, 2):
        secret = sum(lagrange(group, x, xs) * (before if x <= split else shares)[x].scalar for x in xs)
        assert group.base_mul(secret).to_bytes() != public_key
