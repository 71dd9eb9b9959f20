"""Tests of the Python client with real vertices: the examples of its README, and cases that need several vertices."""

import ast
import os
import re
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from vertex_client import AsyncQuorum, Quorum, QuorumError, Vertex, read_wallet_key
from vertex_client.config import load

from cluster.cluster import CHECKOUT, Cluster
from tests.client import wallet_keys as known

pytestmark = pytest.mark.long

README = CHECKOUT / "client" / "README.md"


def blocks(language: str, page: Path = README) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", page.read_text(), re.DOTALL | re.MULTILINE)


@pytest.fixture
def folder(cluster: Cluster, tmp_path: Path) -> Path:
    """A working directory with the files that `make cluster` writes. Programs there can import the client."""
    (tmp_path / ".cluster").symlink_to(cluster.write_description().parent)
    command = tmp_path / "bin" / "vertex-client"
    command.parent.mkdir()
    command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m vertex_client "$@"\n')
    command.chmod(command.stat().st_mode | stat.S_IXUSR)
    return tmp_path


def run(folder: Path, *command: str, stdin: str) -> str:
    environment = {"PATH": f"{folder / 'bin'}:{os.environ['PATH']}", "HOME": str(folder)}
    ran = subprocess.run(
        command, input=stdin, cwd=folder, env=environment, capture_output=True, text=True, timeout=120, check=False
    )
    assert (ran.returncode, ran.stderr) == (0, "")
    return ran.stdout


def test_commands_of_the_guide_to_rooms_work(folder: Path) -> None:
    [walk] = blocks("shell", CHECKOUT / "docs/use/rooms.md")
    output = run(folder, "sh", "-e", stdin=walk)
    assert len(re.findall(r"^der 30[0-9a-f]+$", output, re.MULTILINE)) == 2
    progress, _, keys = output.rpartition("der ")
    enough = r"(2 of 2|3 \(2 needed\))"
    assert re.search(
        rf"^reshare [0-9a-f]{{64}}  (complete|clean)  confirmed {enough}, erased {enough}$", progress, re.M
    )
    assert re.search(r"^ e  joining +✓ +· +· +[✓–] +$", progress, re.MULTILINE)
    *_, before, after = keys.rstrip().splitlines()
    assert before.split()[1] == after.split()[1]
    assert re.search(r"2 of 3 +1 +a \w+, b \w+, c \w+ +Treasury$", before.rstrip())
    assert re.search(r"3 of 4 +2 +a active, b active, d active, e active +Treasury$", after.rstrip())
    tokens = list((folder / ".cluster").glob("client-*.token"))
    assert len(tokens) == 6
    assert {token.stat().st_mode & 0o777 for token in tokens} == {0o600}


def test_programs_of_the_readme_work(folder: Path) -> None:
    one, several = blocks("python")
    *_, states, refused = run(folder, sys.executable, "-", stdin=one).splitlines()
    assert "'created'" in states
    assert refused == "key_id_not_exists 400"
    first, quarantined, *steps, last = run(folder, sys.executable, "-", stdin=several).splitlines()
    assert re.fullmatch("30[0-9a-f]+", first)
    assert re.fullmatch("30[0-9a-f]+", last)
    assert set(ast.literal_eval(quarantined).values()) == {"reshare_not_complete"}
    assert steps[-1].startswith(("complete 2", "complete 3", "clean "))


def test_unreachable_vertex_ends_the_call_of_the_others_soon(folder: Path) -> None:
    vertices = load(cluster=folder / ".cluster")
    with Quorum({"a": vertices["a"], "gone": Vertex("http://127.0.0.1:9", "k", retries=0)}) as quorum:
        with pytest.raises(QuorumError, match="create ed25519: gone: unreachable") as caught:
            quorum.keygen("ed25519", 2)
        assert caught.value.err_types == {"gone": "unreachable"}
        assert set(caught.value.answers) == {"a"}


def test_refresh_completes_without_operators_and_keeps_derived_keys(folder: Path) -> None:
    vertices = load(cluster=folder / ".cluster")
    with Quorum({name: vertices[name] for name in "abc"}) as quorum:
        key = quorum.keygen("bip340", 2)
        tweaked = quorum.derive(key, [1, 2], tweak=b"")
        moved = quorum.refresh(key)
        assert moved.new.names == ("a", "b", "c")
        *_, last = quorum.watch(moved.rid, timeout=60, clean=True)
        assert (last.complete, last.clean, last.waiting_for) == (True, True, "")
        now = quorum.find(key.public_key)
        assert (now.generation, now.states) == (2, {"a": "active", "b": "active", "c": "active"})
        assert quorum.derive(now, [1, 2], tweak=b"") == tweaked
        assert set(quorum.copy_receipts(moved.rid).all("carry")) == {"a", "b", "c"}
        assert moved.rid not in quorum.unfinished_reshares()
        with pytest.raises(QuorumError) as caught:
            quorum.sign(moved.old, b"", by=["a", "b"])
        assert caught.value.err_types == {"a": "share_erased", "b": "share_erased"}


def test_watch_ends_when_the_reshare_is_aborted(folder: Path) -> None:
    vertices = load(cluster=folder / ".cluster")
    with Quorum({name: vertices[name] for name in "abcd"}) as quorum:
        key = quorum.keygen("ed25519", 2, ["a", "b", "c"])
        quorum.approve_reshare(key, ["a", "b", "d"], 2).all("approval")
        moved = quorum.reshare(key, ["a", "b", "d"], 2)
        assert isinstance(quorum.asynchronous, AsyncQuorum)
        quorum.abort(moved.rid, ["a", "b", "c"], reason="not wanted").all("abort")
        *_, last = quorum.watch(moved.rid, timeout=60)
        assert (last.state, last.complete, last.ended) == ("aborted", False, True)
        assert quorum.reload(moved.old).usable == ("a", "b", "c")


def test_imported_keys_have_the_wallets_addresses_and_children(folder: Path) -> None:
    words = ["import", "-t", "2", "a,b", "--scheme", "ecdsa", "--expect", known.CHILD_ETHEREUM]
    run(folder, "vertex-client", "--cluster", ".cluster", *words, stdin=f"{known.XPRV}\r\n")
    with Quorum(load(cluster=folder / ".cluster")) as quorum:
        wallet = quorum.find(known.ACCOUNT_PUBLIC)
        assert quorum.derive(wallet, "m/0/0") == known.CHILD_PUBLIC
        with pytest.raises(QuorumError, match="bad_request_params"):
            quorum.derive(wallet, "12")
        quorum.import_key(read_wallet_key(known.ACCOUNT_HEX, "ecdsa"), 2, ["a", "b"], again=True)
        with pytest.raises(ValueError, match=f"{known.ACCOUNT_PUBLIC}:{wallet.gid[:8]}"):
            quorum.find(known.ACCOUNT_PUBLIC)
        assert quorum.find(f"{known.ACCOUNT_PUBLIC}:{wallet.gid[:8]}") == wallet
        solana = quorum.import_key(read_wallet_key(known.SOLANA_PAIR), 2, ["b", "c"], expected=known.SOLANA)
        assert solana.public_key == known.SOLANA_PUBLIC
        taproot = quorum.import_key(read_wallet_key(known.TPRV, "bip340"), 2, ["a", "c"])
        assert quorum.derive(taproot, [0, 0]) == known.CHILD_PUBLIC[2:]
