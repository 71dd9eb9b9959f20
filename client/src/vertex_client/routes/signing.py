"""Routes for signatures, batches of them, and derived public keys. Messages are bytes; the client sends them as hex."""

from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Literal, Self, TypeVar
from uuid import UUID

from vertex_input.errors import InputError

from vertex_client import arguments
from vertex_client.answers import (
    SCHEMES,
    EcdsaPublicKey,
    EcdsaSignature,
    Problem,
    Scheme,
    SchnorrPublicKey,
    SchnorrSignature,
    SignedPsbt,
)
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import decode, read
from vertex_client.errors import BadAnswer
from vertex_client.request_keys import VALID_FOR, RequestSigner, sign_request

S = TypeVar("S")
HashAlgo = Literal["sha256", "keccak256", "sha256d", "none"]
HASH_ALGOS: tuple[HashAlgo, ...] = ("sha256", "keccak256", "sha256d", "none")
Path = Sequence[int] | str  # a non-hardened derivation path: [0, 1] or "m/0/1"
Document = Mapping[str, Any] | str
Payment = Mapping[str, UUID | int | str]  # {"id": …, "max_fee": …}
# The `room_uuid` of a request that leaves it out. It is not None, because a program can pass None by mistake.
NO_ROOM = "(no room)"


@dataclass(frozen=True)
class ToSign:
    """A message to sign, and the key that signs it. `key_id` is the id of a share, or the public key.

    Leave out `room_uuid` to sign through one vertex, which asks its peers: those in `signers`, or any. With a room,
    every signer must be called.

    `room_size` is the number of signers. `hash_algo` is for ECDSA only. `tweak` is for BIP340 only: the root of a
    taproot script tree, or b"" without one.

    Three fields describe an Ethereum message, and need "keccak256". `document` is the typed data (EIP-712) that hashes
    to `msg`, as a dictionary or JSON text. `recipient_path` is the recipient's path below this key. `payment` has `id`
    (a UUID) and `max_fee` (wei): an approval then passes one nonce, with any fee up to that.

    An Ed25519 request with a Solana transaction takes `recipient_path` too.

    `request_signatures` are for a key with the rule `signed_by`. `signed` makes them."""

    key_id: str
    msg: bytes
    room_uuid: str = NO_ROOM
    hash_algo: HashAlgo | None = None
    derivation_path: Path | None = None
    tweak: bytes | None = None
    extra_data: bytes | None = None
    relay_address: str | None = None
    room_size: int | None = None
    signers: Sequence[str] | None = field(default=None, kw_only=True)
    document: Document | None = field(default=None, kw_only=True)
    recipient_path: Path | None = field(default=None, kw_only=True)
    payment: Payment | None = field(default=None, kw_only=True)
    request_signatures: Sequence[str] = field(default=(), kw_only=True, repr=False)

    def signed(self, scheme: Scheme, *keys: RequestSigner, valid_for: float = VALID_FOR) -> Self:
        """Return this request with the signatures of these callers added. `key_id` must be the public key.

        `valid_for` is in seconds, and must cover any wait for operators."""
        if scheme not in SCHEMES:
            raise InputError("pass the key's scheme before the callers' keys, as in signed(\"ecdsa\", alice)")
        if not keys:
            return self
        added = sign_request(scheme, self.body(), keys, valid_for=valid_for)
        return replace(self, request_signatures=(*(_signatures(self.request_signatures) or ()), *added))

    def body(self) -> dict[str, Any]:
        """Return the request's body. Raises ValueError if it is unclear whether the request has a room."""
        recipient = self.recipient_path
        return without_none(
            key_id=self.key_id,
            msg=arguments.to_hex("msg", self.msg),
            room_uuid=self._room(),
            room_size=self.room_size,
            hash_algo=self.hash_algo,
            derivation_path=None if self.derivation_path is None else arguments.steps(self.derivation_path),
            tweak=None if self.tweak is None else arguments.to_hex("tweak", self.tweak),
            extra_data=None if self.extra_data is None else arguments.to_hex("extra_data", self.extra_data),
            relay_address=self.relay_address,
            signers=_signers(self.signers),
            document=dict(self.document) if isinstance(self.document, Mapping) else self.document,
            recipient_path=None if recipient is None else arguments.steps(recipient, "recipient_path"),
            payment=None if self.payment is None else {name: str(value) for name, value in self.payment.items()},
            request_signatures=_signatures(self.request_signatures),
        )

    def _room(self) -> str | None:
        if self.room_uuid == NO_ROOM:
            if self.room_size is not None:
                raise InputError("room_size needs a room_uuid: add one, or omit both to sign through one vertex")
            return None
        if self.room_uuid is None or not str(self.room_uuid).strip():
            raise InputError("room_uuid is None or empty: pass a room's UUID, or omit it to sign through one vertex")
        if self.signers is not None:
            raise InputError("signers is only for a request without a room: omit signers or room_uuid")
        return self.room_uuid


def _signatures(given: Sequence[str]) -> list[str] | None:
    return arguments.listed("request_signatures", given) or None


def _signers(names: Sequence[str] | None) -> list[str] | None:
    if names is None:
        return None
    if not (listed := arguments.listed("signers", names)):
        raise InputError("signers is empty: list the peers that should sign, or pass None for any")
    return listed


def signature_of(scheme: Scheme) -> type[EcdsaSignature] | type[SchnorrSignature]:
    """Return the type of a scheme's signatures."""
    return EcdsaSignature if scheme == "ecdsa" else SchnorrSignature


def _batch(kind: type[S]) -> Callable[[Any], tuple[S | Problem, ...]]:
    def items(data: Any) -> tuple[S | Problem, ...]:
        if not isinstance(data, list):
            raise BadAnswer("the batch response is not a list")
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


def _call(route: str, read_answer: Callable[[Any], S], body: dict[str, Any], idempotency_key: str | None) -> Call[S]:
    key = arguments.idempotency_key("idempotency_key", idempotency_key)
    return Call("POST", route, read_answer, body, creates=True, idempotency_key=key)


class SigningRoutes:
    """Signatures and derived public keys. A repeated call with the same `idempotency_key` gets the first one's outcome.

    By default each call has a random one, with which the client repeats it after a broken connection."""

    @Route
    def sign(
        self, scheme: Scheme, request: ToSign, *, idempotency_key: str | None = None
    ) -> Call[EcdsaSignature | SchnorrSignature]:
        """Sign through this vertex, which asks its peers. If the request has a room, each signer must be called."""
        return _call(path(scheme, "sign"), read(signature_of(scheme)), request.body(), idempotency_key)

    @Route
    def sign_ecdsa(self, request: ToSign, *, idempotency_key: str | None = None) -> Call[EcdsaSignature]:
        """Sign with an ECDSA key, like `sign`, but with a more precise return type."""
        return _call("/ecdsa/sign", read(EcdsaSignature), request.body(), idempotency_key)

    @Route
    def sign_ed25519(self, request: ToSign, *, idempotency_key: str | None = None) -> Call[SchnorrSignature]:
        """Sign with an Ed25519 key, like `sign`, but with a more precise return type."""
        return _call("/ed25519/sign", read(SchnorrSignature), request.body(), idempotency_key)

    @Route
    def sign_bip340(self, request: ToSign, *, idempotency_key: str | None = None) -> Call[SchnorrSignature]:
        """Sign with a BIP340 key, like `sign`, but with a more precise return type."""
        return _call("/bip340/sign", read(SchnorrSignature), request.body(), idempotency_key)

    @Route
    def batch_sign(
        self,
        scheme: Scheme,
        requests: Sequence[ToSign],
        *,
        signers: Sequence[str] | None = None,
        idempotency_key: str | None = None,
    ) -> Call[tuple[EcdsaSignature | SchnorrSignature | Problem, ...]]:
        """Sign several messages, with rooms or without. Returns a signature or an error for each, in order.

        `signers` names the peers that sign all requests, which then must have no room."""
        kind: Any = signature_of(scheme)
        bodies = [request.body() for request in requests]
        if signers is not None and any("room_uuid" in each for each in bodies):
            raise InputError("signers is only for requests without a room: omit signers or room_uuid")
        body = without_none(sign_requests=bodies, signers=_signers(signers))
        return _call(path(scheme, "batch-sign"), _batch(kind), body, idempotency_key)

    @Route
    def sign_psbt(
        self,
        key_id: str,
        psbt: bytes | str,
        *,
        signers: Sequence[str] | None = None,
        extra_data: bytes | None = None,
        request_signatures: Sequence[str] = (),
        idempotency_key: str | None = None,
    ) -> Call[SignedPsbt]:
        """Sign all inputs of a Bitcoin payment through this vertex. `psbt` is binary, or text in base64.

        An ECDSA key spends P2WPKH outputs, and a BIP340 key P2TR outputs. `signers` names the peers that sign.
        `sign_request` makes `request_signatures`."""
        body = without_none(
            key_id=key_id,
            psbt=psbt if isinstance(psbt, str) else b64encode(bytes.fromhex(arguments.to_hex("psbt", psbt))).decode(),
            signers=_signers(signers),
            extra_data=None if extra_data is None else arguments.to_hex("extra_data", extra_data),
            request_signatures=_signatures(request_signatures),
        )
        return _call("/wallets/bitcoin/psbt", read(SignedPsbt), body, idempotency_key)

    @Route
    def derive_ecdsa(self, key_id: str, derivation_path: Path) -> Call[EcdsaPublicKey]:
        """Derive the public key at a non-hardened BIP32 path."""
        body = {"key_id": key_id, "derivation_path": arguments.steps(derivation_path)}
        return Call("POST", "/ecdsa/derive-pubkey", read(EcdsaPublicKey), body, idempotent=True, read_only=True)

    @Route
    def derive_ed25519(self, key_id: str, derivation_path: Path) -> Call[SchnorrPublicKey]:
        """Derive the public key at a non-hardened path by Vertex's own method. Ed25519 has no standard one."""
        body = {"key_id": key_id, "derivation_path": arguments.steps(derivation_path)}
        return Call("POST", "/ed25519/derive-pubkey", read(SchnorrPublicKey), body, idempotent=True, read_only=True)

    @Route
    def derive_bip340(self, key_id: str, derivation_path: Path, tweak: bytes | None = None) -> Call[SchnorrPublicKey]:
        """Derive the x-only public key at a path, or its taproot output key if there is a `tweak` (b"" or 32 bytes)."""
        body = without_none(
            key_id=key_id,
            derivation_path=arguments.steps(derivation_path),
            tweak=None if tweak is None else arguments.to_hex("tweak", tweak),
        )
        return Call(
            "POST", "/bip340/derive-tweak-pubkey", read(SchnorrPublicKey), body, idempotent=True, read_only=True
        )
