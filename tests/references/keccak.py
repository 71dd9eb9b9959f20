"""The Keccak sponge (FIPS 202). Ethereum's Keccak-256 differs from SHA3-256 only in the first byte of the padding."""

from itertools import product

LANES = list(product(range(5), repeat=2))


def _rotated(lane: int, by: int) -> int:
    return (lane << by % 64 | lane >> 64 - by % 64) % 2**64


def _permuted(state: bytes) -> bytes:
    a = {(x, y): int.from_bytes(state[8 * (x + 5 * y) :][:8], "little") for x, y in LANES}
    register = 1
    for _ in range(24):
        columns = [a[x, 0] ^ a[x, 1] ^ a[x, 2] ^ a[x, 3] ^ a[x, 4] for x in range(5)]
        a = {(x, y): a[x, y] ^ columns[x - 1] ^ _rotated(columns[(x + 1) % 5], 1) for x, y in LANES}
        b, place = {(0, 0): a[0, 0]}, (1, 0)
        for step in range(1, 25):
            target = place[1], (2 * place[0] + 3 * place[1]) % 5
            b[target], place = _rotated(a[place], step * (step + 1) // 2), target
        a = {(x, y): b[x, y] ^ ~b[(x + 1) % 5, y] & b[(x + 2) % 5, y] for x, y in LANES}
        for bit in range(7):
            a[0, 0] ^= (register & 1) << 2**bit - 1
            register = register << 1 ^ (0x171 if register & 0x80 else 0)
    return b"".join(a[x, y].to_bytes(8, "little") for y, x in LANES)


def digest(message: bytes, padding: int = 0x01) -> bytes:
    """Return Keccak-256 of the message, or SHA3-256 if `padding` is 0x06."""
    rate, state = 136, bytes(200)
    padded = bytearray(message + bytes((padding,)) + bytes(-(len(message) + 1) % rate))
    padded[-1] |= 0x80
    for at in range(0, len(padded), rate):
        state = _permuted(bytes(a ^ b for a, b in zip(state, padded[at : at + rate] + bytes(64), strict=True)))
    return state[:32]
