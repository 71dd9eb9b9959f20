"""Tests that variable-time multiplications use no secrets, and that hashed points have no known logarithm."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

import keys
import mpc
import reshare
from mpc import dealing, proofs
from mpc.ed25519 import ED25519
from mpc.frost import core
from mpc.frost.keys import SigningKey
from mpc.group import SECP256K1, Draw, Group, Point
from mpc.mul import MulReceiver, MulSender
from mpc.shares import Share
from mpc.sharing import Polynomial
from tests.mpc.transcripts import SCENARIOS, failures, transcript

pytestmark = pytest.mark.check

GROUPS = Group.__subclasses__()
# For each protocol, the test must find more secret scalars than this number. Otherwise it has probably missed some.
MINIMUM = {"export": 5, "import": 6, "keygen": 12}

# Every call of `mul_public`, by module, function and scalar, with the reason why the scalar is public.
PUBLIC_SCALARS = {
    ("mpc.sharing", "evaluate", "x"): "a party's coordinate",
    ("mpc.sharing", "interpolate", "lagrange(group, x, points)"): "computed from coordinates",
    ("mpc.proofs", "verify", "challenge"): "a hash of what was sent",
    ("mpc.attempt", "expected_constant_terms", "lagrange(group, xs[dealer], dealing)"): "computed from coordinates",
    ("mpc.frost.core", "__init__", "self.binding_factors[x]"): "a hash of what was sent",
    (
        "mpc.frost.core",
        "is_valid_share",
        "self._weight(x)",
    ): "computed from coordinates and the challenge of a signature",
    (
        "mpc.frost.suites",
        "verify",
        "self.challenge(nonce_point, public_key, message)",
    ): "the challenge that a verifier computes",
}


@cache
def functions() -> list[tuple[str, ast.FunctionDef]]:
    """Return (module, function) for all functions and methods of the modules that name a way to multiply or hash."""
    found = []
    for package in (mpc, keys, reshare):
        root = Path(package.__path__[0])
        for path in root.rglob("*.py"):
            name = ".".join((package.__name__, *path.relative_to(root).with_suffix("").parts))
            source = path.read_text()
            if any(word in source for word in ("mul_public", "pubkey_tweak_mul", "hash_to_point", "_lift")):
                found += [(name, node) for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef)]
    return found


def calls(function: ast.FunctionDef, name: str) -> list[ast.Call]:
    nodes = [node for node in ast.walk(function) if isinstance(node, ast.Call)]
    return [node for node in nodes if isinstance(node.func, ast.Attribute) and node.func.attr == name]


def test_every_call_of_mul_public_is_listed_with_a_reason() -> None:
    found = {
        (module, function.name, ast.unparse(call.args[1]))
        for module, function in functions()
        for call in calls(function, "mul_public")
    }
    assert found == PUBLIC_SCALARS.keys()


def test_variable_time_multiplication_is_called_only_through_mul_public() -> None:
    """Only the method `mul_public` calls the variable-time function, and no code passes this method on as a value."""
    for module, function in functions():
        source = ast.unparse(function)
        if function.name != "mul_public":
            assert "pubkey_tweak_mul" not in source, module
        uses = sum(isinstance(node, ast.Attribute) and node.attr == "mul_public" for node in ast.walk(function))
        assert uses == len(calls(function, "mul_public")), module


def test_hashing_to_a_point_does_not_multiply() -> None:
    found = [function for _, function in functions() if function.name in ("hash_to_point", "hash_to_points", "_lift")]
    assert len(found) == 1 + len(GROUPS) + 2  # the abstract method, its implementations, and two helpers of secp256k1
    for function in found:
        for name in ("base_mul", "mul_public", "ecdh", "generator", "_generator", "random_scalar"):
            assert not any(isinstance(node, ast.Attribute) and node.attr == name for node in ast.walk(function))


class Marked(int):
    """A secret scalar. Every number computed from it is marked as secret too."""

    seen: set[int]

    def __new__(cls, value: int) -> Marked:
        made = super().__new__(cls, value)
        cls.seen.update(value % group.order for group in GROUPS)
        return made


def _marked_operator(name: str) -> Callable[..., Any]:
    plain = getattr(int, name)

    def operate(self: int, *others: int) -> Any:
        result = plain(int(self), *map(int, others))
        return result if result is NotImplemented else Marked(result)

    return operate


for _name in ("add", "radd", "sub", "rsub", "mul", "rmul", "mod", "pow", "neg"):
    setattr(Marked, f"__{_name}__", _marked_operator(f"__{_name}__"))


class SecretMultiplied(AssertionError):
    """An error for a variable-time multiplication with a secret scalar."""


def _marking(function: Callable[..., Any]) -> Callable[..., Any]:
    def marked(*args: Any, **named: Any) -> Any:
        result = function(*args, **named)
        return Marked(result) if isinstance(result, int) else result

    return marked


@contextmanager
def traced() -> Iterator[list[int]]:
    """Yield a list of the scalars in variable-time multiplications. Raise SecretMultiplied if one is secret."""
    Marked.seen, public = set(), []
    drawn = Polynomial.random.__func__  # type: ignore[attr-defined]
    finish, multiply, start = MulReceiver.finish, MulSender.multiply, MulReceiver.start.__func__  # type: ignore[attr-defined]

    def started(cls: type[MulReceiver], *args: Any) -> Any:
        receiver, message = start(cls, *args)
        object.__setattr__(receiver, "b", Marked(receiver.b))
        return receiver, message

    def dealt(cls: type[Polynomial], group: Group, t: int, draw: Draw, constant: int | None = None) -> Any:
        return drawn(cls, group, t, draw, None if constant is None else Marked(constant))

    def multiplied(sender: MulSender, a_1: int, a_2: int, draw: Draw) -> Any:
        products, message = multiply(sender, a_1, a_2, draw)
        return tuple(map(Marked, products)), message

    with ExitStack() as stack:
        for target, name, replacement in (
            (Group, "random_scalar", _marking(Group.random_scalar)),
            (core, "make_nonce", _marking(core.make_nonce)),
            (Share, "scalar", property(_marking(Share.scalar.fget))),  # type: ignore[attr-defined]
            (Polynomial, "random", classmethod(dealt)),
            (Polynomial, "at", _marking(Polynomial.at)),
            (MulReceiver, "start", classmethod(started)),
            (MulReceiver, "finish", lambda receiver, message: tuple(map(Marked, finish(receiver, message)))),
            (MulSender, "multiply", multiplied),
        ):
            stack.enter_context(patch.object(target, name, replacement))
        for group in GROUPS:
            mul_add = group.mul_add

            def computed(self: Group, *scalars: int, mul_add: Any = mul_add) -> int:
                result = mul_add(self, *scalars)
                return Marked(result) if any(isinstance(each, Marked) for each in scalars) else result

            stack.enter_context(patch.object(group, "mul_add", computed))
            plain = group.mul_public

            def watched(self: Group, point: Point, scalar: int, plain: Any = plain) -> Point:
                if isinstance(scalar, Marked) or scalar % self.order in Marked.seen:
                    raise SecretMultiplied(hex(scalar))
                public.append(int(scalar))
                return plain(self, point, scalar)

            stack.enter_context(patch.object(group, "mul_public", watched))
        yield public


@pytest.mark.parametrize("name", SCENARIOS)
def test_no_secret_reaches_a_variable_time_multiplication(name: str) -> None:
    with traced() as public:
        assert not failures(transcript(name))
    assert len(Marked.seen) > MINIMUM.get(name.partition("-")[2], 20)
    assert public


class LongLived(int):
    """A share, a coefficient, a nonce, or a number computed from one.

    It refuses Python's arithmetic, whose time depends on the value.
    """

    def _refuse(self, *_: int) -> int:
        raise AssertionError("use `Group.mul_add` for arithmetic with a long-lived secret")

    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = __pow__ = __neg__ = _refuse  # type: ignore[assignment]


@pytest.mark.parametrize("name", SCENARIOS)
def test_shares_and_coefficients_are_used_only_in_constant_time_arithmetic(name: str) -> None:
    made, scalar = Polynomial.__init__, Share.scalar.fget  # type: ignore[attr-defined]
    random_scalar, make_nonce, checked_share = Group.random_scalar, core.make_nonce, dealing._checked_share

    def with_long_lived_coefficients(self: Polynomial, group: Group, coefficients: Sequence[int]) -> None:
        made(self, group, tuple(map(LongLived, coefficients)))

    def drawn(self: Group, draw: Draw, label: str) -> int:
        return (LongLived if label == "nonce" else int)(random_scalar(self, draw, label))

    with ExitStack() as stack:
        for target, attribute, replacement in (
            (Polynomial, "__init__", with_long_lived_coefficients),
            (Share, "scalar", property(lambda self: LongLived(scalar(self)))),
            (Group, "random_scalar", drawn),
            (core, "make_nonce", lambda *args: LongLived(make_nonce(*args))),
            (dealing, "_checked_share", lambda *args: LongLived(checked_share(*args))),
        ):
            stack.enter_context(patch.object(target, attribute, replacement))
        for group in GROUPS:

            def computed(self: Group, *scalars: int, mul_add: Any = group.mul_add) -> int:
                secret = any(isinstance(each, LongLived) for each in scalars)
                return (LongLived if secret else int)(mul_add(self, *scalars))

            stack.enter_context(patch.object(group, "mul_add", computed))
        assert not failures(transcript(name))


@pytest.mark.parametrize("group", [SECP256K1, ED25519], ids=lambda group: group.name)
def test_constant_time_arithmetic_gives_correct_results(group: Group) -> None:
    edges = (0, 1, 2, group.order - 1, group.order // 2, 2**250 + 5)
    for factor, secret, term in product((-1, *edges), edges, edges):
        assert group.mul_add(factor, secret, term) == (factor * secret + term) % group.order
    assert group.sum_scalars(edges) == sum(edges) % group.order
    for wide in (0, 1, group.order, 2**256 - 1, 2**256, 2**384 - 1):
        assert group.reduce(wide.to_bytes(48, "big")) == wide % group.order


def _leaking(group: Group, secret: int, *_: Any) -> bytes:
    return group.mul_public(group.generator, secret).to_bytes()


def _base_mul(self: Group, secret: int) -> Point:
    return self.mul_public(self.generator, secret)


def _commit(self: Polynomial) -> tuple[Point, ...]:
    return tuple(SECP256K1.mul_public(SECP256K1.generator, coefficient) for coefficient in self.coefficients)


def _commit_to_nonces(self: core.Nonces, group: Group, *nonces: int) -> None:
    _leaking(group, *nonces)


# (recorded session, object, name of its function, replacement that leaks a secret)
LEAKS = {
    "a coefficient": ("ecdsa-keygen", Polynomial, "commit", _commit),
    "a nonce of a proof": (
        "ecdsa-keygen",
        proofs,
        "prove",
        lambda group, secret, *rest: _leaking(group, secret) + bytes(32),
    ),
    "every multiple of the generator": ("ecdsa-keygen", SECP256K1.__class__, "base_mul", _base_mul),
    "every multiple of Ed25519's generator": ("ed25519-keygen", ED25519.__class__, "base_mul", _base_mul),
    "a nonce of BIP340": ("bip340-sign", core.Nonces, "__init__", _commit_to_nonces),
    "a nonce of Ed25519": ("ed25519-sign", core.Nonces, "__init__", _commit_to_nonces),
    "a share of a derived key": (
        "bip340-sign",
        SigningKey,
        "share",
        lambda self, secret: _leaking(self.group, self.factor * secret + self.offset),
    ),
}


@pytest.mark.parametrize(("scenario", "target", "name", "leak"), LEAKS.values(), ids=LEAKS)
def test_leak_is_detected(scenario: str, target: Any, name: str, leak: Callable[..., Any]) -> None:
    with traced(), patch.object(target, name, leak), pytest.raises(SecretMultiplied):
        transcript(scenario)


@pytest.mark.parametrize("name", SCENARIOS)
def test_hashed_points_are_no_known_multiples_of_the_generator(name: str) -> None:
    """If a hashed point was computed as a multiple of the generator, its logarithm would be known."""
    hashed: set[bytes] = set()
    multiples: set[bytes] = set()
    inside: list[bool] = []

    def hashing(plain: Callable[..., Any]) -> Callable[..., Any]:
        def hashed_to(*args: Any) -> Any:
            inside.append(True)
            made = plain(*args)
            inside.pop()
            hashed.update(point.to_bytes() for point in (made if isinstance(made, list) else [made]))
            return made

        return hashed_to

    def multiplying(plain: Callable[..., Point]) -> Callable[..., Point]:
        def multiplied(*args: Any) -> Point:
            assert not inside
            point = plain(*args)
            if not point.is_identity:
                multiples.add(point.to_bytes())
            return point

        return multiplied

    watched = {"hash_to_point": hashing, "hash_to_points": hashing, "base_mul": multiplying}
    with ExitStack() as stack:
        for group in GROUPS:
            for method in watched.keys() & vars(group).keys():
                stack.enter_context(patch.object(group, method, watched[method](getattr(group, method))))
        transcript(name)
    assert not hashed & multiples
    assert multiples
    if name == "ecdsa-keygen":  # 128 transfers in both directions, with 3 hashes each
        assert len(hashed) == 2 * 3 * 128
