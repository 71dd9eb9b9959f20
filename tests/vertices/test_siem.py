"""A test of a real vertex whose `listen` is killed while it feeds a SIEM, and whose SIEM is down for a while."""

import json
import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import httpx
import psycopg
import pytest

from cluster.cluster import CHECKOUT, Cluster
from cluster.vertex import Vertex
from tests.keys.notifications.webhooks.receiver import Receiver
from tests.vertices.outside import keygen, new_party, sign, until

pytestmark = pytest.mark.long

SECRET = "the-token-of-the-siem"


class Siem(Receiver):
    """A receiver that closes each connection unread unless `is_up`. Its answers wait for `may_answer`."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.is_up, self.may_answer = True, threading.Event()
        self.may_answer.set()
        self.server.verify_request = lambda *_: self.is_up
        self.before_answer = self.may_answer.wait

    def received(self) -> bytes:
        return b"".join(request.body for request in self.requests)

    def numbers(self) -> list[int]:
        return [json.loads(line)["seq"] for line in self.received().splitlines()]


@pytest.fixture
def siem() -> Iterator[Siem]:
    made = Siem()
    yield made
    made.may_answer.set()
    made.close()


@pytest.fixture
def vertex(cluster: Cluster, siem: Siem, tmp_path: Path) -> Iterator[Vertex]:
    (tmp_path / "header").write_text(f"Authorization: Bearer {SECRET}\n")
    added = cluster.add_vertex({"VERTEX_SIEM_URL": siem.url, "VERTEX_SIEM_HEADER_FILE": str(tmp_path / "header")})
    yield added
    cluster.destroy_vertex(added.name)


def backlog(vertex: Vertex) -> float:
    text = httpx.get(
        f"{vertex.url}/metrics", headers={"Authorization": f"Bearer {vertex.admin_token}"}, timeout=60
    ).text
    return float(re.search(r"^vertex_siem_backlog_events (\S+)$", text, re.MULTILINE)[1])


def stored(vertex: Vertex, query: str) -> object:
    with psycopg.connect(vertex.database_url) as database:
        return database.execute(query).fetchone()[0]


def test_all_events_arrive_in_order_although_listen_is_killed_and_the_siem_is_down(
    cluster: Cluster, vertex: Vertex, siem: Siem, tmp_path: Path
) -> None:
    parties = [new_party(each.url, each.admin_token, "ed25519") for each in (vertex, cluster.vertex("a"))]
    keygen(parties, 2)
    until(lambda: backlog(vertex), 0)

    # The SIEM has read a batch, but `listen` is killed before the answer. Signatures don't wait for it.
    siem.may_answer.clear()
    sign(parties)
    until(lambda: siem.numbers()[-1] > stored(vertex, "SELECT seq FROM audit_siemcursor"), True)
    sign(parties)
    os.killpg(vertex.pids["listen"], signal.SIGKILL)
    siem.is_up = False
    vertex.restart("listen")
    siem.may_answer.set()

    # It is killed again while the SIEM is down, and events are recorded while no `listen` runs.
    until(lambda: "connection failed" in stored(vertex, "SELECT error FROM audit_siemcursor"), True)
    cluster.wait_ready()
    sign(parties)
    vertex.kill("listen")
    new_party(vertex.url, vertex.admin_token)
    assert backlog(vertex) >= 4
    siem.is_up = True
    vertex.restart("listen")
    last = stored(vertex, "SELECT max(seq) FROM audit_event")
    digest = stored(vertex, f"SELECT hash FROM audit_event WHERE seq = {last}")
    until(lambda: backlog(vertex), 0)

    numbers = siem.numbers()
    assert list(dict.fromkeys(numbers))[:last] == list(range(1, last + 1))
    assert len(numbers) > len(set(numbers)), "the batch without an answer was sent again"
    assert {request.headers["authorization"] for request in siem.requests} == {f"Bearer {SECRET}"}
    assert SECRET not in (vertex.log_dir / "listen.log").read_text()

    (tmp_path / "siem.jsonl").write_bytes(siem.received())
    [documented] = re.findall(
        r"^sed .*siem\.jsonl.*$", (CHECKOUT / "docs/reference/event-log.md").read_text(), re.MULTILINE
    )
    subprocess.run(["bash", "-c", documented], cwd=tmp_path, check=True)
    command = [sys.executable, "-m", "audit.verify", tmp_path / "log.jsonl", "--head", f"{last}:{digest.hex()}"]
    verified = subprocess.run(command, cwd=CHECKOUT, env=vertex.worker_env, capture_output=True, text=True)
    assert verified.returncode == 0, verified.stdout + verified.stderr
    assert siem.received().count(b'"action":"sign.released"') >= 3
