"""Tests of `python -m vertex.probe`, which checks whether the process of a container is healthy."""

import os
import subprocess
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest

from vertex import probe


@pytest.fixture(autouse=True)
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(probe, "FILE", tmp_path / "alive")
    monkeypatch.setattr(probe, "STARTED", tmp_path / "started")
    return tmp_path / "alive"


class Web(BaseHTTPRequestHandler):
    status = 200

    def do_GET(self) -> None:
        self.send_response(self.status if self.path == "/health/live" else 404)
        self.end_headers()


@pytest.fixture
def web(monkeypatch: pytest.MonkeyPatch) -> Iterator[HTTPServer]:
    with HTTPServer(("127.0.0.1", 0), Web) as server:
        monkeypatch.setitem(probe.PORTS, "web", server.server_port)
        Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def test_web_is_healthy_while_it_answers(web: HTTPServer, monkeypatch: pytest.MonkeyPatch) -> None:
    assert (probe.works("web"), probe.has_started("web")) == (True, False)
    monkeypatch.setattr(Web, "status", 503)
    assert not probe.works("web")


def test_web_is_not_healthy_if_nothing_listens(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(probe.PORTS, "web", 1)
    assert not probe.works("web")


def test_worker_is_healthy_while_it_updates_its_file(file: Path) -> None:
    assert not probe.works("worker")
    probe.touch()
    assert probe.works("worker")
    silent = time.time() - probe.LONGEST_SILENCE - 1
    os.utime(file, (silent, silent))
    assert not probe.works("worker")


def test_heartbeat_from_before_the_containers_start_does_not_count(monkeypatch: pytest.MonkeyPatch) -> None:
    probe.touch()
    os.utime(probe.FILE, (time.time() - 5,) * 2)
    assert probe.works("worker")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as first_process:
        monkeypatch.setattr(probe, "INIT_STAT", Path(f"/proc/{first_process.pid}/stat"))
        assert not probe.works("worker")
    assert probe.works("worker"), "a host may hide other users' processes"


def test_start_counts_for_the_whole_life_of_its_container_and_no_longer(monkeypatch: pytest.MonkeyPatch) -> None:
    probe.touch()
    assert not probe.has_started("worker")
    probe.mark_started()
    boot_clock = time.clock_gettime(time.CLOCK_BOOTTIME)
    monkeypatch.setattr(time, "clock_gettime", lambda _: boot_clock + 600)
    for container_age, has_started in ((660, True), (599, False)):
        monkeypatch.setattr(probe, "_container_age", lambda age=container_age: age)
        assert (probe.works("worker"), probe.has_started("worker")) == (True, has_started)


def test_start_still_counts_after_the_clock_has_stepped_forward(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probe, "_container_age", lambda: 60)
    probe.mark_started()
    os.utime(probe.STARTED, (time.time() - 3600,) * 2)
    probe.touch()
    assert probe.has_started("worker")
