"""Tests that a Celery worker with the vertex's settings receives tasks again after its Valkey has failed."""

import os
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from celery import Celery
from django.conf import settings

from cluster.embedded import until
from cluster.process import python, spawn
from tests.faults.wire import Wire
from tests.vertex.servers import demote, valkey

# The worker has one task, which creates a file, and doesn't use the database.
WORKER = """
from pathlib import Path
from vertex.celery import app
app.conf.CELERY_IMPORTS = []
@app.task(name="touch")
def touch(path):
    Path(path).touch()
app.worker_main(["worker", "--pool=threads", "--without-mingle", "--without-gossip"])
"""
FAILURES: dict[str, Callable[[Wire, int], None]] = {
    "silent connections": lambda wire, port: wire.silence(),
    "replica": lambda wire, port: demote(port),
}


@pytest.mark.parametrize("fail", FAILURES.values(), ids=FAILURES)
def test_worker_follows_its_address_to_a_new_primary(tmp_path: Path, fail: Callable[[Wire, int], None]) -> None:
    with valkey() as old, valkey() as new, Wire(("127.0.0.1", old)) as wire:
        env = os.environ | {"REDIS_URL": f"redis://127.0.0.1:{wire.port}/0"}
        worker = spawn("worker", python("-c", WORKER), log=tmp_path / "log", env=env, cwd=settings.BASE_DIR)

        def run_task(port: int) -> None:
            """Send a task until it has run, as the sweep does. A worker loses one whose receipt it can't record."""
            done = tmp_path / str(port)
            with Celery(broker=f"redis://127.0.0.1:{port}/0", set_as_current=False, fixups=[]) as app:
                app.conf.broker_transport_options = settings.CELERY_BROKER_TRANSPORT_OPTIONS

                def has_run() -> bool:
                    app.send_task("touch", args=[str(done)], queue="life")
                    time.sleep(0.5)
                    return done.exists()

                until(has_run, worker, timeout=40)

        try:
            run_task(old)
            wire.target = ("127.0.0.1", new)
            fail(wire, old)
            run_task(new)
            assert worker.running
        finally:
            worker.kill()
