"""Tests that a real Celery worker loses no work after SIGTERM. Its tasks and signatures are stand-ins."""

import os
from uuid import uuid4

import pytest
import redis
from django.conf import settings

from cluster.peers import wait_until
from cluster.process import python, spawn
from tests.drill.test_broker import send_task
from tests.vertex.servers import valkey

WORKER = """
import sys, time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock
import django
from vertex.celery import Consumer, app
django.setup()
from keys.sessions.turns import Turns
from node import worker
folder = Path(sys.argv[1])
worker._prepare = worker.keystore = worker.MarkKeeper = worker.Replacement = Mock()

def wait_for(name):
    while not (folder / name).exists():
        time.sleep(0.02)

@app.task(name="touch")
def touch(path):
    Path(path).touch()
    wait_for("release")

def sign(*_):
    (folder / "signing").touch()
    wait_for("shut down")
    time.sleep(1)  # Python begins to exit, unless the worker waits for this thread
    ThreadPoolExecutor().submit((folder / "signed").touch).result()  # like the name lookup of a rule server

def stop(consumer, stop=Consumer.stop):
    channel = consumer.task_consumer.channel
    if channel._in_poll and consumer.pool.limit > 1:  # let the request expire, to replace it with a longer one
        channel.client.connection.read_response()
    if consumer.pool.limit > 1:
        channel._brpop_start(timeout=60)
        app.send_task("touch", args=[str(folder / "late")], queue="life")
    stop(consumer)
    (folder / "shut down").touch()

Turns.run, Consumer.stop = sign, stop
app.worker_main(["worker", "--pool=threads", f"--concurrency={sys.argv[2]}", "--prefetch-multiplier=1"])
"""
LIFE = f"{settings.VERTEX_NAME}:life"


@pytest.fixture
def port():
    with valkey() as port:
        yield port


@pytest.fixture
def server(port):
    with redis.Redis("127.0.0.1", port) as server:
        yield server


@pytest.fixture
def start(port, tmp_path, request):
    def start(threads):
        env = os.environ | {"REDIS_URL": f"redis://127.0.0.1:{port}/0"}
        command = python("-c", WORKER, tmp_path, str(threads))
        worker = spawn("worker", command, log=tmp_path / "worker.log", env=env, cwd=settings.BASE_DIR)
        request.addfinalizer(worker.kill)
        return worker

    return start


def test_running_signature_can_still_use_thread_pools(start, server, tmp_path):
    worker = start(threads=1)
    server.rpush(f"{settings.VERTEX_NAME}:queue:sign", uuid4().bytes)
    wait_until((tmp_path / "signing").exists, "the signature")
    worker.terminate()
    assert worker.popen.wait(60) == 0
    assert (tmp_path / "signed").exists(), worker.tail()


def test_task_that_arrives_during_the_shutdown_is_returned_while_others_still_run(start, server, port, tmp_path):
    worker = start(threads=2)
    send_task(port, tmp_path / "running")
    wait_until((tmp_path / "running").exists, "the first task")
    worker.terminate()
    wait_until((tmp_path / "shut down").exists, "the consumer's end")
    assert server.llen(LIFE) == 1
    (tmp_path / "release").touch()
    assert (worker.popen.wait(60), server.llen(LIFE)) == (0, 1)


def test_delayed_and_prefetched_tasks_are_returned(start, server, port, tmp_path):
    worker = start(threads=1)
    send_task(port, tmp_path / "delayed", countdown=3600)
    send_task(port, tmp_path / "running")
    send_task(port, tmp_path / "prefetched")
    wait_until(lambda: server.llen(LIFE) == 0, "the delivery of all tasks")
    worker.terminate()
    wait_until((tmp_path / "shut down").exists, "the consumer's end")
    (tmp_path / "release").touch()
    assert worker.popen.wait(60) == 0
    assert server.llen(LIFE) == (1 if (tmp_path / "prefetched").exists() else 2)
