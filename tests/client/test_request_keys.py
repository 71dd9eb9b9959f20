"""Tests of the errors and the advice for people who sign requests."""

import subprocess

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat
from vertex_client import RequestKey, ToSign, VertexError
from vertex_client.answers import PeerOutcome
from vertex_client.cli.failures import error_console, print_failure, print_failures
from vertex_client.cli.request_keys import request_signers

from keys.policies.signed_by import CAUSES
from tests.keys.callers import ALICE, LISTED, PRIVATE

REQUEST = ToSign("02" * 32, b"hello")


def saved(key=PRIVATE["Alice"], encoding=Encoding.PEM, encryption=None):
    return key.private_bytes(encoding, PrivateFormat.PKCS8, encryption or NoEncryption())


FILES = {
    "is a public key": LISTED[0]["public_key"].encode(),
    "not a PEM": saved(encoding=Encoding.DER),
    "is encrypted": saved(encryption=BestAvailableEncryption(b"password")),
    "wrong type": saved(ec.generate_private_key(ec.SECP256K1())),
    "not a private key": saved()[:50],
}
MISTAKES = {
    "scheme before": lambda: REQUEST.signed(ALICE),
    "must be a RequestKey": lambda: REQUEST.signed("ed25519", "alice.pem"),
    "compact JWS": lambda: REQUEST.signed("ed25519", ALICE.sign),
    "full public key": lambda: REQUEST.signed("ecdsa", ALICE),
    "seven days": lambda: REQUEST.signed("ed25519", ALICE, valid_for=604_801),
    "status 1": lambda: REQUEST.signed("ed25519", *request_signers(None, ["false"])),
    "more than 65,536 bytes": lambda: REQUEST.signed("ed25519", *request_signers(None, ["head -c 9999999 /dev/zero"])),
    "can't be parsed": lambda: REQUEST.signed("ed25519", *request_signers(None, ["sh '"])),
}


@pytest.mark.parametrize("error", FILES)
def test_unusable_key_file_is_refused_with_its_cause(tmp_path, error):
    (tmp_path / "key").write_bytes(FILES[error])
    with pytest.raises(ValueError, match=error):
        RequestKey.from_file(tmp_path / "key")


@pytest.mark.parametrize(
    ("command", "password", "error"),
    [
        ("ec -aes192", "right", "cipher is not supported"),
        ("pkey -camellia256", "right", "cipher is not supported"),
        ("ec -aes256", "wrong", "password is incorrect"),
        ("pkey -aes256", "wrong", "password is incorrect"),
    ],
)
def test_unsupported_cipher_is_not_blamed_on_the_password(tmp_path, command, password, error):
    words = ["openssl", *command.split(), "-passout", "pass:right", "-out", tmp_path / "key"]
    subprocess.run(words, input=saved(PRIVATE["Bob"]), check=True, capture_output=True)
    with pytest.raises(ValueError, match=error):
        RequestKey.from_file(tmp_path / "key", password)


def test_request_command_gets_the_claims_and_returns_its_output():
    [signer] = request_signers(None, ["cat"])
    assert signer(b"a.b.c\n") == "a.b.c"


@pytest.mark.parametrize("error", MISTAKES)
def test_mistake_is_refused_before_any_call(error):
    with pytest.raises(ValueError, match=error):
        MISTAKES[error]()


@pytest.mark.parametrize("cause", CAUSES)
def test_advice_after_a_refusal_names_the_option_and_no_operators(capsys, cause):
    message = f"2 parties must sign: b refused ({CAUSES[cause]})"
    error = VertexError("policy_validation_failed", message, err_code="request_signatures_required")
    error.peers = (PeerOutcome(name="b", outcome="refused", err_type="policy_validation_failed"),)
    print_failure(error, [], False)
    print_failures(error_console(), {"a": error}, False)
    printed = capsys.readouterr().err
    assert (printed.count("--request-key"), "operators" in printed) == (2, False)
