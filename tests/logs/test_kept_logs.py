"""Tests of which logs stay after a failure. They run pytest on tests that fail on purpose."""

import os
import re
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

import pytest

from cluster.process import run
from tests.logs.collector import Collector, keeping_logs
from tests.suites.table import CHECKOUT

pytestmark = pytest.mark.long

INNER = """
import os, shutil, subprocess, time
from contextlib import contextmanager
import pytest
from cluster.process import spawn

@contextmanager
def server(folder, name):
    '''Run a process that has a keystore. Afterwards delete all its files, as embedded servers do.'''
    (folder / name / "keystore").mkdir(parents=True)
    (folder / name / "keystore/master.key").write_text("a secret")
    log = folder / name / "server.log"
    child = spawn(name, ["sh", "-c", f"echo {name} has started; exec sleep 600"], log=log, env=os.environ)
    while not log.read_text():
        time.sleep(0.01)
    try:
        yield child
    finally:
        child.kill()
        shutil.rmtree(folder / name)

@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    (folder / "cluster.json").write_text("a secret")
    with server(folder, "shared") as child, server(folder, "crashed") as crashed:
        crashed.kill()
        yield child

@pytest.fixture(scope="session")
def bad_setup(tmp_path_factory):
    with server(tmp_path_factory.mktemp("setup"), "unready"):
        raise RuntimeError

@pytest.fixture
def bad_teardown(tmp_path):
    with server(tmp_path, "stuck"):
        yield
    raise RuntimeError

def test_passes(tmp_path):
    with server(tmp_path, "innocent"):
        pass

def test_starts(shared):
    pass

def test_call(shared, tmp_path):
    subprocess.run("echo subprocess has started > other.log; echo a secret > token", shell=True, cwd=tmp_path)
    with server(tmp_path, "own"):
        assert False

def test_later(shared):
    with shared.log.open("a") as log:
        log.write("shared has gone on\\n")
    assert False

def test_setup(bad_setup):
    pass

def test_teardown(bad_teardown):
    pass

def test_without_processes():
    assert False

def test_crash(tmp_path):
    (tmp_path / "token").write_text("a secret")
    (tmp_path / "web.log").write_text("web has started\\n")
    os._exit(70)
"""
ALONE = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(CHECKOUT)}
PLUGIN = ("-p", "tests.logs.plugin", "-p", "no:cacheprovider")


@pytest.fixture
def inner(tmp_path):
    (tmp_path / "test_inner.py").write_text(INNER)
    return tmp_path / "test_inner.py"


def run_pytest(inner, chosen, *options):
    command = (sys.executable, "-m", "pytest", *PLUGIN, "-k", chosen, *options)
    environment = os.environ | ALONE | {"TMPDIR": str(inner.parent)}
    return subprocess.run(command, cwd=inner.parent, env=environment, capture_output=True, text=True).stdout


def contents(folder):
    return {str(file.relative_to(folder)): file.read_text() for file in Path(folder).rglob("*") if file.is_file()}


def test_failures_in_all_phases_keep_the_logs_of_their_processes_and_nothing_else(inner):
    printed = run_pytest(inner, "not without_processes and not test_crash")
    *in_reports, in_summary = re.findall(r"^The logs are kept in (.*)", printed, re.MULTILINE)
    assert in_reports == [in_summary] * 4
    assert contents(in_summary) == {
        "cluster0/shared/server.log": "shared has started\nshared has gone on\n",
        "cluster0/crashed/server.log": "crashed has started\n",
        "test_call0/own/server.log": "own has started\n",
        "test_call0/other.log": "subprocess has started\n",
        "setup0/unready/server.log": "unready has started\n",
        "test_teardown0/stuck/server.log": "stuck has started\n",
    }


def test_nothing_is_kept_for_tests_that_pass_or_have_no_processes(inner):
    printed = run_pytest(inner, "without_processes or passes")
    assert "1 failed, 1 passed" in printed
    assert ("logs are kept" in printed, list(inner.parent.glob("vertex-logs-*"))) == (False, [])


@pytest.mark.parametrize(("test", "log"), [("call", "test_call0/own/server.log"), ("crash", "test_crash0/web.log")])
def test_failed_xdist_worker_leaves_only_logs_and_names_their_folder(inner, test, log):
    printed = run_pytest(inner, f"test_{test}", "-p", "xdist.plugin", "-n", "1")
    [folder] = set(re.findall(r"^The logs are kept in (.*)", printed, re.MULTILINE))
    kept = contents(folder)
    assert log in kept
    assert [name for name, text in kept.items() if "has started" not in text] == []


@pytest.mark.parametrize("end", [0, 1, RuntimeError()], ids=repr)
def test_command_keeps_the_logs_of_its_deleted_folder_only_if_it_fails(tmp_path, monkeypatch, capsys, end):
    def main():
        with tempfile.TemporaryDirectory() as folder:
            run("echo", ["/bin/echo", "hello"], timeout=60, log=Path(folder, "echo.log"), env={})
        if isinstance(end, Exception):
            raise end
        return end

    monkeypatch.setattr("tests.logs.collector.LOGS", Collector())
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with pytest.raises(RuntimeError) if isinstance(end, Exception) else nullcontext():
        assert keeping_logs(main) == end
    assert list(contents(tmp_path).values()) == (["hello\n"] if end else [])
    assert capsys.readouterr().err == "".join(f"The logs are kept in {each}\n" for each in tmp_path.iterdir())
