"""Routes for signatures, batches of them, and derived public keys. Messages are bytes; the client sends them as hex."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypeVar

from vertex_client import arguments
from vertex_client.answers import (
    EcdsaPublicKey,
    EcdsaSignature,
    Problem,
    Scheme,
    SchnorrPublicKey,
    SchnorrSignature,
)
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import decode, read
from vertex_client.errors import BadAnswer

S = TypeVar("S")
HashAlgo = Literal["sha256", "keccak256", "sha256d", "none"]
HASH_ALGOS: tuple[HashAlgo, ...] = ("sha256", "keccak256", "sha256d", "none")
Path = Sequence[int] | str  # a non-hardened derivation path: [0, 1] or "m/0/1"


@dataclass(frozen=True)
class ToSign:
    """A message to sign, and the share that signs it.

    `room_size` is the number of signers. `hash_algo` is for ECDSA only. `tweak` is for BIP340 only: the root of a
    taproot script tree, or b"" without one."""

    key_id: str
    msg: bytes
    room_uuid: str
    hash_algo: HashAlgo | None = None
    derivation_path: Path | None = None
    tweak: bytes | None = None
    extra_data: bytes | None = None
    relay_address: str | None = None
    room_size: int | None = None

    def body(self) -> dict[str, Any]:
        """Return the request's body."""
        return without_none(
            key_id=self.key_id,
            msg=arguments.to_hex("msg", self.msg),
            room_uuid=self.room_uuid,
            room_size=self.room_size,
            hash_algo=self.hash_algo,
            derivation_path=None if self.derivation_path is None else _steps(self.derivation_path),
            tweak=None if self.tweak is None else arguments.to_hex("tweak", self.tweak),
            extra_data=None if self.extra_data is None else arguments.to_hex("extra_data", self.extra_data),
            relay_address=self.relay_address,
        )


def _steps(derivation_path: Path) -> str | list[int]:
    """Return a path for a request. Text stays text, because the vertex reads it and explains what is wrong with it."""
    if isinstance(derivation_path, str):
        return derivation_path.strip()
    return arguments.listed("derivation_path", derivation_path)


def signature_of(scheme: Scheme) -> type[EcdsaSignature] | type[SchnorrSignature]:
    """Return the type of a scheme's signatures."""
    return EcdsaSignature if scheme == "ecdsa" else SchnorrSignature


def _batch(kind: type[S]) -> Callable[[Any], tuple[S | Problem, ...]]:
    def items(data: Any) -> tuple[S | Problem, ...]:
        if not isinstance(data, list):
            raise BadAnswer("the answer to a batch is not a list")
        return tuple(map(item, data))

    def item(data: Any) -> S | Problem:
        match data:
            case {"Signature": signature}:
                signed: S = decode(kind, signature, "Signature")
                return signed
            case {"Error": error}:
                refused: Problem = decode(Problem, error, "Error")
                return refused
        raise BadAnswer("an item of a batch is neither a Signature nor an Error")

    return items


def _requests(requests: Sequence[ToSign]) -> Mapping[str, Any]:
    return {"sign_requests": [request.body() for request in requests]}


class SigningRoutes:
    """Signatures and derived public keys. To sign, all signers must call at the same time and name the same room."""

    @Route
    def sign(self, scheme: Scheme, request: ToSign) -> Call[EcdsaSignature | SchnorrSignature]:
        """Sign together with the other signers. Each of them must make this call."""
        return Call("POST", path(scheme, "sign"), read(signature_of(scheme)), request.body(), creates=True)

    @Route
    def sign_ecdsa(self, request: ToSign) -> Call[EcdsaSignature]:
        """Sign with an ECDSA key, like `sign`, but with a more precise return type."""
        return Call("POST", "/ecdsa/sign", read(EcdsaSignature), request.body(), creates=True)

    @Route
    def sign_ed25519(self, request: ToSign) -> Call[SchnorrSignature]:
        """Sign with an Ed25519 key, like `sign`, but with a more precise return type."""
        return Call("POST", "/ed25519/sign", read(SchnorrSignature), request.body(), creates=True)

    @Route
    def sign_bip340(self, request: ToSign) -> Call[SchnorrSignature]:
        """Sign with a BIP340 key, like `sign`, but with a more precise return type."""
        return Call("POST", "/bip340/sign", read(SchnorrSignature), request.body(), creates=True)

    @Route
    def batch_sign(
        self, scheme: Scheme, requests: Sequence[ToSign]
    ) -> Call[tuple[EcdsaSignature | SchnorrSignature | Problem, ...]]:
        """Sign several messages, in one room or several. Returns a signature or an error for each, in order."""
        kind: Any = signature_of(scheme)
        return Call("POST", path(scheme, "batch-sign"), _batch(kind), _requests(requests), creates=True)

    @Route
    def derive_ecdsa(self, key_id: str, derivation_path: Path) -> Call[EcdsaPublicKey]:
        """Derive the public key at a non-hardened BIP32 path."""
        body = {"key_id": key_id, "derivation_path": _steps(derivation_path)}
        return Call("POST", "/ecdsa/derive-pubkey", read(EcdsaPublicKey), body, idempotent=True)

    @Route
    def derive_ed25519(self, key_id: str, derivation_path: Path) -> Call[SchnorrPublicKey]:
        """Derive the public key at a non-hardened path by Vertex's own method. Ed25519 has no standard one."""
        body = {"key_id": key_id, "derivation_path": _steps(derivation_path)}
        return Call("POST", "/ed25519/derive-pubkey", read(SchnorrPublicKey), body, idempotent=True)

    @Route
    def derive_bip340(self, key_id: str, derivation_path: Path, tweak: bytes | None = None) -> Call[SchnorrPublicKey]:
        """Derive the x-only public key at a path, or its taproot output key if there is a `tweak` (b"" or 32 bytes)."""
        body = without_none(
            key_id=key_id,
            derivation_path=_steps(derivation_path),
            tweak=None if tweak is None else arguments.to_hex("tweak", tweak),
        )
        return Call("POST", "/bip340/derive-tweak-pubkey", read(SchnorrPublicKey), body, idempotent=True)
