"""The rule `signed_by`: listed keys must have signed each request for a signature, each with a JWS (RFC 7515).

Unneeded signatures are ignored, so companies can list different keys. Signatures must still be valid when the signature
share is sent. Because one operator can add a rule, a caller is shown by name alone only if all the key's `signed_by`
rules agree on that name.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import lru_cache
from heapq import nlargest
from typing import Any
from uuid import UUID

import jwt
import msgspec
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key
from django.db.models import Q
from nacl.bindings import crypto_core_ed25519_is_valid_point
from nacl.exceptions import CryptoError
from nacl.signing import VerifyKey
from rest_framework import serializers
from vertex_input.signed_requests import MAX_LIFE, MAX_SIGNATURES, bound_claims

from keys.models import KeyShare, Policy, Rule
from keys.policies.request import GuardedCall
from keys.policies.rule_kind import BuiltIn, RuleParameters, SharedReason
from keys.selectors import public_key_hex
from keys.validation.fields import NameField, StrictCharField, StrictIntegerField, StrictListField
from keys.validation.unknown_fields import RequestSerializer
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

MAX_KEYS = 20
MAX_SKEW = 300  # seconds by which a caller's clock may be ahead
# The causes of refusals. If a request has several, the first one here is reported.
# A peer chooses the cause that it reports, so no sentence may say which Idempotency-Key to use.
CAUSES = {
    "expired": "a request signature has expired: sign the request again",
    "early": "a request signature is not valid yet: check the signer's clock, and that timestamps are in seconds",
    "long_lived": "a request signature is valid for more than seven days: choose an earlier exp",
    "other_request": "a request signature was made for a different request: sign exactly this one",
    "bad_claims": "a request signature has missing, unknown or invalid claims: correct them",
    "malformed": "a request signature is not a compact JWS using EdDSA or ES256",
    "not_raw": "an ES256 request signature must be 64 bytes (r followed by s): convert it if your KMS returns DER",
    "wrong_length": "an EdDSA request signature must be 64 bytes: use a detached signature, without the message",
    "foreign": "too few of the listed keys have signed, and a request signature is damaged or from an unlisted key",
    "too_few": "too few of the listed keys have signed the request: add their signatures",
    "unsigned": (
        "the request is not signed: send request_signatures with POST /{scheme}/sign or /wallets/bitcoin/psbt, "
        "because JSON-RPC and Transit can't carry them"
    ),
}
_EDDSA = ("EdDSA", "Ed25519")  # the second name is that of RFC 9864
_JWS = jwt.PyJWS()


class _Bound(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The claims that decide what is signed. Unknown ones are refused, or a misspelt path would mean the key itself."""

    purpose: str
    scheme: str
    public_key: str
    derivation_path: list[int] = []
    tweak: str | None = None
    hash_algo: str | None = None
    msg_sha256: str | None = None
    psbt_sha256: str | None = None


class _Claims(_Bound, frozen=True, kw_only=True):
    """All claims of a request signature. The last three have no effect."""

    iat: float
    exp: float
    nbf: float = 0
    iss: str = ""
    sub: str = ""
    jti: str = ""


class _NotCounted(Exception):
    def __init__(self, cause: str, detail: str = "") -> None:
        super().__init__(cause)
        self.cause, self.detail = cause, detail


class ListedKey(RequestSerializer):
    closed = True

    name = NameField(max_length=64)
    public_key = StrictCharField(max_length=4_000)

    def validate_public_key(self, pem: str) -> str:
        """Return the key's one canonical PEM, so that no key can be listed in two forms."""
        if "PRIVATE KEY" in pem:
            raise serializers.ValidationError("This is a private key. Make a new one, and give only its public key.")
        if pem.count("-----BEGIN") > 1:
            raise serializers.ValidationError("This has several keys. List each under a name of its own.")
        return _key_of(pem).public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


class SignedBy(BuiltIn):
    """A rule that allows a signature only if `required` of the listed `keys` have signed its request."""

    name = "signed_by"

    class Parameters(RuleParameters):
        keys = StrictListField(child=ListedKey(), min_length=1, max_length=MAX_KEYS)
        required = StrictIntegerField(min_value=1, max_value=MAX_SIGNATURES)  # type: ignore[assignment]

        def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
            keys = attrs["keys"]
            if len({key["public_key"] for key in keys}) < len(keys):
                raise serializers.ValidationError({"keys": "A key is listed twice, but would count only once."})
            if len({key["name"].casefold() for key in keys}) < len(keys):
                raise serializers.ValidationError({"keys": "Two keys have the same name. Rename one."})
            if attrs["required"] > len(keys):
                raise serializers.ValidationError({"required": f"It exceeds the number of keys, which is {len(keys)}."})
            return attrs

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        if call.action != "sign":
            return None
        if not call.request_signatures:
            return SharedReason(sentence_of("unsigned", call.share.scheme), "unsigned")
        valid, faults = _judge(call, parameters, now)
        if len(valid) >= parameters["required"]:
            return None
        cause = next((cause for cause in CAUSES if cause in faults), "too_few")
        details = filter(None, [faults.get(cause), f"{len(valid)} valid, {parameters['required']} required"])
        return SharedReason(f"{CAUSES[cause]} ({'; '.join(details)})", cause)

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        return True


def sentence_of(cause: str, scheme: str) -> str:
    """Return the sentence for a cause. It is empty for an unknown one, which a peer may send."""
    return CAUSES.get(cause, "").format(scheme=scheme)


def mark_unsigned(error: ApiError, causes: Collection[str]) -> None:
    """Set an error's code if any cause that its message explains is one of this rule's."""
    if any(cause in CAUSES for cause in causes):
        error.code = ErrorCode.REQUEST_SIGNATURES_REQUIRED


def with_signers(call: GuardedCall, rules: Sequence[Rule], now: datetime) -> GuardedCall:
    """Return the call with the names of the keys that have signed it. It stays open only while enough of them count.

    `rules` are all its rules of this kind.
    """
    signers, not_after = set[str](), call.not_after
    for rule in rules:
        expiries, _ = _judge(call, rule.parameters, now)
        signers.update(expiries)
        if not_after is not None:
            not_after = min([not_after, *nlargest(rule.parameters["required"], expiries.values())])
    return replace(call, signed_by=sorted(_signer_name(pem, rules) for pem in signers), not_after=not_after)


def _signer_name(pem: str, rules: Sequence[Rule]) -> str:
    """Return a key's name if all rules agree on it, and otherwise its place in each rule that lists it.

    One person can add a rule of any age to a policy, so no single rule may decide who has signed.
    """
    names, places = [], []
    taken = {key["name"].casefold() for rule in rules for key in rule.parameters["keys"] if key["public_key"] != pem}
    for rule in rules:
        for number, key in enumerate(rule.parameters["keys"], 1):
            if key["public_key"] == pem:
                names.append(name := str(key["name"]))
                remark = "" if name.casefold() in taken else f" (named {name} there)"
                places.append(f"key {number} of the rule {rule.name}{remark}")
    return names[0] if names.count(names[0]) == len(rules) else ", also ".join(sorted(places))


def shares_with_rule(share_ids: Collection[UUID]) -> set[UUID]:
    """Return those shares whose policy, or whose user's default policy, has a rule of this kind."""
    policies = Policy.objects.filter(rules__kind=SignedBy.name)
    under = Q(policy__in=policies) | Q(user__default_policy__in=policies)
    return set(KeyShare.objects.filter(under, id__in=share_ids).values_list("id", flat=True))


def _judge(call: GuardedCall, parameters: dict[str, Any], now: datetime) -> tuple[dict[str, int], dict[str, str]]:
    """Return until when each key counts, by its PEM, and the details of the other signatures by cause."""
    share, listed = call.share, tuple(key["public_key"] for key in parameters["keys"])
    bound = _Bound(**bound_claims(share.scheme, public_key_hex(share.scheme, share.public_key) or "", call.request))
    expiries: dict[str, int] = {}
    faults = {}
    for signature in call.request_signatures:
        try:
            pem, payload = _verified(signature, listed)
            if pem is None:
                raise _NotCounted("foreign")
            expiries[pem] = max(_expiry_of(payload, bound, now.timestamp()), expiries.get(pem, 0))
        except _NotCounted as fault:
            faults[fault.cause] = fault.detail
    return expiries, faults


@lru_cache(maxsize=1024)
def _verified(signature: str, pems: tuple[str, ...]) -> tuple[str | None, bytes]:
    """Return the key that has made a JWS, if any, and its payload. Cached, because each call has several checks."""
    try:
        parts = _JWS.decode_complete(signature, options={"verify_signature": False})
    except (jwt.PyJWTError, ValueError, RecursionError) as error:
        raise _NotCounted("malformed") from error
    algorithm, signed = parts["header"].get("alg"), signature.rpartition(".")[0].encode()
    if algorithm not in (*_EDDSA, "ES256"):
        raise _NotCounted("malformed")
    if (length := len(parts["signature"])) != 64:  # RFC 7518, section 3.4, and RFC 8032, section 5.1.6
        raise _NotCounted("not_raw" if algorithm == "ES256" else "wrong_length", f"it has {length} bytes")
    signers = (pem for pem in pems if _has_signed(_key_of(pem), algorithm, signed, parts["signature"]))
    return next(signers, None), parts["payload"]


def _has_signed(key: Ed25519PublicKey | EllipticCurvePublicKey, algorithm: str, data: bytes, signature: bytes) -> bool:
    """Verify a signature with the key's own algorithm. The header's `algorithm` can only make it fail."""
    if isinstance(key, EllipticCurvePublicKey):
        return algorithm == "ES256" and _JWS.get_algorithm_by_name("ES256").verify(data, key, signature)
    try:  # libsodium is faster than OpenSSL
        return algorithm in _EDDSA and VerifyKey(key.public_bytes_raw()).verify(data, signature) == data
    except CryptoError:
        return False


def _expiry_of(payload: bytes, bound: _Bound, now: float) -> int:
    """Return the expiry of claims that count now for this request. Raise _NotCounted for others."""
    try:
        claims = msgspec.json.decode(payload, type=_Claims)
    except (msgspec.MsgspecError, ValueError) as error:
        raise _NotCounted("bad_claims", ascii(str(error)[:100])) from error
    if differing := [name for name in _Bound.__struct_fields__ if getattr(claims, name) != getattr(bound, name)]:
        raise _NotCounted("other_request", f"it differs in {', '.join(differing)}")
    if max(claims.iat, claims.nbf) > now + MAX_SKEW:
        raise _NotCounted("early")
    # Measured from `iat`. From now, a signature that is refused today would pass in its last seven days.
    if claims.exp - claims.iat > MAX_LIFE:
        raise _NotCounted("long_lived")
    if claims.exp <= now:
        raise _NotCounted("expired")
    return int(claims.exp)


@lru_cache(maxsize=1024)
def _key_of(pem: str) -> Ed25519PublicKey | EllipticCurvePublicKey:
    with suppress(ValueError, UnsupportedAlgorithm):
        key = load_pem_public_key(pem.encode())
        # Anybody can sign for a point of small order.
        if isinstance(key, Ed25519PublicKey) and crypto_core_ed25519_is_valid_point(key.public_bytes_raw()):
            return key
        if isinstance(key, EllipticCurvePublicKey) and isinstance(key.curve, SECP256R1):
            return key
    raise serializers.ValidationError("It must be an Ed25519 or P-256 key in PEM, as `openssl pkey -pubout` prints it.")
