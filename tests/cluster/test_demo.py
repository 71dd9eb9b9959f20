"""Tests of the demo: its check of Ethereum transactions, its exit code if a step fails, and a complete run."""

import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from coincurve import PrivateKey
from rich.console import Console
from vertex_client.quorum.moving import MoveProgress

from cluster.cluster import CHECKOUT, lock_run_dir
from cluster.demo import __main__ as demo
from cluster.demo import copies
from cluster.demo.account import Account
from cluster.demo.console import Operator
from cluster.demo.rooms import move_while_it_advances
from cluster.demo.story import StepFailed, Story, check
from cluster.process import StartError
from tests.servers import without_embedded_servers
from transactions.ethereum import keccak256


def test_account_accepts_only_its_own_signature_of_the_next_transaction() -> None:
    key = PrivateKey()
    account = Account(key.public_key.format().hex())

    def signature(signer: PrivateKey) -> dict[str, Any]:
        message = account.next().encode()
        compact = signer.sign_recoverable(message, hasher=keccak256)
        der = signer.sign(message, hasher=keccak256)
        return {"r": compact[:32].hex(), "s": compact[32:64].hex(), "v": compact[64], "der": der.hex()}

    first = signature(key)
    account.accept(first)
    for wrong in (first, signature(PrivateKey())):
        with pytest.raises(AssertionError, match="not the key's address"):
            account.accept(wrong)
    assert account.next().nonce == 1


def test_only_shares_of_one_generation_give_the_key() -> None:
    old, new = copies.both_generations()
    assert copies.gives_the_key([old["B"], old["C"]])
    assert not copies.gives_the_key([old["B"]])
    assert not copies.gives_the_key([new["D"], new["F"]])
    assert not copies.gives_the_key([old["A"], new["D"], new["E"]])
    assert not copies.refuse_each_other([new["D"], new["E"], new["F"]])
    assert len(list(copies.mixes(old.values(), new.values(), 2))) == 15


def test_failed_step_is_named() -> None:
    story = Story(Console(quiet=True))
    with story.step("first") as show:
        show("something")
    with pytest.raises(StepFailed, match="step 2, second: it does not hold"), story.step("second"):
        check(False, "it does not hold")
    assert [(title, output) for title, output, _ in story.steps] == [("first", ["something"])]


def test_failed_demo_names_the_step_and_its_log_without_a_traceback(monkeypatch, capsys, tmp_path) -> None:
    monkeypatch.setattr(demo, "Cluster", Mock(side_effect=StartError("no [vertex] today")))
    monkeypatch.setattr(signal, "signal", Mock())
    assert demo.main(["--run-dir", str(tmp_path)]) == 1
    assert capsys.readouterr().out.splitlines()[1:] == [
        "FAILED step 1, Four vertices and a relay start: no [vertex] today",
        f"The logs are in {tmp_path}",
    ]
    assert "Traceback" in (tmp_path / "demo.log").read_text()


def test_demo_deletes_only_the_folders_of_a_cluster_that_has_ended(monkeypatch, capsys, tmp_path) -> None:
    monkeypatch.setattr("cluster.cluster.open_servers", Mock(side_effect=StartError("no servers")))
    monkeypatch.setattr(signal, "signal", Mock())
    files = [tmp_path / "vertices/a/logs/web.log", tmp_path / "vertices/mine/notes.txt"]
    for file in files:
        file.parent.mkdir(parents=True)
        file.touch()
    with lock_run_dir(tmp_path):
        demo.main(["--run-dir", str(tmp_path)])
    assert "another cluster is running" in capsys.readouterr().out
    assert [file.exists() for file in files] == [True, True]
    demo.main(["--run-dir", str(tmp_path)])
    assert [file.exists() for file in files] == [False, True]


def slow_quorum(*stages: str) -> Mock:
    """Return a quorum whose moves report one of these stages each, and run out of time unless the key has moved."""

    def move(stage: str) -> Iterator[MoveProgress]:
        yield MoveProgress([], {stage: 1}, {}, {})
        if stage != "moved":
            raise TimeoutError

    return Mock(move=Mock(side_effect=map(move, stages)))


def test_slow_move_is_awaited_only_while_it_advances() -> None:
    assert move_while_it_advances(None, slow_quorum("waiting", "stored", "moved"), []).stages == {"moved": 1}
    with pytest.raises(TimeoutError):
        move_while_it_advances(None, slow_quorum("waiting", "stored", "stored", "moved"), [])


@contextmanager
def running_demo(run_dir: Path, option: str) -> Iterator[subprocess.Popen[str]]:
    """Start `vertex demo` with servers of its own."""
    command = [sys.executable, "manage.py", "demo", option, "--run-dir", str(run_dir)]
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(command, cwd=CHECKOUT, env=without_embedded_servers(), **output) as process:
        try:
            yield process
        finally:
            process.terminate()


@pytest.mark.check
@pytest.mark.timeout(1_200)
def test_demo_changes_a_quorum_and_keeps_the_consoles_open(tmp_path: Path) -> None:
    with running_demo(tmp_path, "--keep") as process:
        printed = "".join(takewhile(lambda line: "Ctrl-C" not in line, process.stdout))
        story = r"public key (\w{66}).*A: POST /ecdsa/reshare/existing-party → policy_validation_failed"
        story += r'.*A: POST /ecdsa/reshare/existing-party → {"key_id".*reshare_not_complete'
        story += r".*Django admin.*c leaves and d joins.*a .this vertex. confirmed.*c confirmed.*b erased its old share"
        story += r".*share_erased.*A, D signed.*is still \1"
        assert re.search(story + r"\nEvery step succeeded", printed, re.DOTALL), printed
        [user] = re.findall(r"Sign in as (\w+)", printed)
        [(url, password)] = re.findall(r"C  (\S+)/console/  (\S+)", printed)
        leaver = Operator(SimpleNamespace(name="c", url=url, admin_user=user, admin_password=password))
        assert leaver.ledger("") == ["erased"] * 3
        process.terminate()
        assert process.wait() == 0
    assert list(tmp_path.glob("vertices/*/keystore")) == []


@pytest.mark.long
@pytest.mark.timeout(1_800)
def test_demo_with_all_steps_succeeds(tmp_path: Path) -> None:
    with running_demo(tmp_path, "--all") as process:
        printed = process.stdout.read()
        assert process.wait() == 0, printed
    assert printed.endswith("Every step succeeded.\n")
    assert re.search(r"\b[1-9]\d* calls, 0 failed", printed), printed
    assert re.search(r"An auditor verifies.*Left: c\. Joined: d\..*all their old shares are erased", printed, re.DOTALL)
    assert re.search(r"D reports its share as missing.*the erasure is refused.*A, C signed", printed, re.DOTALL)
    through_one = ("replaces C with D", "Treasury")
    assert printed.index("existing-party") < min(map(printed.index, through_one))
    with_room = ("Using a room", "under a taproot key", "C's confirmation is held", "4 of 5 erased", "events: A ")
    assert max(map(printed.index, through_one)) < min(map(printed.index, with_room))
