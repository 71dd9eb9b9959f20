"""Tests of the rule `signed_by`: its parameters, the signatures that count, and the cause of each refusal."""

import hmac
import json
from base64 import b64encode, urlsafe_b64encode
from datetime import UTC, datetime
from hashlib import sha256

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, x25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from vertex_client import RequestKey
from vertex_input.signed_requests import MAX_LENGTH

from keys.calls.call import call_digest
from keys.models import KeyShare, Rule
from keys.policies.builtin import KINDS
from keys.policies.check import policy_check
from keys.policies.request import GuardedCall
from keys.policies.signed_by import with_signers
from tests.keys.callers import ALICE, BOB, CAROL, LISTED, PRIVATE, STRANGER, TWO_OF_THREE, pem_of, signed
from tests.keys.policed import bind, key, passes, rule
from vertex.errors import ApiError

__all__ = ["key"]
RULE, NOW, WEEK = KINDS["signed_by"], 1_800_000_000, 7 * 86_400
PUBLIC = "02" * 33
BODY = {"key_id": PUBLIC, "msg": "00ff", "hash_algo": "sha256", "derivation_path": [1]}
CLAIMS = {
    "purpose": "vertex-sign",
    "scheme": "ecdsa",
    "public_key": PUBLIC,
    "derivation_path": [1],
    "hash_algo": "sha256",
    "msg_sha256": sha256(b"\0\xff").hexdigest(),
    "iat": NOW,
    "exp": NOW + 1,
}


def jws(signer=BOB, **changed):
    return signer(json.dumps({name: value for name, value in (CLAIMS | changed).items() if value is not ...}).encode())


def with_header(header, signer=CAROL):
    encode = lambda data: urlsafe_b64encode(data).rstrip(b"=")  # noqa: E731
    data = b".".join(map(encode, (header, json.dumps(CLAIMS).encode())))
    return (data + b"." + encode(signer.sign(data))).decode()


def cause_of(body, scheme="ecdsa", now=None):
    call = GuardedCall.from_fields(KeyShare(scheme=scheme, public_key=bytes.fromhex(PUBLIC)), "sign", body)
    reason = RULE.refusal(call, TWO_OF_THREE, datetime.fromtimestamp(now, UTC) if now else datetime.now(UTC))
    return reason and reason.cause


HMAC = RequestKey("HS256", lambda data: hmac.digest(LISTED[1]["public_key"].encode(), data, "sha256"))
# The signatures beside one of Alice, and the cause of the refusal.
BESIDE_ALICE = {
    "P-256": ([jws()], None),
    "Ed25519": ([jws(CAROL)], None),
    "name of RFC 9864": ([with_header(b'{"alg":"Ed25519","kid":"1"}')], None),
    "seven days": ([jws(exp=NOW + WEEK)], None),
    "clock a little ahead": ([jws(iat=NOW + 300, exp=NOW + 400)], None),
    "registered claims": ([jws(iss="x", sub="y", jti="z", nbf=NOW)], None),
    "further ones for other vertices": ([jws(STRANGER), "x", jws()], None),
    "no other": ([], "too_few"),
    "Alice again": ([jws(ALICE), jws(ALICE, jti="2")], "too_few"),
    "expired": ([jws(iat=NOW - 5, exp=NOW)], "expired"),
    "over seven days": ([jws(exp=NOW + WEEK + 1)], "long_lived"),
    "last day of a year": ([jws(iat=NOW - 52 * WEEK)], "long_lived"),
    "milliseconds": ([jws(iat=NOW * 1000, exp=NOW * 1000 + 1)], "early"),
    "not before": ([jws(nbf=NOW + 301)], "early"),
    "stranger": ([jws(STRANGER)], "foreign"),
    "algorithm of the other type": ([jws(RequestKey("ES256", CAROL.sign))], "foreign"),
    "other claims under the signature": ([".".join([*jws().split(".")[:2], jws(jti="2").split(".")[2]])], "foreign"),
    "empty signature": ([jws(RequestKey("EdDSA", lambda data: b""))], "wrong_length"),
    "message attached": ([jws(RequestKey("EdDSA", lambda data: CAROL.sign(data) + data))], "wrong_length"),
    "r and s are zero": ([jws(RequestKey("ES256", lambda data: bytes(64)))], "foreign"),
    "DER from a KMS": ([with_header(b'{"alg":"ES256"}', BOB)], "not_raw"),
    "alg none": ([jws(RequestKey("none", lambda data: b""))], "malformed"),
    "public key as a secret": ([jws(HMAC)], "malformed"),
    "alg is a list": ([with_header(b'{"alg":["EdDSA"]}')], "malformed"),
    "critical header": ([with_header(b'{"alg":"EdDSA","crit":["x"],"x":1}')], "malformed"),
    "deep header": ([with_header(b"[" * 3000)], "malformed"),
    "no JWS": (["é.."], "malformed"),
    "no JSON": ([BOB(b"\xff")], "bad_claims"),
    "misspelt claim": ([jws(path=[1])], "bad_claims"),
    "true for 1": ([jws(derivation_path=[True])], "bad_claims"),
    "expiry is NaN": ([jws(exp=float("nan"))], "bad_claims"),
    **{f"no {name}": ([jws(**{name: ...})], "bad_claims") for name in ("purpose", "iat", "exp", "public_key")},
    **{
        f"no {name}": ([jws(**{name: ...})], "other_request") for name in ("derivation_path", "hash_algo", "msg_sha256")
    },
    **{
        f"other {name}": ([jws(**{name: ""})], "other_request")
        for name in ("purpose", "scheme", "public_key", "tweak", "hash_algo", "msg_sha256", "psbt_sha256")
    },
}


@pytest.mark.parametrize("case", BESIDE_ALICE)
def test_request_passes_only_with_two_valid_signatures_and_a_refusal_names_its_cause(case):
    others, cause = BESIDE_ALICE[case]
    assert cause_of(BODY | {"request_signatures": [jws(ALICE), *others]}, now=NOW) == cause


TAPROOT = {"key_id": PUBLIC[2:], "msg": "00", "tweak": ""}
PSBT = {"key_id": PUBLIC, "psbt": b64encode(b"psbt\xff\0").decode()}


@pytest.mark.parametrize(
    ("scheme", "body", "changed"),
    [
        ("ecdsa", BODY, {"msg": "00"}),
        ("ecdsa", BODY, {"hash_algo": "keccak256"}),
        ("ecdsa", BODY | {"derivation_path": [2**31 - 1] * 255}, {"derivation_path": None}),
        ("ecdsa", BODY | {"msg": b"psbt\xff\0".hex()}, PSBT),
        ("bip340", TAPROOT, {"tweak": None}),
        ("bip340", TAPROOT, {"tweak": "00" * 32}),
        ("ecdsa", PSBT, {"psbt": b64encode(b"psbt\xff\1").decode()}),
    ],
)
def test_clients_signatures_bind_each_field_that_decides_what_is_signed(scheme, body, changed):
    request = signed(scheme, body)
    assert [cause_of(sent, scheme) for sent in (body, request, request | changed)] == [
        "unsigned",
        None,
        "other_request",
    ]
    assert max(map(len, request["request_signatures"])) <= MAX_LENGTH


def compressed_pem(public):
    der = bytes.fromhex("3039301306072a8648ce3d020106082a8648ce3d030107032200")
    der += public.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
    return f"-----BEGIN PUBLIC KEY-----\n{b64encode(der).decode()}\n-----END PUBLIC KEY-----"


WRONG_TYPE = "Ed25519 or P-256"
BAD_KEYS = {
    "secp256k1": (pem_of(ec.generate_private_key(ec.SECP256K1()).public_key()), WRONG_TYPE),
    "Ed448": (pem_of(ed448.Ed448PrivateKey.generate().public_key()), WRONG_TYPE),
    "X25519": (pem_of(x25519.X25519PrivateKey.generate().public_key()), WRONG_TYPE),
    "small order": (pem_of(ed25519.Ed25519PublicKey.from_public_bytes(b"\1" + bytes(31))), WRONG_TYPE),
    "cut off": (LISTED[0]["public_key"][:60], WRONG_TYPE),
    "private": (PRIVATE["Bob"].private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(), "private"),
    "two in one": (LISTED[0]["public_key"] * 2, "several keys"),
    "again with CRLF": (LISTED[0]["public_key"].replace("\n", "\r\n"), "listed twice"),
    "again compressed": (compressed_pem(PRIVATE["Bob"].public_key()), "listed twice"),
}
BAD_PARAMETERS = {
    **{case: ({"keys": [*LISTED, {"name": "Dan", "public_key": pem}]}, text) for case, (pem, text) in BAD_KEYS.items()},
    "equal names": ({"keys": [LISTED[0], LISTED[1] | {"name": "alice"}]}, "same name"),
    "none required": ({"required": 0}, "required"),
    "more required than listed": ({"required": 4}, "exceeds"),
    "only some actions": ({"actions": ["export"]}, "actions"),
}


@pytest.mark.parametrize("case", BAD_PARAMETERS)
def test_parameters_that_would_protect_less_than_they_seem_are_refused(case):
    changed, text = BAD_PARAMETERS[case]
    with pytest.raises(ApiError, match=text):
        RULE.validated(TWO_OF_THREE | changed)


def test_rule_holds_back_the_calls_that_would_bypass_it(key):
    bind(key, rule("signed_by", **TWO_OF_THREE))
    actions = "sign", "export", "backup", "refresh"
    assert [action for action in actions if passes(key, action)] == ["refresh"]


def test_call_that_is_signed_again_is_the_same_call():
    bodies = BODY, signed("ecdsa", BODY), signed("ecdsa", BODY, [CAROL]), BODY | {"msg": "00"}
    for wrap in dict, lambda body: {"sign_requests": [body]}:
        digests = [call_digest("sign", wrap(body)) for body in bodies]
        assert list(map(digests.index, digests)) == [0, 0, 0, 3]


ADDED_KEY = ed25519.Ed25519PrivateKey.generate()


def stranger_as(name):
    return {"name": name, "public_key": pem_of(ADDED_KEY.public_key())}


# The keys of a rule that one person adds beside the rule `staff`, and what approvers then read.
ADDED = {
    "the same name": ([LISTED[0]], ["Alice"]),
    "a listed name for another key": ([LISTED[0], stranger_as("Bob")], ["Alice", "key 2 of the rule added"]),
    "that name in capitals": ([LISTED[0], stranger_as("BOB")], ["Alice", "key 2 of the rule added"]),
    "a similar name": ([LISTED[0], stranger_as("B0b")], ["Alice", "key 2 of the rule added (named B0b there)"]),
    "a colleague's name": (
        [LISTED[0] | {"name": "Bob"}],
        ["key 1 of the rule added, also key 1 of the rule staff (named Alice there)"],
    ),
    "no common key": (
        [stranger_as("Dan")],
        ["key 1 of the rule added (named Dan there)", "key 1 of the rule staff (named Alice there)"],
    ),
}


@pytest.mark.parametrize("order", [("staff", "added"), ("added", "staff")], ids=["newer", "older"])
@pytest.mark.parametrize(("added", "shown"), ADDED.values(), ids=ADDED)
def test_signer_has_a_plain_name_only_if_all_rules_agree_on_it(key, order, added, shown):
    keys = {"staff": LISTED, "added": added}
    bind(key, *(rule("signed_by", name, keys=keys[name], required=1) for name in order))
    fields = signed("ecdsa", BODY, [ALICE, RequestKey("EdDSA", ADDED_KEY.sign)])
    assert policy_check(share=key, action="sign", fields=fields).call.signed_by == shown


@pytest.mark.parametrize(("asked", "shown"), [(None, None), (NOW + 5, NOW + 5), (NOW + 99, NOW + 20)])
def test_call_stays_open_for_approvers_only_while_enough_signatures_last(asked, shown):
    body = BODY | {"request_signatures": [jws(ALICE, exp=NOW + 10), jws(BOB, exp=NOW + 20), jws(CAROL, exp=NOW + 30)]}
    share = KeyShare(scheme="ecdsa", public_key=bytes.fromhex(PUBLIC))
    call = GuardedCall.from_fields(share, "sign", body, not_after=asked)
    assert with_signers(call, [Rule(parameters=TWO_OF_THREE)], datetime.fromtimestamp(NOW, UTC)).not_after == shown
