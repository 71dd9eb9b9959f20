"""Tests of the demo: its check of Ethereum transactions, its exit code if a step fails, and a complete run."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from coincurve import PrivateKey
from rich.console import Console

from cluster.cluster import CHECKOUT
from cluster.demo import __main__ as demo
from cluster.demo import copies
from cluster.demo.account import Account
from cluster.demo.story import StepFailed, Story, check
from cluster.process import StartError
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


def test_demo_fails_when_a_step_fails(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    class Broken:
        def __init__(self, *_: object, **__: object) -> None:
            raise StartError("no vertex today")

    monkeypatch.setattr(demo, "Cluster", Broken)
    monkeypatch.setattr(sys, "argv", ["demo"])
    assert demo.main() == 1
    assert "FAILED step 1, Six vertices and a relay start: no vertex today" in capsys.readouterr().out


@pytest.mark.timeout(1_200)
def test_complete_demo_succeeds(tmp_path: Path) -> None:
    """Run the whole demo with servers of its own."""
    environment = {name: value for name, value in os.environ.items() if name not in ("DATABASE_URL", "REDIS_URL")}
    ran = subprocess.run(
        [sys.executable, "-m", "cluster.demo", "--run-dir", str(tmp_path)],
        cwd=CHECKOUT,
        env=environment | {"PYTHONPATH": str(CHECKOUT / "client" / "src")},
        capture_output=True,
        text=True,
        timeout=1_100,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert ran.stdout.endswith("Every step succeeded.\n")
    through_one = ("One call to A replaces C by D", "Treasury", "C: pending ", "→ confirmed ", "→ erased ")
    with_room = ("With a room", "under a taproot key", "not complete, nobody signs", "4 of 5 erased", "events: A ")
    assert max(map(ran.stdout.index, through_one)) < min(map(ran.stdout.index, with_room))
