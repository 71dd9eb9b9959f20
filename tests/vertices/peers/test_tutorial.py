"""Tests of the commands in docs/start/reshare.md and docs/start/tutorial.md. Only their ports are changed."""

import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from coincurve import PublicKey
from vertex_client import Quorum
from vertex_client.config import load

from cluster.example import make_example
from cluster.peers import approve_plan, call, wait_until
from tests import packages
from tests.tutorial import Shell, blocks_of, follow_reshare_guide
from tests.vertices.outside import until
from transactions.ethereum import keccak256

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def example(cluster):
    cluster.forget_failures()
    return make_example(cluster)


def approve_everywhere(cluster, api_key):
    """Approve the user's only move with admin tokens. `make screenshots` does it in the consoles."""
    moves = partial(call, cluster.vertex("a"), "GET /moves", token=api_key)
    until(lambda: len(moves()["results"]), 1)
    [move] = moves()["results"]
    for vertex in cluster.vertices:
        wait_until(partial(approve_plan, vertex, move["move_id"]), f"the decision at {vertex.name}", every=0.2)


def test_tutorial_replaces_c_by_d_and_verifies_the_report(cluster, example, tmp_path):
    shell = Shell(tmp_path, cluster, example)
    variables, sign, passwords, reshare, sign_with_d, audit = blocks_of("start/tutorial.md")

    _, transaction, signed, consoles = shell.run(variables, "echo $TX", sign, passwords)
    assert all(f"{each.url}/console/" in consoles and each.admin_password in consoles for each in cluster.vertices)
    with ThreadPoolExecutor() as pool:
        moving = pool.submit(shell.run, variables, reshare, sign_with_d)
        approve_everywhere(cluster, example["api_key"])
        ledger = "SELECT state FROM audit_deletion WHERE statement->'key'->>'public_key' = %s"
        until(lambda: cluster.sql("a", ledger, example["ecdsa"]), [("erased",)] * 3)
        _, report = shell.run(variables, audit)
        _, moved, signed_with_d = moving.result()

    assert f"public_key {example['ecdsa']}" in moved
    for output in (signed, signed_with_d):
        der = bytes.fromhex(dict(line.split() for line in output.splitlines())["der"])
        assert PublicKey(bytes.fromhex(example["ecdsa"])).verify(der, bytes.fromhex(transaction), keccak256)
    assert "1 of 1 keys have moved, and all their old shares are erased" in report
    assert "key [Treasury]" in report
    assert "Left: c. Joined: d." in report


def test_reshare_guide_reaches_the_timeline_with_five_blocks_and_two_confirmations(cluster, example, tmp_path):
    packages.need("curl", "jq")
    shell = Shell(tmp_path, cluster, example)

    def confirm(rid):
        with Quorum(load(cluster=cluster.run_dir)) as quorum:
            quorum.confirm(rid, ["a", "c"], reason="c leaves").all("confirm")

    public_key, approved, reshared, finished = follow_reshare_guide(shell, cluster, confirm)

    assert approved.split() == ["taken"] * 3
    *responses, refusal = map(json.loads, reshared.splitlines())
    assert [list(response) for response in responses] == [["key_id"]] * 4
    assert refusal["err_type"] == "reshare_not_complete"
    *timeline, first, second = finished.splitlines()
    steps = ["started", "pending", "confirmed a", "confirmed c", "erased a", "erased b", "erased c", "completed"]
    steps.append("uncopied a")  # the demo declares that no keystore is copied
    assert sorted(" ".join(line.split()[1:]) for line in timeline) == sorted(steps)
    assert first == second
    assert PublicKey(bytes.fromhex(public_key)).verify(bytes.fromhex(json.loads(first)["der"]), b"hello")
