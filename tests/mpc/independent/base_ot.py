"""The vectors of one pair's base transfers and trees (docs/internals/cryptography.md, sections 3 and 4)."""

import hashlib
from contextlib import suppress
from functools import reduce
from typing import Any

from coincurve import PublicKey

from tests.mpc.independent.kit_reader import Group
from tests.mpc.independent.multiplication import draw, flip, patches, sha, xor
from tests.mpc.independent.reference import MALFORMED, TH, XOF, bits

GROUP = Group("ecdsa")
HEADER = {
    "encoding": "Hex. Scalars: 32 bytes, big-endian. Bits inside bytes: little-endian.",
    "draws": "β_i is 48 bytes of SHAKE-128('beta/<i>'), reduced. The input of ot/blind is 32 bytes of 'blind/<i>'.",
    "answer, pads": "(φ_0, φ_1) and Bob's two pads of each transfer, joined. `first` has those of transfers 0 and 1.",
    "tree, leaves": "(t_0, t_1, t̃, s̃) and the four leaves of each group, joined. `first` has those of group 0.",
    "refused": "At each [offset, hex] of `patches`, write the bytes into `message`. `error` is the receiver's.",
}


def Hp(tag: str, *parts: bytes) -> bytes:
    """Return the point of the first counter that gives one."""
    for counter in range(256):
        data = XOF(33, tag, *parts, bytes([counter]))
        with suppress(ValueError):
            return PublicKey(bytes([2 + data[0] % 2]) + data[1:]).format()
    raise ArithmeticError("no counter gives a point")


def alice_points(pair: bytes, i: int, d: int) -> list[bytes]:
    """Return φ_0 and φ_1 of transfer `i`, in which Alice chooses `d`."""
    other, beta = Hp("ot/blind", draw(32, "blind", i)), int.from_bytes(draw(48, "beta", i), "big")
    own = GROUP.add(GROUP.times_g(beta), GROUP.times(-1, Hp("ot/Hp", pair, bytes([i, d]), other)))
    return [other, own] if d else [own, other]


def bob_pad(pair: bytes, a: int, i: int, j: int, phi: list[bytes]) -> bytes:
    """Return Bob's pad `j` of transfer `i`."""
    shared = GROUP.times(a, GROUP.add(phi[j], Hp("ot/Hp", pair, bytes([i, j]), phi[1 - j])))
    return XOF(16, "ot/pad", pair, bytes([i, j]), hashlib.sha256(shared).digest())


def bob_tree(pair: bytes, g: int, pads: list[bytes]) -> tuple[bytes, bytes]:
    """Return Bob's leaves and message for group `g`, from the four pads of its two transfers."""
    leaves = b"".join(XOF(32, "prg", pair, bytes([g]), bytes([v]), pads[v]) for v in (0, 1))
    checks = [XOF(32, "pprf", pair, bytes([g]), bytes([y]), leaves[16 * y :][:16]) for y in range(4)]
    corrections = xor(pads[2] + pads[3], xor(leaves[:32], leaves[32:]))
    return leaves, corrections + reduce(xor, checks) + TH("pprf-s", pair, bytes([g]), b"".join(checks))


def vectors() -> dict[str, Any]:
    """Return one honest run, and the changes that its parties must refuse."""
    pair, a, choices = draw(32, "pair", 0), GROUP.decode(draw(32, "a", 0)), draw(16, "choices", 0)
    points = [alice_points(pair, i, d) for i, d in enumerate(bits(choices))]
    pads = [bob_pad(pair, a, i, j, phi) for i, phi in enumerate(points) for j in (0, 1)]
    leaves, tree = map(b"".join, zip(*(bob_tree(pair, g, pads[4 * g :][:4]) for g in range(64)), strict=True))
    answer = b"".join(map(b"".join, points))
    whole = {"answer": answer, "pads": b"".join(pads), "tree": tree, "leaves": leaves}
    cancelling = GROUP.times(-1, Hp("ot/Hp", pair, bytes(2), points[0][1]))
    refused = (
        ("φ_0 has x = 0, which is not on the curve", "answer", b"\2" + bytes(32) + answer[33:], MALFORMED),
        ("φ_0 makes P the identity", "answer", cancelling + answer[33:], MALFORMED),
        ("both corrections of group 0 are changed", "tree", flip(flip(tree, 0), 128), "pprf check fails"),
        ("s̃ of the last group is changed", "tree", flip(tree, 8 * len(tree) - 1), "pprf check fails"),
    )
    return {
        "header": HEADER,
        "pair": pair,
        "a": GROUP.encode(a),
        "A": GROUP.times_g(a),
        "choices": choices,
        "delta": xor(choices, b"\xff" * 16),
        "first": {name: data[: len(data) // 64] for name, data in whole.items()},
        "sha256": {name: sha(data) for name, data in whole.items()},
        "refused": [
            {"how": how, "message": name, "patches": patches(whole[name], changed), "error": error}
            for how, name, changed, error in refused
        ],
    }
