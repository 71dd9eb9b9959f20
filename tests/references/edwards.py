"""The whole curve edwards25519 (RFC 8032) and the function X25519 (RFC 7748), with Python integers."""

from itertools import count

P = 2**255 - 19
L = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
Affine = tuple[int, int]
Projective = tuple[int, int, int]
IDENTITY = (0, 1)


def _add(left: Projective, right: Projective) -> Projective:
    (x1, y1, z1), (x2, y2, z2) = left, right
    z, xx, yy = z1 * z2 % P, x1 * x2 % P, y1 * y2 % P
    mixed = D * xx * yy % P
    below_x, below_y = (z * z + mixed) % P, (z * z - mixed) % P
    return z * (x1 * y2 + y1 * x2) * below_y % P, z * (yy + xx) * below_x % P, below_x * below_y % P


def _affine(point: Projective) -> Affine:
    inverse = pow(point[2], -1, P)
    return point[0] * inverse % P, point[1] * inverse % P


def add(left: Affine, right: Affine) -> Affine:
    return _affine(_add((*left, 1), (*right, 1)))


def multiply(scalar: int, point: Affine) -> Affine:
    total = (*IDENTITY, 1)
    for bit in f"{scalar:b}":
        total = _add(total, total)
        if bit == "1":
            total = _add(total, (*point, 1))
    return _affine(total)


def lift(y: int) -> Affine | None:
    """Return the point with this y and an even x, or None if the curve has none."""
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    root = pow(square, (P + 3) // 8, P)
    for x in (root, root * pow(2, (P - 1) // 4, P) % P):
        if x * x % P == square:
            return P - x if x % 2 else x, y
    return None


def encode(point: Affine) -> bytes:
    return (point[1] | point[0] % 2 << 255).to_bytes(32, "little")


def _small_points() -> list[Affine]:
    multiples = (multiply(L, point) for point in map(lift, count(2)) if point)
    of_order_8 = next(point for point in multiples if multiply(4, point) != IDENTITY)
    return [multiply(factor, of_order_8) for factor in range(8)]


G = lift(4 * pow(5, -1, P) % P)
SMALL = _small_points()  # 0·T to 7·T for a point T of order 8


def ladder(scalar: int, u: int) -> int:
    """Return the u-coordinate of a multiple of a point on Curve25519 or on its twist. The identity gives 0."""
    low, high = (1, 0), (u, 1)
    for bit in f"{scalar:b}":
        (x1, z1), (x2, z2) = low, high
        total = (x1 * x2 - z1 * z2) ** 2 % P, u * (x1 * z2 - z1 * x2) ** 2 % P
        x, z = high if bit == "1" else low
        double = (x * x - z * z) ** 2 % P, 4 * x * z * (x * x + 486662 * x * z + z * z) % P
        low, high = (total, double) if bit == "1" else (double, total)
    return low[0] * pow(low[1], P - 2, P) % P


def clamped(private: bytes) -> int:
    return int.from_bytes(private, "little") & 2**254 - 8 | 2**254


def x25519(private: bytes, public: bytes) -> bytes:
    return ladder(clamped(private), int.from_bytes(public, "little") % 2**255 % P).to_bytes(32, "little")
