"""Vertices in this process, each with its database, its keystore and the threads of `web`, `worker` and `listen`."""

import os
import random
import sys
import threading
import time
from collections import defaultdict
from contextlib import contextmanager
from functools import cache, partial
from itertools import count
from types import SimpleNamespace
from weakref import WeakValueDictionary

import psycopg
import redis
import structlog
from django.conf import settings
from django.db import connection

from keys.receipts import vertex_signatures
from keys.safeguards import host_changes
from keys.sessions import inboxes, move_batches, relay_health, relays, signature_queue, turns
from keystore import opening
from node import jobs, news, worker
from node.safely import call_safely
from peers import delivery, own_keys
from peers.letters import letterboxes
from tests.api import Api
from tests.life import RELAY
from tests.outside_calls.node import ChainNode
from tests.outside_calls.relay import API_KEY, LocalRelay
from tests.outside_calls.scheduler import Scheduler
from tests.outside_calls.seams import Seams
from tests.shortcuts import SHARED_TRANSFERS
from vertex import liveness
from vertex.celery import app
from vertex.postgres.pool import Pool

log = structlog.get_logger()
SECOND_RELAY = "http://second.test"
# The functions of the time read the sequence `clock`, in microseconds. They hide those of `pg_catalog`.
_SIMULATED_CLOCK = """
    CREATE SEQUENCE clock;
    CREATE FUNCTION clock_timestamp() RETURNS timestamptz LANGUAGE plpgsql
        AS 'BEGIN RETURN to_timestamp(nextval(''public.clock'') / 1e6); END';
    CREATE FUNCTION now() RETURNS timestamptz LANGUAGE plpgsql STABLE
        AS 'BEGIN RETURN to_timestamp(pg_sequence_last_value(''public.clock'') / 1e6); END';
    CREATE FUNCTION statement_timestamp() RETURNS timestamptz LANGUAGE sql STABLE AS 'SELECT public.now()'"""
_DEFAULT_TIMES = "SELECT table_name, column_name FROM information_schema.columns WHERE column_default ~ '_timestamp'"
_TABLES = "SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename !~ '^(auth|django)_'"
_AGE_KEYS = """for _, key in ipairs(redis.call('KEYS', ARGV[1])) do
                 local left = redis.call('PTTL', key)
                 if left > 0 then redis.call('PEXPIRE', key, left - ARGV[2]) end
               end"""
_CELERY_WORKER = SimpleNamespace(
    pool=SimpleNamespace(limit=8),
    app=SimpleNamespace(amqp=SimpleNamespace(queues=SimpleNamespace(consume_from=[signature_queue.NAME, "protocol"]))),
)


class Vertex:
    """One vertex. The test reads its database with `rows`, which no fault hits."""

    def __init__(self, name, scheduler, folder):
        self.name, self.keystore, self._scheduler = name, folder / name, scheduler
        self._relay_health = defaultdict(relay_health._Store)  # by process
        template = connection.settings_dict["NAME"]
        self._database, self._pool, self.batches = f"{template}_simulated_{name}", Pool(16), WeakValueDictionary()
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as owner:
            owner.execute(f'CREATE DATABASE "{self._database}" TEMPLATE "{template}"')
            owner.execute(f'ALTER DATABASE "{self._database}" SET search_path = public, pg_catalog')
            # A thread can't get a lock that another one holds while it waits, because only one of them runs.
            owner.execute(f"ALTER DATABASE \"{self._database}\" SET lock_timeout = '20s'")
        self._sql = psycopg.connect(os.environ["DATABASE_URL"], dbname=self._database, autocommit=True)
        self._sql.execute(_SIMULATED_CLOCK)
        for table, column in self.rows(_DEFAULT_TIMES):
            self._sql.execute(f"ALTER TABLE {table} ALTER {column} SET DEFAULT now()")
        self._redis = redis.ConnectionPool.from_url(settings.REDIS_URL, protocol=2).make_connection()
        self._database_time, self._redis_lead = 0.0, self._lead()

    def close(self):
        self._pool.close()
        self._sql.close()
        self._redis.disconnect()
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as owner:
            owner.execute(f'DROP DATABASE "{self._database}" WITH (FORCE)')

    def rows(self, query, *parameters):
        return self._sql.execute(query, parameters or None).fetchall()

    def values(self, query, *parameters):
        return [value for (value,) in self.rows(query, *parameters)]

    def command(self, *command):
        self._redis.send_command(*command)
        return self._redis.read_response()

    def length_of(self, name):
        return self.command("LLEN", name)

    def become(self):
        """Give the present thread this vertex's settings and database, and set the database's clock."""
        if self.name != settings.VERTEX_NAME:
            settings.VERTEX_NAME, settings.VERTEX_KEYSTORE = self.name, str(self.keystore)
            opening._read_settings.cache_clear()
        move_batches._batches = self.batches
        relay_health._store = self._relay_health[self._scheduler.current.process]
        connection.settings_dict, connection._pool = connection.settings_dict | {"NAME": self._database}, self._pool
        if (now := self._scheduler.now) != self._database_time:
            self._database_time = now
            self.rows("SELECT setval('clock', %s)", int(now * 1e6))

    def age_redis(self):
        """Let the keys in Redis expire by the simulated clock, which runs faster or slower than the real one."""
        if abs(gained := self._lead() - self._redis_lead) > 0.1:
            self.command("EVAL", _AGE_KEYS, 0, f"{self.name}:*", int(1000 * gained))
            self._redis_lead += gained

    def _lead(self):
        return self._scheduler.now - time.perf_counter()

    # --- its processes ---

    def start(self, process, work):
        return self._scheduler.start(work, self, process)

    def run(self, process, work):
        return self._scheduler.join(self.start(process, work))[0]

    def call(self, token, route, body=None, **headers):
        """Return the response to an HTTP request."""
        self.age_redis()  # or the heartbeats expire in real time during many calls that don't use Redis
        return self.run("web", partial(Api(token).call, route, body, **headers))

    def run_task(self, name, arguments, countdown):
        def run():
            if countdown:
                time.sleep(countdown)
            try:
                app.tasks[name].run(*arguments)
            except Exception:  # as Celery does
                log.exception("task_failed", task=name)

        self.start("worker", run)

    def prepare(self):
        """Store in Redis and at the relay what a vertex has there once it runs."""
        liveness.set_reconciled(True)
        for process in "worker", "listen":
            self.command("SET", f"{self.name}:heartbeat:{process}", 1, "EX", liveness.ALIVE_FOR)
        letterboxes.letterboxes_task()

    def boot(self):
        """Start the loops of the worker and of `listen`, as they are just after a sweep and a heartbeat."""
        self.start("worker", self._boot_worker)
        for process in "worker", "listen":
            self.start(process, partial(_beat, process))
        for url in relays.urls():
            self.start("listen", partial(_follow, url))
        self.start("listen", self._sweep)

    def _boot_worker(self):
        turns._share_threads(_CELERY_WORKER)
        turns._start_runners(_CELERY_WORKER)
        delivery._start_readers(_CELERY_WORKER)

    def _sweep(self):
        for number in count(1):
            time.sleep(settings.VERTEX_SWEEP)
            call_safely(partial(jobs.run_jobs, jobs.due_jobs(number)))

    # --- the state with which each run begins ---

    def save(self):
        self._files = {file: file.read_bytes() for file in self.keystore.rglob("*") if file.is_file()}
        tables = self.values(_TABLES)
        copies = "".join(f"CREATE TABLE saved.{each} AS TABLE {each};" for each in tables)
        self._sql.execute(f"CREATE SCHEMA saved; {copies}")
        filled = [each for each in tables if self.rows(f"SELECT FROM {each} LIMIT 1")]
        deletions = "".join(f"DELETE FROM {each};" for each in tables)
        insertions = "".join(f"INSERT INTO {each} TABLE saved.{each};" for each in filled)
        self._sql.execute(f"CREATE PROCEDURE restore() LANGUAGE plpgsql AS 'BEGIN {deletions} {insertions} END'")
        for table in "audit_event", "audit_audithead":
            self._sql.execute(f"DROP TRIGGER append_only ON {table}")

    def restore(self):
        self._sql.execute("CALL restore()")
        self._relay_health.clear()
        for file in self.keystore.rglob("*"):
            if file.is_file() and file not in self._files:
                file.unlink()
        for file, content in self._files.items():
            if not file.exists() or file.read_bytes() != content:
                file.write_bytes(content)
        self._database_time, self._redis_lead = 0.0, self._lead()


def _follow(url):
    while not (addresses := call_safely(partial(inboxes.inboxes_at, url))):  # `listen` starts again after an outage
        time.sleep(1)
    news.follow_relay(url, addresses[0], threading.Event())


def _beat(process):
    time.sleep(liveness.BEAT_EVERY)
    liveness.start_heartbeat(process)


class World:
    """The vertices a to d, two relays and a chain's node.

    `slow` makes vertices slow for the rest of a run: it maps a name to the least and most seconds that a letter takes.
    """

    def __init__(self, folder, patch):
        self.scheduler = Scheduler(resume=lambda thread: thread.vertex and thread.vertex.become())
        self.vertices = {name: Vertex(name, self.scheduler, folder) for name in "abcd"}
        self.relay = LocalRelay(settings.REDIS_URL, self.scheduler, patch)
        self.second_relay = LocalRelay(settings.REDIS_URL, self.scheduler, patch, prefix="other:")
        self.slow = {}
        patch.setattr(delivery, "deliver", partial(self._deliver, delivery.deliver))
        self.node, self.seams, self._patch = ChainNode(), Seams(self.scheduler), patch
        self._random = random.Random()
        self.seams.install(patch, {RELAY: self.relay, SECOND_RELAY: self.second_relay}, self.node)
        self.scheduler.install(patch)
        changed = {"VERTEX_RELAY_URL": RELAY, "VERTEX_RELAY_API_KEY": API_KEY, "VERTEX_NAME": "", "VERTEX_KEYSTORE": ""}
        for name, value in (changed | {"VERTEX_ETHEREUM_NODES": {1: "http://node.test"}}).items():
            patch.setattr(settings, name, value)
        patch.setattr("mpc.setup.base", SHARED_TRANSFERS)
        patch.setattr("vertex.probe.touch", lambda: None)
        patch.setattr("os.fsync", lambda file: None)
        patch.setattr("os.urandom", self._random.randbytes)  # ids decide the order of rows and of parties
        patch.setattr("random._urandom", self._random.randbytes)
        for module, name in (move_batches, "_batches"), (relay_health, "_store"):
            patch.setattr(module, name, getattr(module, name))
        # A thread that waits for a real lock never passes its turn, so each signature writes its own mark.
        patch.setattr(host_changes, "mark_commits", host_changes._write_mark)
        patch.setattr(turns, "_turns", dict(turns._turns))
        patch.setattr("vertex.list_reader.ListReader.end_with_worker", lambda reader: None)
        for cached in inboxes._stored, own_keys._keys_in, vertex_signatures._private_key:
            _cache_by_vertex(cached, patch)

    def _deliver(self, deliver, *letter):
        if delays := self.slow.get(settings.VERTEX_NAME):
            time.sleep(self._random.uniform(*delays))
        deliver(*letter)

    def close(self):
        self.relay.close()
        self.second_relay.close()
        for vertex in self.vertices.values():
            vertex.close()
        opening._read_settings.cache_clear()

    @contextmanager
    def installed(self):
        """Run all vertices with empty stores. Each later run begins with the state at the end of the block."""
        for vertex in self.vertices.values():
            vertex.run("worker", worker._prepare)
        with self._booted(self.vertices, seed="installation"):
            yield
        for vertex in self.vertices.values():
            vertex.save()
        self._saved_at = self.scheduler.now

    @contextmanager
    def running(self, names, fault=None, *, two_relays=False):
        """Run these vertices from the saved state, and record their outside calls."""
        further = {relays.name_of(SECOND_RELAY): API_KEY} if two_relays else {}
        self._patch.setattr(settings, "VERTEX_RELAY_ALLOWED", further)
        self.scheduler.rewind(self._saved_at)
        for name in names:
            self.vertices[name].restore()
        with self._booted(names, seed="run", fault=fault):
            yield

    @contextmanager
    def _booted(self, names, seed, fault=None):
        self._random.seed(seed)
        random.seed(seed)
        self.vertices["a"].command("FLUSHDB")
        self.relay.restart()
        self.second_relay.restart()
        self.slow = {}
        self.seams.record(None)
        self.node.chain = type(self.node.chain)()
        try:
            vertices = [self.vertices[name] for name in names]
            self.scheduler.join(*(vertex.start("worker", vertex.prepare) for vertex in vertices))
            self.seams.record(fault)
            for vertex in vertices:
                vertex.boot()
            self.scheduler.wait(0)
            yield
        finally:
            self.scheduler.kill_others()


def _cache_by_vertex(cached, patch):
    """Replace a function's cache, which holds one vertex's result, in each module that has imported the function."""
    by_name = defaultdict(lambda: cache(cached.__wrapped__))

    def replacement(*arguments):
        return by_name[settings.VERTEX_NAME](*arguments)

    replacement.cache_clear = by_name.clear
    for module in list(sys.modules.values()):
        if vars(module).get(cached.__name__) is cached:
            patch.setattr(module, cached.__name__, replacement)
