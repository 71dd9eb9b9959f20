"""Tests of the commands that send custodians' public keys, fingerprints and drills. No secret key may be sent."""

import json

import httpx
import pytest

from tests.client.test_cli_decisions import ROUTES
from tests.client.vertices import DECISION, Cluster, refusal
from tests.vertex.kits.offline import CORPUS, MACHINE, shown
from vertex.kits.files import KIT, block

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
        ((*MAKE, f"ann:a:{MACHINE}"), "stay offline"),
        ((*MAKE, f"ann:a:{FINGERPRINT}"), "exactly one public key"),
        ((*MAKE, "dan:a:nofile.txt"), "there is no such file"),
        ((*MAKE, f"ann::{PUBLIC}"), "a part is missing"),
        ((*MAKE, f"ann:{PUBLIC}"), "a part is missing"),
        (("kits", "add-drills", CORPUS / "drill-dated.txt", MACHINE), "not a drill file"),
        (("kits", "add-drills", CORPUS / "pieces-1.txt"), "not a drill file"),
    ],
)
def test_wrong_input_is_not_sent(run, cluster, words, error):
    assert error in " ".join(run(cluster, *map(str, words)).output.split())
    assert sent(cluster) == []


@pytest.mark.parametrize(("owner_is_right", "requests"), [("y", 1), ("n", 0)])
def test_approval_asks_for_the_new_custodians_that_no_option_names(run, owner_is_right, requests):
    stated = [{"name": name, "owner": None, "new": name != "eve"} for name in ("Ann", "bob", "eve")]
    cluster = Cluster(a=ROUTES | {"/decisions/own": DECISION | {"kind": "kit", "statement": {"custodians": stated}}})
    run(cluster, "decisions", "approve", "own", "--custodian", "ANN:-:12", input=f"34\n{owner_is_right}\ny\n")
    typed = [{"name": "ANN", "owner": None, "fingerprint": "12"}, {"name": "bob", "owner": None, "fingerprint": "34"}]
    assert sent(cluster) == [{"statement_hash": "ab12", "custodians": typed}] * requests


def ledger(*kit_ids):
    kit = {"threshold": 2, "protects": False, "custodians": []}
    kits = [kit | {"kit_id": kit_id, "since": f"2026-01-0{day}T00:00:00Z"} for day, kit_id in enumerate(kit_ids, 1)]
    key = {"key_id": "k", "name": "", "public_key": "02", "since": None, "generations": [], "kits": kits}
    return key | dict.fromkeys(("could_sign", "old_quorum", "whole_key"), False)


@pytest.mark.parametrize(
    ("listed", "warning"),
    [(ledger("aa", "bb"), ""), (ledger("bb", "cc"), "--kit cc"), (refusal(404, "not_found"), "may have a newer kit")],
)
def test_download_names_its_kit_and_warns_of_a_newer_one(run, tmp_path, listed, warning):
    text, file = block(KIT, b"kit", Key="02", Kit="bb"), tmp_path / "kit"
    cluster = Cluster(a={"/kit-files/download": httpx.Response(200, text=text), "/keys/02/ledger": listed})
    ran = run(cluster, "kits", "download", str(file), "--key", "02")
    assert (ran.exit_code, ran.stdout.splitlines()[1:], file.read_text()) == (0, ["kit bb"], text)
    assert (warning in ran.stderr, bool(ran.stderr)) == (True, bool(warning))
