"""The time from the start of a vertex to its first signature, with 100,000 keys in a real Vault.

Filling Vault takes 15 minutes and 3 GB of memory. The keys were never reshared; each reshared key costs one more read.
"""

import base64
import json
import secrets
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection
from typing import Any

import httpx
import psycopg
import redis

from cluster.caller import User
from cluster.cluster import CHECKOUT, Cluster
from cluster.process import python
from cluster.rundir import RunDir
from cluster.vault import KV, TRANSIT, Vault
from cluster.vertex import PROCESSES, Vertex
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.growth import Side
from tests.tools.bench.large_database import Size, fill, journal_names

PARTIES = 1  # the partner; `measure` adds the vertex that uses Vault
SIZE = Size(100_000, 1_000, 1_000)
BAR = 10.0  # times as long as a start with one key
PREFIX = "large"
WRITERS = 32  # Raft stores concurrent writes together
PATIENCE = 600.0


def measure(cluster: Cluster, size: Size = SIZE) -> Iterator[Figure]:
    """Fill Vault and the database, and yield how long the vertex takes to sign after each of two starts."""
    memory = RunDir(tmpfs=True)
    try:
        with closing(Vault(memory.path / "vault", "raft")) as vault, ThreadPoolExecutor(2) as pool:
            vault.mount()
            vertex = cluster.add_vertex(vault.role(PREFIX))
            side = Side(vertex, cluster.owner_url(vertex.name), User.at(cluster.vertices[0]), pool)
            vertex.stop()
            empty = _until_it_signs(vertex, side)
            vertex.stop()
            _fill(vault, cluster.owner_url(vertex.name), side.key_id, size)
            for name in ("start with Vault", "start with Vault that was just unsealed"):
                yield Figure(
                    name, _until_it_signs(vertex, side) / empty, "", BAR, {"keys": size.keys, "one key s": empty}
                )
                vertex.stop()
                vault.post("sys/seal")  # empties its caches
                vault.unseal()
    finally:
        memory.remove()


def _until_it_signs(vertex: Vertex, side: Side) -> float:
    with redis.Redis.from_url(vertex.redis_url) as client:
        client.flushdb()  # its heartbeats and its result of the last comparison would make it seem ready
    side.disconnect()
    begun = time.perf_counter()
    for process in PROCESSES:
        vertex.restart(process)
    while not vertex.ready:
        if vertex.dead or time.perf_counter() - begun > PATIENCE:
            raise RuntimeError(f"the vertex does not become ready:\n{vertex.children['worker'].tail()}")
        time.sleep(0.2)
    side.sign()
    return time.perf_counter() - begun


def _fill(vault: Vault, database_url: str, key_id: str, size: Size) -> None:
    say(f"making {size.keys} keys, each with three records and three keys in Vault")
    fill(database_url, key_id, size)
    with psycopg.connect(database_url) as connection:
        entries = [entry.replace(".", "/") for entry in journal_names(connection)]
    paths = _paths_of([f"{kind}/{entry}" for entry in entries for kind in ("share", "keygen", "stored")])
    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(partial(_write, vault), (paths[start::WRITERS] for start in range(WRITERS))))


def _paths_of(names: Sequence[str]) -> list[str]:
    """Ask the vertex's code for the paths of records, in a process of its own."""
    code = "import sys; from keystore.vault_paths import path_of; print(*map(path_of, sys.stdin.read().split()))"
    command, given = python("-c", code), " ".join(names)
    return subprocess.run(command, input=given, cwd=CHECKOUT, check=True, capture_output=True, text=True).stdout.split()


def _write(vault: Vault, paths: Sequence[str]) -> None:
    """Write a record and a data key for each path. The records are short, because a start only lists their names."""
    address = httpx.URL(vault.url)
    record = {"options": {"cas": 0}, "data": {"sealed": base64.b64encode(bytes(100)).decode()}}
    with closing(HTTPConnection(address.host, address.port, timeout=PATIENCE)) as connection:  # httpx is slower

        def post(path: str, body: dict[str, Any]) -> None:
            connection.request("POST", f"/v1/{path}", json.dumps(body).encode(), {"X-Vault-Token": vault.root_token})
            response = connection.getresponse()
            text = response.read()
            if response.status >= HTTPStatus.BAD_REQUEST and b"check-and-set" not in text:  # the real key has records
                raise RuntimeError(f"Vault refuses {path}: {text!r}")

        for path in paths:
            post(f"{KV}/data/{PREFIX}/records/{path}", record)
            post(f"{TRANSIT}/keys/{PREFIX}-{secrets.token_hex(16)}", {})
