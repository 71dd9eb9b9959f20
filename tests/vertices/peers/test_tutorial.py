"""Tests of the commands in docs/start/tutorial.md and docs/use/rooms.md, which are run without any change."""

import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from coincurve import PublicKey

from cluster.example import make_example
from cluster.peers import approve_plan, call, wait_until
from tests import packages
from tests.tutorial import Shell, blocks_of
from tests.vertices.outside import until
from transactions.ethereum import keccak256

pytestmark = pytest.mark.long


def approve_everywhere(cluster, api_key):
    """Approve the user's only move with admin tokens. `make screenshots` does it in the consoles."""
    moves = partial(call, cluster.vertex("a"), "GET /moves", token=api_key)
    until(lambda: len(moves()["results"]), 1)
    [move] = moves()["results"]
    for vertex in cluster.vertices:
        wait_until(partial(approve_plan, vertex, move["move_id"]), f"the decision at {vertex.name}", every=0.2)


def test_tutorial_replaces_c_by_d_and_verifies_the_report(cluster, tmp_path):
    cluster.forget_failures()
    example = make_example(cluster)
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


def test_walk_with_rooms_replaces_c_by_d(cluster, tmp_path):
    packages.need("curl", "jq")
    _, public_key, *outputs = Shell(tmp_path, cluster).run(*blocks_of("use/rooms.md"))
    signed, [early], [*signed_with_d, late] = (list(map(json.loads, each.splitlines())) for each in outputs)

    for first, second in (signed, signed_with_d):
        assert first == second
        assert PublicKey(bytes.fromhex(public_key)).verify(bytes.fromhex(first["der"]), b"hello")
    assert (early["err_type"], late["err_type"]) == ("reshare_not_complete", "share_erased")
