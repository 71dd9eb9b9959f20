"""Tests of the installation of the Ethereum programs, and of their locks."""

import json
import re
from pathlib import Path

import pytest

from cluster import programs as cached
from cluster.process import StartError
from tests.ethereum.chain import DOLLAR, Chain, new_address
from tests.ethereum.programs import LOCKS
from tests.programs import Project, once, run_installer


def test_locks_have_a_hash_for_each_package_and_name_no_registry() -> None:
    packages = json.loads((LOCKS / "package-lock.json").read_text())["packages"]
    assert packages.pop("")["dependencies"] == json.loads((LOCKS / "package.json").read_text())["dependencies"]
    assert [name for name, each in packages.items() if "resolved" in each or "integrity" not in each] == []
    for lock in (LOCKS / "web3.lock", *LOCKS.glob("node-*.json")):
        assert "://" not in lock.read_text()
    assert re.search(r"^web3==\S+ \\\n +--hash=sha256:", (LOCKS / "web3.lock").read_text(), re.MULTILINE)


def test_failed_installation_shows_the_cause_and_is_repeated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cached, "cache_folder", lambda: tmp_path)

    def run_script(script: str) -> Path:
        def make(folder: Path, lock: int) -> None:
            folder.mkdir()
            run_installer(["sh", "-c", script], lock, cwd=folder)

        return once("some", [], make)

    with pytest.raises(StartError, match=r"\(some\) are not installed.* no network$"):
        run_script("touch half; echo no network >&2; exit 1")
    assert sorted(path.name for path in run_script("touch whole").iterdir()) == ["complete", "whole"]


def test_forge_runs_a_script_without_compiling_again(project: Project, chain: Chain, token: str) -> None:
    recipient = new_address()
    script = ["forge", "script", "Pay", "--sig=run(address,address,uint256)", token, recipient, DOLLAR]
    output = project.run(*script, "--unlocked", "--broadcast", f"--sender={chain.bank}", f"--rpc-url={chain.url}")
    assert chain.balance(recipient, token) == DOLLAR
    assert "compilation skipped" in output
