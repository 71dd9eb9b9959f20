"""Tests of the commands that send custodians' public keys, fingerprints and drills. No secret key may be sent."""

import json

import pytest

from tests.client.test_cli_decisions import ROUTES
from tests.client.vertices import Cluster
from tests.keys.kits.offline import CORPUS, MACHINE, shown

PUBLIC, FINGERPRINT = shown(MACHINE)
MAKE = ("kits", "make", "--all", "--no-watch", "--new-custodian")


@pytest.fixture
def cluster():
    return Cluster(a=ROUTES | {"/kits": {"operation_id": "o", "plan_ids": []}, "/ledger/drills": {"new": 1}})


def sent(cluster):
    return [json.loads(request.content) for request in cluster.memories["a"].requests if request.method == "POST"]


def test_only_the_public_key_of_a_saved_mail_is_sent(run, cluster, tmp_path):
    mail = tmp_path / "a:mail.txt"
    mail.write_text(f"> {PUBLIC[:50]}\r\n> {PUBLIC[50:]}\r\nFingerprint: 1\r\n{MACHINE.read_text()}", "utf-16")
    run(cluster, *MAKE, f"notary:-:{mail}", "--custodians", "bob")
    new = {"name": "notary", "owner": None, "public_key": PUBLIC}
    assert sent(cluster) == [{"all_keys": True, "custodians": ["bob", "notary"], "new_custodians": [new]}]


def test_approval_sends_fingerprints_and_owners(run, cluster):
    run(cluster, "decisions", "approve", "own", "--yes", "--custodian", "ann:b:12:34")
    assert sent(cluster) == [{"custodians": [{"name": "ann", "owner": "b", "fingerprint": "12:34"}]}]


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ((*MAKE, f"ann:a:{MACHINE}"), "The secret key must stay offline"),
        ((*MAKE, f"ann:a:{FINGERPRINT}"), "exactly one public key"),
        ((*MAKE, f"ann::{PUBLIC}"), "a part is missing"),
        ((*MAKE, f"ann:{PUBLIC}"), "a part is missing"),
        (("kits", "add-drills", CORPUS / "drill-dated.txt", MACHINE), "no file of drills"),
        (("kits", "add-drills", CORPUS / "pieces-1.txt"), "no file of drills"),
    ],
)
def test_wrong_input_is_not_sent(run, cluster, words, error):
    assert error in " ".join(run(cluster, *map(str, words)).output.split())
    assert sent(cluster) == []
