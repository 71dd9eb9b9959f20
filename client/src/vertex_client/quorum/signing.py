"""Signatures and derived public keys of a quorum."""

from collections.abc import Coroutine, Sequence
from dataclasses import replace
from typing import Any

from vertex_client import arguments
from vertex_client.answers import Problem, Signature
from vertex_client.errors import DISAGREEMENT, TooFewSigners
from vertex_client.quorum.keys import Key
from vertex_client.quorum.members import Members, new_room, require_agreement
from vertex_client.request_keys import RequestSigner
from vertex_client.routes.signing import Document, HashAlgo, Path, Payment, ToSign
from vertex_client.vertex import AsyncVertex


class Signing(Members):
    """Calls that several signers make together."""

    async def sign(
        self,
        key: Key,
        msg: bytes,
        *,
        by: Sequence[str] | None = None,
        hash_algo: HashAlgo = "sha256",
        derivation_path: Path | None = None,
        tweak: bytes | None = None,
        extra_data: bytes | None = None,
        document: Document | None = None,
        recipient_path: Path | None = None,
        payment: Payment | None = None,
        request_keys: Sequence[RequestSigner] = (),
    ) -> Signature:
        """Sign a message. `by` names the vertices that sign, by default as many as the key needs.

        `request_keys` sign the request, for the rule `signed_by`. `ToSign` describes the other arguments."""
        signers = self._signers(key, by)
        common = _common_fields(key, len(signers), hash_algo, derivation_path, tweak, extra_data)
        common |= {"document": document, "recipient_path": recipient_path, "payment": payment}
        request = ToSign(key.public_key, msg, **common).signed(key.scheme, *request_keys)

        def call(name: str, vertex: AsyncVertex) -> Coroutine[Any, Any, Signature]:
            return vertex.sign(key.scheme, replace(request, key_id=key.at(name).key_id))

        return require_agreement((await self.call_each(signers, call, one_protocol=True)).all("sign"), "signatures")

    async def batch_sign(
        self,
        key: Key,
        messages: Sequence[bytes],
        *,
        by: Sequence[str] | None = None,
        hash_algo: HashAlgo = "sha256",
        derivation_path: Path | None = None,
        tweak: bytes | None = None,
        extra_data: bytes | None = None,
        request_keys: Sequence[RequestSigner] = (),
    ) -> tuple[Signature | Problem, ...]:
        """Sign several messages in one room. Returns a signature or an error for each."""
        messages = arguments.listed("messages", messages)
        signers = self._signers(key, by)
        common = _common_fields(key, len(signers), hash_algo, derivation_path, tweak, extra_data)
        requests = [ToSign(key.public_key, msg, **common).signed(key.scheme, *request_keys) for msg in messages]

        def call(name: str, vertex: AsyncVertex) -> Coroutine[Any, Any, tuple[Signature | Problem, ...]]:
            return vertex.batch_sign(key.scheme, [replace(request, key_id=key.at(name).key_id) for request in requests])

        signed = (await self.call_each(signers, call, one_protocol=True)).all("batch-sign")
        return tuple(_merged(each) for each in zip(*signed.values(), strict=True))

    async def derive(self, key: Key, derivation_path: Path, *, tweak: bytes | None = None) -> str:
        """Return the derived public key at a path, in hex. Raises QuorumError if the vertices' answers differ."""
        _check_tweak(key, tweak)
        return require_agreement((await self._derived(key, derivation_path, tweak)).all("derive"), "public keys")

    def _signers(self, key: Key, by: Sequence[str] | None) -> Sequence[str]:
        """Return the names of the vertices that sign: those in `by`, or by default as many as the key needs."""
        if by is not None:
            if not (named := arguments.names(by, self.vertices)):
                raise ValueError("`by` is empty: list the vertices that should sign, or pass None")
            return key.only(dict.fromkeys(named)).names
        if len(key.usable) < key.threshold:
            states = ", ".join(f"{name} is {state}" for name, state in key.states.items())
            raise TooFewSigners(
                f"{key.threshold} vertices must sign, but only {len(key.usable)} can: {states}", key.failures
            )
        return key.usable[: key.threshold]


def _check_tweak(key: Key, tweak: bytes | None) -> None:
    if tweak is not None and key.scheme != "bip340":
        raise ValueError(f"tweak is only for bip340, and this key is {key.scheme}: omit it")


def _common_fields(
    key: Key,
    signers: int,
    hash_algo: HashAlgo,
    derivation_path: Path | None,
    tweak: bytes | None,
    extra_data: bytes | None,
) -> dict[str, Any]:
    """Return the fields that all signers send, with a new room. Only ECDSA has a `hash_algo`."""
    _check_tweak(key, tweak)
    if key.scheme != "ecdsa" and hash_algo not in ("sha256", "none", None):  # the first is the default
        raise ValueError(f"hash_algo is only for ecdsa, and {key.scheme} signs the message itself: omit it")
    return {
        **new_room(signers),
        "hash_algo": hash_algo if key.scheme == "ecdsa" else None,
        "derivation_path": derivation_path,
        "tweak": tweak,
        "extra_data": extra_data,
    }


def _merged(answers: tuple[Signature | Problem, ...]) -> Signature | Problem:
    """Return the signature if all signers returned the same one, otherwise an error."""
    problems = [each for each in answers if isinstance(each, Problem)]
    if problems:
        return problems[0]
    if any(each != answers[0] for each in answers):
        return Problem(DISAGREEMENT, "the signers returned different signatures")
    return answers[0]
