"""Tests that the recipes of docs/use/signed-requests.md make signatures that the rule accepts."""

import re
import subprocess
from datetime import UTC, datetime

import pytest
from vertex_client import sign_request
from vertex_client.cli.request_keys import request_signers

from keys.models import KeyShare
from keys.policies.builtin import KINDS
from keys.policies.request import GuardedCall
from tests.suites.table import CHECKOUT

PAGES = "".join((CHECKOUT / page).read_text() for page in ("docs/use/signed-requests.md", "docs/reference/rules.md"))
BLOCKS = re.findall(r"```\w+\n(.*?)```", PAGES, re.DOTALL)
BODY = {"key_id": "02" * 33, "msg": b"hello".hex(), "hash_algo": "sha256"}


def block_with(word):
    [block] = [block for block in BLOCKS if word in block]
    return block


@pytest.mark.parametrize("recipe", ["openssl", "command", "key file", "jose", "jose with P-256"])
def test_recipe_signs_exactly_its_request(programs, tmp_path, monkeypatch, recipe):
    def run(*words):
        return subprocess.check_output(words, env=programs.env | {"PUBLIC_KEY": BODY["key_id"]}, text=True).strip()

    monkeypatch.chdir(tmp_path)
    (tmp_path / "node_modules").symlink_to(programs.packages / "node_modules")
    (tmp_path / "jws.sh").write_text(block_with("pkeyutl"))
    keygen, program = block_with("genpkey"), block_with("SignJWT")
    if recipe == "jose with P-256":
        keygen, program = keygen.replace("ed25519", "EC -pkeyopt group:P-256"), program.replace("EdDSA", "ES256")
    run("sh", "-ec", keygen)
    if recipe == "openssl":
        signatures = [run("sh", "-ec", block_with("date +%s"))]
    elif recipe == "command":
        signatures = sign_request("ecdsa", BODY, request_signers(None, ["sh jws.sh alice.pem"]))
    elif recipe == "key file":
        signatures = sign_request("ecdsa", BODY, request_signers([tmp_path / "alice.pem"], None))
    else:
        signatures = [run("node", "--input-type=module", "-e", program)]

    rule, share = KINDS["signed_by"], KeyShare(scheme="ecdsa", public_key=bytes.fromhex(BODY["key_id"]))
    listed = {"name": "Alice", "public_key": (tmp_path / "alice.pub").read_text()}
    parameters = rule.validated({"required": 1, "keys": [listed]})
    for body, passes in (BODY, True), (BODY | {"msg": "00"}, False):
        call = GuardedCall.from_fields(share, "sign", body | {"request_signatures": signatures})
        assert (rule.refusal(call, parameters, datetime.now(UTC)) is None) == passes
