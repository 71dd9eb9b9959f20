"""Heartbeats of workers and of `listen` in Redis, and a flag that is set once the database matches the keystore."""

import threading
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import lru_cache
from typing import Literal

import redis
import structlog
from django.conf import settings
from redis.backoff import NoBackoff
from redis.retry import Retry

from vertex import probe, redis_commands
from vertex.errors import ApiError
from vertex.outages import cause_of_outage, is_backend_down

log = structlog.get_logger()
BEAT_EVERY = 0.5  # seconds between two heartbeats
LATE = 1.5  # seconds without a heartbeat after which a process may have missed a peer's answer
_LISTED = b"listed"  # a member of the set of uncompared parties, because Redis has no empty sets
ALIVE_FOR = 15  # seconds without a heartbeat after which a process counts as dead
REQUIRED_QUEUES = ("sign", "protocol", "life")  # without a worker for `webhooks`, its tasks go to `life`
FAULT_FOR = 40  # seconds; a worker repeats the fault of its keystore sooner
KeystoreFault = Literal["fault", "write-fault"]  # the keystore can't be used at all, or only can't be written


@lru_cache(maxsize=1)
def connection() -> redis.Redis:
    """Return this process's Redis client (thread-safe, pooled).

    If a connection is lost, silent or leads to a replica, the client repeats the command once on a new one.
    """
    return redis.Redis.from_url(
        settings.REDIS_URL,
        socket_timeout=redis_commands.TIMEOUT,
        socket_connect_timeout=redis_commands.TIMEOUT,
        retry=Retry(NoBackoff(), 1),
        retry_on_error=[redis.ReadOnlyError],
    )


def check_writable() -> None:
    """Raise RedisError unless Redis accepts changes. A replica raises ReadOnlyError, a full Redis OutOfMemoryError."""
    connection().set(_name("nothing"), "1", xx=True)  # stores nothing, because this key never exists


def _name(what: str) -> str:
    return f"{settings.VERTEX_NAME}:{what}"


def send_heartbeat(process: str, queues: Collection[str] = ()) -> None:
    """Record that a process is alive, and serves these queues. A `sender` is a worker that only sends messages."""
    beats = [("SET", _name(f"heartbeat:{name}"), "alive", "EX", ALIVE_FOR) for name in (process, *queues)]
    left, *_ = redis_commands.send(("PTTL", _name(f"heartbeat:{process}")), *beats)
    if process != "sender" and _is_late(left):
        record_interruption()


def _is_late(milliseconds_left: int) -> bool:
    return milliseconds_left < 1000 * (ALIVE_FOR - LATE)


def record_interruption() -> None:
    """Record that this vertex may have lost letters just now, for as long as their senders can then seem silent."""
    milliseconds = int(1000 * (settings.VERTEX_PEER_TIMEOUT + settings.VERTEX_SWEEP + LATE))
    with suppress(redis.RedisError):  # then the heartbeats fail too
        redis_commands.send(("SET", _name("interrupted"), 1, "PX", milliseconds))


def record_if_outage(error: Exception) -> None:
    """Record an interruption if this error, which may have cost a letter, comes from the database or Redis."""
    if is_backend_down(error):
        record_interruption()


def was_interrupted() -> bool:
    """Return whether the workers, `listen` or a back end are away, or were a moment ago."""
    heartbeats = [("PTTL", _name(f"heartbeat:{process}")) for process in ("worker", "listen")]
    try:
        interrupted, *left = redis_commands.send(("EXISTS", _name("interrupted")), *heartbeats)
    except redis.RedisError:
        return True
    return bool(interrupted) or any(map(_is_late, left))


def require_worker() -> None:
    """Raise ApiError `not_ready` if no worker would get a new call."""
    try:
        if redis_commands.send(("EXISTS", _name("heartbeat:worker")))[0]:
            return
        check_writable()  # a full Redis refuses heartbeats
        cause = "this vertex has no worker running"
    except redis.RedisError as error:
        log.exception("call_refused")
        cause = cause_of_outage(error)
    raise ApiError("not_ready", f"{cause}, so the request was not started: retry it")


def alive(process: str) -> bool:
    """Return whether a process, or a worker of this queue, has sent a heartbeat in the last `ALIVE_FOR` seconds."""
    return bool(connection().exists(_name(f"heartbeat:{process}")))


def record_old_worker() -> None:
    """Record for a short time that a worker is alive whose epoch the others can't see."""
    redis_commands.send(("SET", _name("old-worker"), 1, "EX", ALIVE_FOR + int(settings.VERTEX_SWEEP)))


def has_old_worker() -> bool:
    """Return whether a worker whose keystore directory was replaced has recently called `record_old_worker`."""
    return bool(redis_commands.send(("EXISTS", _name("old-worker")))[0])


def set_memory_advice(advice: str) -> None:
    """Record for a short time what operators must do before erased secrets count as cleared from memory."""
    connection().set(_name("memory-advice"), advice, ex=ALIVE_FOR + int(settings.VERTEX_SWEEP))


def memory_advice() -> str:
    """Return a worker's advice from `set_memory_advice`, or empty text."""
    [advice] = redis_commands.send(("GET", _name("memory-advice")))
    return advice.decode() if advice else ""


def unserved_queues() -> list[str]:
    """Return the required queues that no running worker serves."""
    return [queue for queue in REQUIRED_QUEUES if not alive(queue)]


def set_keystore_fault(fault: str, kind: KeystoreFault = "fault") -> None:
    """Record for `FAULT_FOR` seconds why a worker can't use its keystore. An empty text ends the fault."""
    connection().set(_name(f"keystore-{kind}"), fault, ex=FAULT_FOR)


def keystore_fault(kind: KeystoreFault = "fault") -> str:
    """Return why a worker can't use its keystore, or "" if no worker reports a fault."""
    [fault] = redis_commands.send(("GET", _name(f"keystore-{kind}")))
    return fault.decode() if fault else ""


def reconciled_command() -> redis_commands.Command:
    """Return the command whose answer `reconciled` returns."""
    return "EXISTS", _name("reconciled")


def reconciled() -> bool:
    """Return whether the database has been brought up to date with the keystore since `listen` started."""
    return bool(redis_commands.send(reconciled_command())[0])


def set_reconciled(done: bool) -> None:
    """Record whether the database has been brought up to date with the keystore since `listen` started."""
    if done:
        connection().set(_name("reconciled"), "1")
    else:
        connection().delete(_name("reconciled"))
    connection().delete(_name("uncompared"), _name("awaited"))


def set_uncompared(parties: Iterable[bytes]) -> None:
    """Record that the database matches the keystore for all parties (identities) except these."""
    name = _name("uncompared")
    with connection().pipeline() as transaction:
        transaction.delete(name)
        transaction.sadd(name, _LISTED, *parties)
        transaction.execute()


def set_compared(*parties: bytes) -> None:
    """Record that the database now matches the keystore for some of the parties given to `set_uncompared`."""
    if parties:
        connection().srem(_name("uncompared"), *parties)


def set_awaited(party: bytes) -> None:
    """Record that a session waits until this party is compared."""
    connection().sadd(_name("awaited"), party)


def take_awaited() -> list[bytes]:
    """Return parties given to `set_awaited`, and forget them."""
    [parties] = redis_commands.send(("SPOP", _name("awaited"), 100))
    return list(parties)


def partly_reconciled() -> bool:
    """Return whether only the parties given to `set_uncompared` are left to compare."""
    return bool(connection().exists(_name("uncompared")))


def compared(party: bytes) -> bool:
    """Return whether the database matches the keystore for this party, even if it doesn't yet for all."""
    [(listed, left), done] = redis_commands.send(
        ("SMISMEMBER", _name("uncompared"), _LISTED, party), reconciled_command()
    )
    return bool(done or (listed and not left))


def start_heartbeat(
    process: str, queues: Collection[str] = (), *, stop: threading.Event | None = None
) -> threading.Thread:
    """Start a daemon thread that sends heartbeats until `stop` is set, even if Redis is down for a while."""

    def run() -> None:
        while stop is None or not stop.is_set():
            probe.touch()
            try:
                send_heartbeat(process, queues)
            except redis.RedisError:
                log.exception("heartbeat_failed")
            time.sleep(BEAT_EVERY)

    thread = threading.Thread(target=run, name=f"heartbeat-{process}", daemon=True)
    thread.start()
    return thread
