"""Test of the curl commands of docs/tutorial.md, which are run without any change."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
from coincurve import PublicKey

from cluster.cluster import CHECKOUT
from cluster.example import make_example
from cluster.peers import call
from tests import packages
from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from transactions.ethereum import keccak256

pytestmark = pytest.mark.long

BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.DOTALL | re.MULTILINE)
BETWEEN = "--- next block ---"


def outputs_in(folder: Path) -> list[str]:
    """Run the tutorial's blocks in one shell. Return the output of each, and last the values of `TX` and `KEY`."""
    blocks = [*BLOCK.findall((CHECKOUT / "docs" / "tutorial.md").read_text()), "echo $TX $KEY"]
    walk = f"\necho '{BETWEEN}'\n".join(blocks)
    environment = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
    ran = subprocess.run(
        ["sh"], input=walk, cwd=folder, env=environment, capture_output=True, text=True, timeout=120, check=False
    )
    assert ran.stderr == ""
    return [part.strip() for part in ran.stdout.split(BETWEEN)]


def answers(output: str) -> list[dict[str, str]]:
    """Return the answers in an output. Simultaneous calls may print theirs on one line."""
    return [json.loads(each) for each in re.findall(r"\{.*?\}", output)]


def test_commands_of_the_tutorial_work(cluster: Companies, tmp_path: Path) -> None:
    packages.need("curl")
    cluster.forget_failures()
    example = make_example(cluster)
    (tmp_path / ".cluster").symlink_to(cluster.write_description(example).parent)
    paid, consoles, paid_with_d, signed, reshared, confirmed, variables = outputs_in(tmp_path)
    transaction, key_in_room = map(bytes.fromhex, variables.split())

    for [answer] in map(answers, (paid, paid_with_d)):
        assert "der" in answer, answer
        assert PublicKey(bytes.fromhex(example["ecdsa"])).verify(bytes.fromhex(answer["der"]), transaction, keccak256)
    assert consoles.count("/console/ as operator, password ") == 4
    share = call(cluster.vertex("a"), f"GET /keys/{example['ecdsa']}", token=example["api_key"])
    assert sorted(share["party_names"].values()) == ["a", "b", "d"]
    ledger = "SELECT state FROM audit_deletion WHERE statement->'key'->>'public_key' = %s"
    until(lambda: cluster.sql("a", ledger, example["ecdsa"]), [("erased",)] * 3)

    assert [answer["err_type"] for answer in answers(reshared)] == ["reshare_not_complete"]
    *signed_with_d, refused = answers(confirmed)
    for first, second in (answers(signed), signed_with_d):
        assert first == second
        assert PublicKey(key_in_room).verify(bytes.fromhex(first["der"]), b"hello")
    assert refused["err_type"] == "share_erased"
