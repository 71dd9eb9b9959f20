"""Tests of moves with real vertices: many keys go from one vertex to another after one decision at each vertex."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from vertex_client import Key, Quorum, QuorumError, Vertex
from vertex_client.cli.show import as_json
from vertex_client.config import load
from vertex_client.quorum import MoveProgress

from cluster.cluster import CHECKOUT, Cluster
from reshare.proofs.lines import BadProof
from reshare.proofs.reading import read
from reshare.proofs.report import report_of
from tests.vertices.outside import until

pytestmark = pytest.mark.long

NAMES = "abcd"


@pytest.fixture
def quorum(cluster: Cluster, tmp_path: Path) -> Quorum:
    vertices = load(cluster=cluster.write_description().parent)
    return Quorum({name: vertices[name] for name in NAMES})


def approve(quorum: Quorum, progress: MoveProgress) -> None:
    """Approve all waiting moves with the admin tokens."""
    for name in progress.undecided:
        vertex = quorum.vertices[name]
        for line in vertex.each(type(vertex).moves()):
            if line.state == "waiting":
                vertex.approve_move(line.move_id, reason="c leaves")


def move(quorum: Quorum, keys: list[Key], leaving: str, joining: str, **how: bool) -> MoveProgress:
    """Move keys to the end, with one decision at each vertex. Return the last progress."""
    last = None
    for last in quorum.move(keys, leaving, joining, timeout=100, **how):  # type: ignore[arg-type]
        approve(quorum, last)
    assert last is not None
    return last


def test_keys_move_with_one_decision_at_each_vertex(cluster: Cluster, quorum: Quorum, tmp_path: Path) -> None:
    keys = [quorum.keygen("ecdsa" if number else "ed25519", 2, ["a", "b", "c"]) for number in range(3)]
    assert move(quorum, keys, "c", "d") == MoveProgress([], {"moved": 3}, {}, {})
    for key in keys:
        now = quorum.find(key.public_key)
        assert now.states == {"a": "active", "b": "active", "d": "active"}
        quorum.sign(now, b"hello", by=["b", "d"])
    written = tmp_path / "moves.jsonl"
    words = ["--cluster", str(cluster.write_description().parent), "proof", str(written), "--at", "a"]
    environment = os.environ | {"HOME": str(tmp_path)}
    subprocess.run([sys.executable, "-m", "vertex_client", *words], env=environment, cwd=CHECKOUT, check=True)
    checked = verify_offline(written)
    assert re.search(r"real, (\d+) of \1 keys have moved, and all their old shares are erased", checked.stdout)
    assert "the admin token approved the reshare" in checked.stdout
    lines = written.read_text().splitlines()
    assert json.loads(lines[0])["format"] == "vertex-moves/1"
    forgeries = {
        "not exactly the keys": lines[:-1],
        "it contains no move": [],
        "line 1: ": ["[]"],
        "old or new parties": [line.replace('"threshold": 2', '"threshold": 3') for line in lines],
    }
    for reason, changed in forgeries.items():
        with pytest.raises(BadProof, match=reason):
            read("\n".join(changed))
    written.write_bytes(b"\xff")
    assert verify_offline(written).returncode == 2


def test_receipts_of_an_earlier_reshare_prove_nothing(quorum: Quorum) -> None:
    key = quorum.keygen("ed25519", 2, ["a", "b"])
    for _ in range(2):
        move(quorum, [quorum.find(key.public_key)], "a", "a")
    entries = [json.loads(as_json(entry)) for entry in quorum.proof("a")]
    mine = [entry for entry in entries if "key" in entry and entry["key"]["public_key"] == key.public_key]
    assert len(mine) == 2
    moves = {entry["move_id"] for entry in mine}
    entries = [entry for entry in entries if entry["move_id"] in moves]
    mine[1]["receipts"] = None
    assert "It has not been reshared" in report_of(read("\n".join(map(json.dumps, entries))), {}).warnings[0]
    mine[1]["receipts"] = mine[0]["receipts"]
    with pytest.raises(BadProof, match="different shares"):
        read("\n".join(map(json.dumps, entries)))


def verify_offline(file: Path, *options: str) -> "subprocess.CompletedProcess[str]":
    """Check a proof with `manage.py verify_moves`, without a database."""
    settings = {
        "DATABASE_URL": "postgresql://nobody@127.0.0.1:9/none",
        "REDIS_URL": "redis://127.0.0.1:9",
        "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
    }
    command = [sys.executable, "manage.py", "verify_moves", str(file), *options]
    return subprocess.run(
        command, cwd=CHECKOUT, env={"PATH": os.environ["PATH"], **settings}, capture_output=True, text=True, check=False
    )


def test_keys_move_without_a_vertex_that_is_gone(quorum: Quorum) -> None:
    key, foreign = quorum.keygen("bip340", 2, ["a", "b", "c"]), quorum.keygen("bip340", 2, ["b", "c", "d"])
    left = quorum.vertices | {"c": Vertex("http://127.0.0.1:9", "none", retries=0)}
    with Quorum(left) as others:
        with pytest.raises(QuorumError, match="c: unreachable"):
            others.keys_at("c")
        found = {each.public_key for each in others.keys_at("c", absent=True)}
        assert {key.public_key, foreign.public_key} <= found
        keys = others.keys_at("c", [key.public_key, key.public_key[:20], foreign.public_key], absent=True)
        assert len(keys) == 2, "a key that is named twice moves once"
        moved = move(others, keys, "c", "d", absent=True)
        assert moved.stages == {"moved": 1, "failed": 1}
        assert "d already has a share" in moved.failures[foreign.public_key]
    assert quorum.find(key.public_key).names == ("a", "b", "d")
    report = report_of(read("\n".join(map(as_json, quorum.proof("d")))), {})
    [warning] = [each for each in report.warnings if key.public_key[:12] in each]
    assert "old share at [a vertex without a party list]" in warning


def test_failed_move_is_tried_again(quorum: Quorum) -> None:
    key, stopped = quorum.keygen("ed25519", 2, ["a", "b", "c"]), quorum.vertices["b"]
    stopped.stop(reason="test")
    try:
        failed = move(quorum, [key], "c", "d")
    finally:
        stopped.start(reason="test")
    assert failed.stages == {"failed": 1}
    assert "b: vertex_stopped" in failed.failures[key.public_key]
    assert move(quorum, [key], "c", "d").stages == {"moved": 1}


def test_interrupted_move_continues_without_another_decision(quorum: Quorum) -> None:
    keys = [quorum.keygen("ed25519", 2, ["a", "b", "c"]) for _ in range(2)]
    for progress in quorum.move(keys, "c", "d", timeout=100):
        approve(quorum, progress)
        if not progress.undecided:
            break
    moves = {name: len(quorum.vertices[name].moves(limit=1000).results) for name in NAMES}
    left = [key for key in keys if "c" in quorum.find(key.public_key).usable]
    for last in quorum.move(left, "c", "d", timeout=100):
        assert not last.undecided
    assert {name: len(quorum.vertices[name].moves(limit=1000).results) for name in NAMES} == moves
    assert all(quorum.find(key.public_key).names == ("a", "b", "d") for key in keys)


def test_all_shares_of_a_vertex_are_refreshed_with_one_decision(quorum: Quorum) -> None:
    key = quorum.keygen("ed25519", 2, ["a", "b"])
    assert move(quorum, [key], "a", "a").stages == {"moved": 1}
    assert quorum.find(key.public_key).generation == 2


def test_vertex_that_has_joined_with_a_move_is_asked_about_the_next_refresh(quorum: Quorum) -> None:
    key = quorum.keygen("ed25519", 2, ["a", "b", "c"])
    assert move(quorum, [key], "c", "d").stages == {"moved": 1}
    until(lambda: [quorum.find(key.public_key).states.get(name) for name in "abd"], ["active"] * 3)
    asked = set[str]()
    for progress in quorum.move([quorum.find(key.public_key)], "a", "a", timeout=100):
        asked.update(progress.undecided)
        approve(quorum, progress)
    assert (asked, progress.stages) == ({"a", "b", "d"}, {"moved": 1})


def test_key_waits_for_the_decision_and_keeps_its_name(quorum: Quorum) -> None:
    key, name = quorum.keygen("ed25519", 2, ["a", "b"]), "<b>Hot</b> wallet ETH & “Zürich”"
    for share in key.shares:
        quorum.vertices[share.vertex].rename_key(share.key_id, name)
    key = quorum.find(key.public_key)
    for progress in quorum.move([key], "b", "d", timeout=100):
        if len(progress.undecided) == 3:
            with pytest.raises(QuorumError, match=r"quorum change .* operator approval"):
                quorum.reshare(key, ["a", "d"], 2)
        approve(quorum, progress)
    assert progress.stages == {"moved": 1}
    assert quorum.vertices["d"].key(quorum.find(key.public_key).at("d").key_id).name == name
