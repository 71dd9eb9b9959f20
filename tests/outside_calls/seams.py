"""The places where a vertex calls something outside its process. Each call is recorded there, and one of them fails."""

import json
import math
import re
import sys
import traceback
from collections import Counter
from concurrent.futures import Future
from contextlib import suppress
from functools import cache, lru_cache, partial
from typing import NamedTuple

import kombu.exceptions
import psycopg
import redis

from keystore import KeystoreError, KeystoreUnavailable
from keystore.base import Journal, Keys
from keystore.files import FileKeys
from keystore.journal import FileJournal
from relay.transport import RelayUnavailable, Transport
from tests.locks.watching import CHECKOUT
from vertex.celery import app
from vertex.postgres.prepared import Connection
from wallets.ethereum import connections as node_connections

FAILS, LOST = "fails", "loses its answer"
_VARYING = re.compile(r"[0-9a-f-]{32,}|(?<![a-z_])\d+(\.\d+)?|(?<=\"s)\d+_x\d+")  # ids, numbers, names of savepoints
_PASSED_THROUGH = re.compile(
    r"^([/.<]|tests/|vertex/(postgres/|redis_commands)|keystore/|relay/)|/(queries|move_batches|lease|node|chain)\.py"
)


class OutsideCall(NamedTuple):
    """The `occurrence`-th call with this text that a function makes in one process of a vertex."""

    vertex: str
    process: str
    function: str
    text: str
    occurrence: int


class Fault(NamedTuple):
    call: OutsideCall
    kind: str

    def __str__(self):
        vertex, process, function, text, occurrence = self.call
        return f"{vertex} {process} {function} #{occurrence} {self.kind}: {text}"


class Seams:
    """The outside calls since `record`. `fault` hits one of them."""

    def __init__(self, scheduler):
        self._scheduler = scheduler
        self._pushes = Counter()  # by the name of a list in Redis
        self.record(None)

    def record(self, fault):
        self.calls, self.fault = [], fault
        self._occurrences = Counter()

    def _call(self, text, perform, fail):
        """Return the result of `perform`. If this is the fault's call, return or raise as `fail` does."""
        thread = self._scheduler.current
        if thread.vertex is None or thread.is_killed or thread.process == "setup":
            return perform()
        same = thread.vertex.name, thread.process, _calling_function(), _stable(text)
        self._occurrences[same] += 1
        self.calls.append(call := OutsideCall(*same, self._occurrences[same]))
        if self.fault is None or self.fault.call != call:
            return perform()
        if self.fault.kind == LOST:
            with suppress(psycopg.Error, KeystoreError):  # an error is an answer too
                perform()
        return fail()

    def install(self, patch, relays, node):
        """Lead the requests to these relays (by URL) and this chain's node, and the tasks to worker threads."""

        def around(owner, name, hook):
            original = getattr(owner, name)
            patch.setattr(owner, name, lambda *args, **named: hook(partial(original, *args, **named), *args, **named))

        around(Connection, "_results", self._packet)
        around(Connection, "rollback", self._rollback)
        around(psycopg.Cursor, "execute", lambda run, cursor, sql, *_, **__: self._sql(sql, run, cursor.connection))
        around(redis.Redis, "execute_command", lambda run, _, *command, **__: self._commands(run, command))
        around(redis.client.Pipeline, "execute", lambda run, line, **_: self._commands(run, *dict(line.command_stack)))
        for interface, kind in (Keys, FileKeys), (Journal, FileJournal):
            for name in (each for each in vars(interface) if not each.startswith("_")):
                around(kind, name, partial(self._keystore, f"{interface.__name__}.{name}"))
        patch.setattr(app, "send_task", self._publish)
        patch.setattr(Transport, "_send", lambda transport, *request: self._request(relays[transport._url], *request))
        patch.setattr(node_connections, "post", partial(self._ask_node, node))

    def _packet(self, run, connection, statements):
        texts = {name: sql for (sql, _), name in connection._names.items()}
        return self._sql("; ".join(texts.get(each.name, "") for each in statements), run, connection)

    def _rollback(self, run, connection):
        is_open = connection.pgconn.transaction_status != psycopg.pq.TransactionStatus.IDLE
        return self._sql("ROLLBACK", run, connection) if is_open else run()

    def _sql(self, sql, run, connection):
        """Break the socket for a fault, so that the error is libpq's own, and the server frees the locks."""
        if not isinstance(connection, Connection) or connection._watch.session is None:  # the test's, or just opened
            return run()

        def break_connection():
            connection._watch.cut()
            return run()

        return self._call(f"SQL {sql}", run, break_connection)

    def _commands(self, send, *commands, **_):
        def perform():
            verb, *arguments = commands[0]
            if verb == "BLPOP":  # a worker repeats it until it gets an entry, which counts as one call here
                self._await_entry(arguments[0], math.inf)
            elif verb == "BLMOVE" and not self._await_entry(arguments[0], arguments[-1]):
                return [None]
            self._scheduler.current.vertex.age_redis()
            self._pushes.update(each[1] for each in commands if each[0] in ("RPUSH", "LPUSH"))
            return send()

        if self._scheduler.current.vertex is None:
            return send()
        text = "; ".join(" ".join(map(str, each[:2])) for each in commands)
        return self._call(f"Redis {text}", perform, _raising(redis.TimeoutError))

    def _await_entry(self, name, seconds):
        scheduler = self._scheduler
        ends = scheduler.now + seconds
        while not scheduler.current.vertex.length_of(name):
            if scheduler.now >= ends:
                return False
            scheduler.wait(ends - scheduler.now, until=partial(self._was_pushed, name, self._pushes[name]))
        return True

    def _was_pushed(self, name, before):
        return self._pushes[name] != before

    def _keystore(self, text, run, *_):
        return self._call(f"keystore {text}", run, _raising(KeystoreUnavailable))

    def _publish(self, name, args=(), countdown=0, **_):
        perform = partial(self._scheduler.current.vertex.run_task, name, json.loads(json.dumps(args)), countdown)
        self._call(f"task {name}", perform, _raising(kombu.exceptions.OperationalError))

    def _request(self, relay, method, target, headers, body, wait):
        perform = partial(relay.request, method, target, headers, body, wait)
        return self._call(f"relay {method} {target.partition('?')[0]}", perform, _raising(RelayUnavailable))

    def _ask_node(self, node, url, trust, body, *, deadline):
        question, reply = json.loads(body), Future()
        silence = partial(node_connections.HttpReply, problem=node_connections.SILENT)
        reply.set_result(self._call(f"node {question['method']}", partial(node.reply_to, question), silence))
        return reply


def _calling_function():
    """Return the name of the product's innermost function that is more than a way to a server."""
    codes = (frame.f_code for frame, _ in traceback.walk_stack(sys._getframe()))
    return next(filter(None, map(_name_of, codes)), "")


@cache
def _name_of(code):
    file = code.co_filename.removeprefix(CHECKOUT)
    return "" if _PASSED_THROUGH.search(file) else f"{file}:{code.co_name}"


@lru_cache(maxsize=4096)
def _stable(text):
    return _VARYING.sub("N", " ".join(text.split()))


def _raising(kind):
    """Return a function that raises the error of a time-out. Clients would hide a closed connection by a new one."""

    def fail():
        raise kind("injected fault: no answer")

    return fail
