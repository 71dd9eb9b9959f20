"""Reference implementation of one two-party multiplication: RVOLE (DKLs23, protocol 5.2) over SoftSpokenOT with k = 2.

It is slow and not constant-time, so use it only in tests. cryptography.md (sections 4 to 6) explains the symbols.

A column is stored as an integer, whose bit j belongs to row j.
"""

import hashlib
from typing import NamedTuple

Q = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
XI = 456  # ξ, the number of rows
CHECKS, GROUPS = 128, 64
WIDTH = (XI + CHECKS) // 8  # bytes of a column
EXTENSION_BYTES = 4720
MULTIPLICATION_BYTES = 43840
EXTENSION_FAILS, MU_FAILS, MALFORMED = "extension check fails", "mu check fails", "malformed"


class CheckError(Exception):
    """An error in the other party's message. Its text is `EXTENSION_FAILS`, `MU_FAILS` or `MALFORMED`."""


def encode(tag: str, parts: tuple[bytes, ...]) -> bytes:
    """Join the tag and the parts, and write the length of each one before it."""
    return b"".join(len(part).to_bytes(4, "big") + part for part in (b"vertex-mpc/1/" + tag.encode(), *parts))


def TH(tag: str, *parts: bytes) -> bytes:
    """Return the SHA-256 hash of the tag and the parts."""
    return hashlib.sha256(encode(tag, parts)).digest()


def XOF(size: int, tag: str, *parts: bytes) -> bytes:
    """Return the first `size` bytes of SHAKE-128 of the tag and the parts."""
    return hashlib.shake_128(encode(tag, parts)).digest(size)


def scalars(data: bytes) -> list[int]:
    """Split bytes into big-endian integers of 32 bytes each. The integers are not reduced modulo q."""
    return [int.from_bytes(data[i : i + 32], "big") for i in range(0, len(data), 32)]


def pack(values: list[int]) -> bytes:
    """Encode each scalar as 32 big-endian bytes, and join them."""
    return b"".join(value.to_bytes(32, "big") for value in values)


def bits(data: bytes) -> list[int]:
    """Return the bits of the bytes, the lowest bit of each byte first."""
    return [byte >> i & 1 for byte in data for i in range(8)]


def gadget() -> list[int]:
    """Return the public weights with which the rows are added up."""
    return [value % Q for value in scalars(XOF(XI * 32, "gadget", XI.to_bytes(2, "big")))]


# Punctured trees: Bob knows the 4 secrets (leaves) of each group, and Alice knows 3 of them


def split_leaves(data: bytes) -> list[list[bytes]]:
    """Split 4,096 bytes into 64 groups of 4 secrets, the leaves of Bob's trees."""
    return [[data[64 * g + 16 * y :][:16] for y in range(4)] for g in range(GROUPS)]


def hidden_leaf(delta: bytes, g: int) -> int:
    """Return the index of the secret (leaf) that Alice does not know in group `g`."""
    return 2 * bits(delta)[2 * g] + bits(delta)[2 * g + 1]


def puncture(leaves: list[list[bytes]], delta: bytes) -> list[dict[int, bytes]]:
    """Return the three secrets (leaves) that Alice knows in each group, by index."""
    return [{y: leaf for y, leaf in enumerate(group) if y != hidden_leaf(delta, g)} for g, group in enumerate(leaves)]


# OT extension


def expand_leaf(psid: bytes, g: int, y: int, leaf: bytes) -> int:
    """Expand a leaf, a secret of 16 bytes, to a pseudorandom column."""
    return int.from_bytes(XOF(WIDTH, "row", psid, bytes([g]), bytes([y]), leaf), "little")


def check_matrix(psid: bytes, u: bytes) -> list[int]:
    """Return the check matrix, a hash of the first part of Bob's message (`u`). It has 128 rows of ξ bits."""
    data = XOF(CHECKS * XI // 8, "check", psid, u)
    return [int.from_bytes(data[XI // 8 * i :][: XI // 8], "little") for i in range(CHECKS)]


def fold(matrix: list[int], column: int) -> int:
    """Return the 128 check bits of a column, which are computed with the check matrix."""
    return column >> XI ^ sum(((row & column).bit_count() & 1) << i for i, row in enumerate(matrix))


def transpose(columns: list[int], height: int) -> list[bytes]:
    """Return the first `height` rows of the matrix that has these 128 columns. Each row has 16 bytes."""
    return [
        sum((column >> j & 1) << c for c, column in enumerate(columns)).to_bytes(16, "little") for j in range(height)
    ]


def check_digest(psid: bytes, folded: list[int]) -> bytes:
    """Return the hash of the check bits of all 128 columns. `folded`: the result of `fold` for each column."""
    return TH("tt", psid, b"".join(transpose(folded, CHECKS)))


def bob_columns(leaves: list[list[bytes]], psid: bytes, choices: bytes) -> tuple[bytes, list[int]]:
    """Return the first part of Bob's message, and his 128 columns."""
    u, columns = b"", []
    for g, group in enumerate(leaves):
        r = [expand_leaf(psid, g, y, leaf) for y, leaf in enumerate(group)]
        u += (r[0] ^ r[1] ^ r[2] ^ r[3] ^ int.from_bytes(choices, "little")).to_bytes(WIDTH, "little")
        columns += [r[2] ^ r[3], r[1] ^ r[3]]
    return u, columns


def bob_extend(leaves: list[list[bytes]], psid: bytes, choices: bytes) -> tuple[bytes, list[bytes]]:
    """Return Bob's message and his rows. `choices`: his ξ choice bits, then 128 random bits for the check."""
    u, columns = bob_columns(leaves, psid, choices)
    matrix = check_matrix(psid, u)
    x_tilde = fold(matrix, int.from_bytes(choices, "little")).to_bytes(16, "little")
    return u + x_tilde + check_digest(psid, [fold(matrix, v) for v in columns]), transpose(columns, XI)


def alice_extend(known: list[dict[int, bytes]], delta: bytes, psid: bytes, message: bytes) -> list[bytes]:
    """Check Bob's message and return Alice's rows. Raise CheckError if the check fails."""
    if len(message) != EXTENSION_BYTES:
        raise CheckError(MALFORMED)
    u, x_tilde, digest = message[:-48], int.from_bytes(message[-48:-32], "little"), message[-32:]
    columns = []
    for g, group in enumerate(known):
        u_g = int.from_bytes(u[WIDTH * g :][:WIDTH], "little")
        for b in (0, 1):
            column = bits(delta)[2 * g + b] * u_g
            for y, leaf in group.items():
                column ^= ((y ^ hidden_leaf(delta, g)) >> (1 - b) & 1) * expand_leaf(psid, g, y, leaf)
            columns.append(column)
    matrix = check_matrix(psid, u)
    folded = [fold(matrix, w) ^ bit * x_tilde for w, bit in zip(columns, bits(delta), strict=True)]
    if check_digest(psid, folded) != digest:
        raise CheckError(EXTENSION_FAILS)
    return transpose(columns, XI)


# Multiplication


def hash_rows(psid: bytes, rows: list[bytes]) -> list[list[int]]:
    """Hash each row to three scalars."""
    return [
        [value % Q for value in scalars(XOF(96, "rowhash", psid, j.to_bytes(2, "big"), row))]
        for j, row in enumerate(rows)
    ]


def thetas(psid: bytes, masked: bytes, first: bytes) -> list[int]:
    """Return the two challenges, which hash the masked inputs and Bob's message `first`."""
    hashed = [hashlib.sha256(each).digest() for each in (masked, first)]
    return [value % Q for value in scalars(XOF(64, "theta", psid, *hashed))]


def combine(theta: list[int], row: list[int]) -> int:
    """Return row_3 + θ_1·row_1 + θ_2·row_2 modulo q, for a row of three scalars."""
    return (row[2] + theta[0] * row[0] + theta[1] * row[1]) % Q


def mask_inputs(delta: bytes, psid: bytes, rows: list[bytes], inputs: list[int]) -> tuple[list[list[int]], bytes]:
    """Return the hashes of Alice's rows, and her masked inputs. `inputs`: her two inputs and a random third one."""
    alpha_0 = hash_rows(psid, rows)
    alpha_1 = hash_rows(psid, [bytes(x ^ y for x, y in zip(row, delta, strict=True)) for row in rows])
    return alpha_0, pack([(alpha_0[j][k] - alpha_1[j][k] + inputs[k]) % Q for j in range(len(rows)) for k in range(3)])


def prove_inputs(psid: bytes, alpha_0: list[list[int]], theta: list[int], inputs: list[int]) -> bytes:
    """Return Alice's proof that she has used the same inputs in all rows."""
    return pack([combine(theta, inputs)]) + TH("mu", psid, pack([combine(theta, row) for row in alpha_0]))


def alice_multiply(
    delta: bytes, psid: bytes, rows: list[bytes], inputs: list[int], first: bytes
) -> tuple[bytes, list[int]]:
    """Return Alice's answer to Bob's message `first`, and her shares of the two products."""
    alpha_0, masked = mask_inputs(delta, psid, rows, inputs)
    shares = [-sum(g * row[k] for g, row in zip(gadget(), alpha_0, strict=True)) % Q for k in range(2)]
    return masked + prove_inputs(psid, alpha_0, thetas(psid, masked, first), inputs), shares


class BobShares(NamedTuple):
    """Bob's random factor `b`, and `d`, his shares of the two products."""

    b: int
    d: list[int]


def bob_multiply(psid: bytes, choices: bytes, rows: list[bytes], first: bytes, message: bytes) -> BobShares:
    """Check Alice's answer to `first` and return Bob's shares. Raise CheckError if a check fails."""
    if len(message) != MULTIPLICATION_BYTES or max(scalars(message[:-32])) >= Q:
        raise CheckError(MALFORMED)
    masked, eta, mu = scalars(message[:-64]), scalars(message[-64:-32])[0], message[-32:]
    theta, beta = thetas(psid, message[:-64], first), bits(choices)[:XI]
    d_rows = [
        [(gamma[k] + beta[j] * masked[3 * j + k]) % Q for k in range(3)]
        for j, gamma in enumerate(hash_rows(psid, rows))
    ]
    if TH("mu", psid, pack([(combine(theta, row) - beta[j] * eta) % Q for j, row in enumerate(d_rows)])) != mu:
        raise CheckError(MU_FAILS)
    g = gadget()
    return BobShares(
        sum(g[j] * beta[j] for j in range(XI)) % Q,
        [sum(g[j] * d_rows[j][k] for j in range(XI)) % Q for k in range(2)],
    )
