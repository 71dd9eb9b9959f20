"""Tests of `vertex worker`, with a program in place of Celery that runs the statements which a test sends it."""

import multiprocessing.connection
import os
import signal
import socket

import pytest
from django.conf import settings

from cluster.process import python, spawn
from keys.exports.whole_key import ExportHandler
from keys.signing.handler import SignHandler
from node.replacement import _follow_supervisor
from peers.kits.handler import KitHandler
from vertex import supervisor

SUPERVISOR = """
import sys
from vertex import supervisor
supervisor._POLL = 0.005
supervisor.GRACE = supervisor.REPLACEMENT_GRACE = float(sys.argv[1])
sys.exit(supervisor.Supervisor([sys.executable, "-S", "-c", *sys.argv[2:]]).run())
"""
WORKER = f"""
import os, signal, socket, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
channel = int(os.environ["{supervisor.CHANNEL}"])
test = socket.socket()
test.connect(("127.0.0.1", int(sys.argv[1])))
while line := test.recv(200):
    test.sendall(str(eval(line)).encode())
"""


class FakeWorker:
    def __init__(self, connection):
        self.connection = connection
        connection.settimeout(30)

    def run(self, expression):
        """Return the value as text, or empty text if the worker ends."""
        self.connection.sendall(expression.encode())
        return self.connection.recv(200).decode()

    def say(self, message):
        self.run(f"os.write(channel, {message})")

    def is_left_alone(self):
        return self.run("signal.sigtimedwait([signal.SIGTERM], 0.05)") == "None"

    def gets_sigterm(self):
        return self.run("signal.sigwait([signal.SIGTERM]).name") == "SIGTERM"


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        yield listener


@pytest.fixture
def grace():
    return 600


@pytest.fixture
def parent(listener, tmp_path, grace):
    command = python("-S", "-c", SUPERVISOR, str(grace), WORKER, str(listener.getsockname()[1]))
    env = {"GLIBC_TUNABLES": "glibc.malloc.arena_max=2"}
    child = spawn("supervisor", command, log=tmp_path / "log", env=env, cwd=settings.BASE_DIR)
    yield child
    child.kill()


@pytest.fixture
def next_worker(parent, listener, request):
    def accept():
        connection, _ = listener.accept()
        request.addfinalizer(connection.close)
        return FakeWorker(connection)

    return accept


@pytest.fixture
def overlap(next_worker):
    old = next_worker()
    old.say(supervisor.READY + supervisor.REPLACE)
    return old, next_worker()


def test_worker_overwrites_freed_memory_and_keeps_other_tunables(next_worker):
    tunables = "glibc.malloc.arena_max=2:glibc.malloc.perturb=165:glibc.malloc.tcache_count=0"
    worker = next_worker()
    assert [worker.run(f"os.environ['{name}']") for name in ("PYTHONMALLOC", "GLIBC_TUNABLES")] == ["malloc", tunables]


def test_old_worker_is_stopped_only_when_its_successor_is_ready(overlap, next_worker):
    old, new = overlap
    assert old.is_left_alone()
    new.say(supervisor.READY + supervisor.REPLACE)
    assert old.gets_sigterm()
    old.run("os._exit(0)")
    assert next_worker().is_left_alone()
    assert new.is_left_alone()


def test_old_worker_outlives_a_failing_successor_and_can_ask_again(parent, overlap, next_worker):
    old, new = overlap
    new.run("os._exit(3)")
    assert old.is_left_alone()
    old.say(supervisor.REPLACE)
    next_worker().say(supervisor.READY)
    assert old.gets_sigterm()
    assert "status 3" in parent.tail()


def test_successor_that_dies_while_the_old_worker_stops_is_replaced(overlap, next_worker):
    old, new = overlap
    new.say(supervisor.READY)
    assert old.gets_sigterm()
    new.run("os._exit(3)")
    assert next_worker().is_left_alone()


@pytest.mark.parametrize(
    "target", ["os.kill(os.getppid(), 1)", "[os.kill(pid, 1) for pid in (os.getppid(), os.getpid())]"]
)
def test_sighup_asks_for_a_successor_and_ends_no_worker(next_worker, target):
    old = next_worker()
    old.run("signal.signal(signal.SIGHUP, lambda *_: os._exit(1))")  # Celery's handler would restart it
    old.say(supervisor.READY)
    assert old.run(target)
    new = next_worker()
    assert old.is_left_alone()
    new.say(supervisor.READY)
    assert old.gets_sigterm()


def test_sighup_waits_for_a_starting_worker(listener, next_worker):
    old = next_worker()
    old.run("os.kill(os.getppid(), signal.SIGHUP)")
    assert multiprocessing.connection.wait([listener], 0.5) == []  # select() fails for descriptors above 1023
    old.say(supervisor.READY)
    assert next_worker().is_left_alone()


@pytest.mark.parametrize("log", ["os.pipe()[1]", "os.open('/dev/full', os.O_WRONLY)"], ids=["closed pipe", "full disk"])
def test_supervisor_survives_a_failed_log_write(listener, tmp_path, log):
    program = f"import os; os.dup2({log}, 2); os.closerange(3, 99)\n{SUPERVISOR}"
    command = python("-S", "-c", program, "600", WORKER, str(listener.getsockname()[1]))
    parent = spawn("supervisor", command, log=tmp_path / "log", env={}, cwd=settings.BASE_DIR)
    try:
        with listener.accept()[0] as connection:
            old = FakeWorker(connection)
            for message in (supervisor.READY + supervisor.REPLACE, supervisor.REPLACE):
                old.say(message)
                with listener.accept()[0] as successor:
                    FakeWorker(successor).run("os._exit(3)")
        assert parent.popen.wait(30) in (0, 3)
    finally:
        parent.kill()


@pytest.mark.parametrize("grace", [0])
def test_hanging_old_worker_is_killed(overlap):
    old, new = overlap
    new.say(supervisor.READY)
    assert old.connection.recv(1) == b""
    assert new.is_left_alone()


@pytest.mark.parametrize("grace", [0])
def test_stopping_supervisor_never_kills_a_starting_worker(parent, overlap):
    old, new = overlap
    parent.terminate()
    assert old.connection.recv(1) == b""
    assert new.gets_sigterm()
    assert new.is_left_alone()
    new.run("os._exit(0)")
    assert parent.popen.wait(30) == 0


@pytest.mark.parametrize(("end", "status"), [("os._exit(3)", 3), ("signal.raise_signal(signal.SIGKILL)", 137)])
def test_supervisor_exits_with_the_status_of_its_only_worker(parent, next_worker, end, status):
    next_worker().run(end)
    assert parent.popen.wait(30) == status


def test_both_workers_notice_a_killed_supervisor(parent, overlap):
    parent.terminate(signal.SIGKILL)
    assert [worker.run("os.read(channel, 1)") for worker in overlap] == ["b''"] * 2


def test_worker_without_its_supervisor_shuts_down(monkeypatch):
    sent = []
    monkeypatch.setattr(os, "kill", lambda *arguments: sent.append(arguments))
    ours, theirs = socket.socketpair()
    theirs.close()
    with ours:
        _follow_supervisor(ours)
    assert sent == [(os.getpid(), signal.SIGTERM)]


@pytest.mark.parametrize("handler", [SignHandler, ExportHandler, KitHandler])
def test_replacement_waits_for_protocols_that_cannot_change_workers(handler):
    assert handler.time_limit.total_seconds() < supervisor.REPLACEMENT_GRACE
