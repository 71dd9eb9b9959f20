"""The record of when each process last reached each part that it needs: the relays, the database and the keystore.

A process that is alive may still be unable to work, for example because only its host is cut off from the relay. So
each process publishes a report in Redis every second. From these reports follow:

* `yields`: a worker or `listen` leaves its work to a replica that reaches more. It keeps running, because a worker may
  hold the only copy of a root key. If no replica is better off, or Redis is down, nobody yields.
* `cut_off_since`: readiness, errors and pages say that this vertex has no news from the other parties.

All times in reports are those of Redis, so the hosts' clocks can differ.
"""

import socket
import time
from collections.abc import Callable, Collection, Iterable
from datetime import UTC, datetime
from threading import Lock, Thread
from uuid import uuid4

import msgspec
import redis
import structlog
from django.conf import settings
from django.dispatch import Signal

from vertex import redis_commands, shutdown

log = structlog.get_logger()
DATABASE, KEYSTORE = ESSENTIAL = ("database", "keystore")  # any other part is a relay, named by `relay_part`
CHECK_EVERY, RETRY_IN, REPORT_EVERY = 4.0, 1.0, 1.0  # seconds
# Seconds for which a check may be overdue. A part counts as reached until the first, and as lost after the second. The
# gap keeps a process from yielding to a replica that has lost the same part a moment later.
REACHED_FOR, LOST_AFTER = 2.0, 6.0
YIELD_AFTER = 5.0  # seconds for which a replica must be better off, because after an outage it may only be first
# Each yield for only some of the relays doubles that delay, because a relay may fail for whichever replica is active,
# and each handover of `listen` pauses signatures.
LONGEST_DELAY, FORGET_YIELDS_AFTER = 3_600.0, 86_400.0
REPORT_LIFE = 3.0  # seconds after which a process that has not reported is ignored
process_started = Signal()  # with `process`. Its receiver calls `watch`


class Contact(msgspec.Struct, frozen=True):
    """The time `at` which a process last reached a part that it checks `every` so many seconds.

    If `is_first`, the process has never reached the part, and has been trying since that time.
    """

    at: float
    every: float
    is_first: bool = False

    def is_reached_at(self, now: float) -> bool:
        return not self.is_first and now - self.at <= self.every + REACHED_FOR

    def is_lost_at(self, now: float) -> bool:
        return now - self.at > self.every + LOST_AFTER


class Report(msgspec.Struct, frozen=True):
    """A process's contacts by part. Replicas are processes that serve the same queue; `listen` counts as one."""

    process: str
    host: str
    queues: frozenset[str]
    at: float
    contacts: dict[str, Contact]
    epoch: int = 0  # of a worker that uses Vault (`keys.erasures.epochs`)

    @property
    def reached(self) -> set[str]:
        return {part for part, last in self.contacts.items() if last.is_reached_at(self.at)}

    @property
    def lost(self) -> set[str]:
        return {part for part, last in self.contacts.items() if last.is_lost_at(self.at)}

    @property
    def relays(self) -> set[str]:
        return self.contacts.keys() - ESSENTIAL

    @property
    def can_work(self) -> bool:
        """True unless the process has lost an essential part or all relays."""
        return self.lost.isdisjoint(ESSENTIAL) and not self.relays <= self.lost

    def is_worse_than(self, other: "Report") -> bool:
        """Return whether the other process reaches strictly more. Essential parts count before relays."""
        gains, losses = self.lost & other.reached, self.contacts.keys() - self.lost - other.reached
        if not gains.isdisjoint(ESSENTIAL):
            return losses.isdisjoint(ESSENTIAL)
        return bool(gains) and not losses


class Reporter:
    """One process's side of the record. Its contacts have the times of `time.monotonic`."""

    def __init__(self) -> None:
        self.contacts: dict[str, Contact] = {}
        self.yielded = frozenset[str]()  # queues
        self.epoch = 0
        self._id, self._deciding = uuid4().hex, Lock()
        self._worse_since: dict[str, float] = {}  # by queue
        self._delay, self._delay_until = 0.0, 0.0  # the longer delay after yields for relays, and when it expires

    def report(self, process: str, queues: Collection[str]) -> None:
        """Publish this process's report, and decide which queues it leaves to its replicas."""
        try:
            now, others = _read()
            offset = now - time.monotonic()
            shifted = {part: Contact(c.at + offset, c.every, c.is_first) for part, c in self.contacts.copy().items()}
            own = Report(process, socket.gethostname(), frozenset(queues), now, shifted, self.epoch)
            redis_commands.send(("HSET", _key(), self._id, msgspec.json.encode(own)), ("EXPIRE", _key(), 60))
        except redis.RedisError:  # the heartbeats log this
            self._yield((), lost=(), can_work=True)
            return
        others.pop(self._id, None)
        served = {queue for other in others.values() if own.is_worse_than(other) for queue in other.queues}
        self._yield(own.queues & served, own.lost, can_work=own.can_work)

    def _yield(self, queues: Iterable[str], lost: Iterable[str], *, can_work: bool) -> None:
        with self._deciding:
            now = time.monotonic()
            self._worse_since = {queue: self._worse_since.get(queue, now) for queue in queues}
            delay = self._delay if can_work and now < self._delay_until else YIELD_AFTER
            yielded = frozenset(
                queue for queue, since in self._worse_since.items() if queue in self.yielded or now - since >= delay
            )
            if yielded - self.yielded:
                log.warning("process_yields", queues=sorted(yielded), lost=sorted(lost))
                if can_work:
                    self._delay, self._delay_until = min(2 * delay, LONGEST_DELAY), now + FORGET_YIELDS_AFTER
            elif self.yielded - yielded:
                log.warning("process_resumes", queues=sorted(self.yielded - yielded))
            self.yielded = yielded

    def resume(self, queue: str) -> None:
        """Take a queue back, and begin the delay before the next yield again."""
        with self._deciding:
            self._worse_since.pop(queue, None)
            self.yielded -= {queue}


_own = Reporter()


def relay_part(name: str) -> str:
    """Return the part that stands for the relay with this `host[:port]`."""
    return f"relay {name}"


def start(process: str, queues: Collection[str] = ()) -> None:
    """Start the daemon threads that check this process's parts, and that report until its shutdown begins."""

    def run() -> None:
        while not shutdown.has_begun():
            _own.report(process, queues)
            time.sleep(REPORT_EVERY)

    process_started.send(None, process=process)
    Thread(target=run, name="contacts", daemon=True).start()


def record(part: str, *, every: float) -> None:
    """Record that this process has just reached a part, which it checks again in `every` seconds."""
    _own.contacts[part] = Contact(time.monotonic(), every)


def record_epoch(epoch: int) -> None:
    """Add this worker's epoch to its reports."""
    _own.epoch = epoch


def watch(part: str, check: Callable[[], object]) -> None:
    """Start a daemon thread that records each time that `check` returns without an error."""

    def run() -> None:
        while True:
            try:
                check()
            except Exception as error:  # the real work logs the errors that matter
                log.debug("part_not_reached", part=part, error=str(error))
                time.sleep(RETRY_IN)
            else:
                record(part, every=CHECK_EVERY)
                time.sleep(CHECK_EVERY)

    _own.contacts[part] = Contact(time.monotonic(), CHECK_EVERY, is_first=True)
    Thread(target=run, name="contact", daemon=True).start()


def yields(queue: str) -> bool:
    """Return whether this process should leave a queue's work to a replica."""
    return queue in _own.yielded


def resume(queue: str) -> None:
    """Record that this process does a queue's work again, because no replica has taken it."""
    _own.resume(queue)


def reports() -> list[Report]:
    """Return the reports of all running processes, or none while Redis is down."""
    try:
        return list(_read()[1].values())
    except redis.RedisError:
        return []


def is_left_to_listen(part: str) -> bool:
    """Return whether this process has lost a part that a `listen` process reaches."""
    last = _own.contacts.get(part)
    is_lost = last is not None and last.is_lost_at(time.monotonic())
    return is_lost and any(part in report.reached for report in reports() if report.process == "listen")


def cut_off_since() -> datetime | None:
    """Return since when all workers or all `listen` processes have reached no relay, or None if that isn't known."""
    running, times = reports(), []
    for process in ("worker", "listen"):
        replicas = [report for report in running if report.process == process and report.relays]
        if replicas and all(report.relays <= report.lost for report in replicas):
            times.append(max(report.contacts[relay].at for report in replicas for relay in report.relays))
    return datetime.fromtimestamp(min(times), UTC) if times else None


def cut_off_clause() -> str:
    """Return the words that tell since when this vertex has reached no relay, or empty text."""
    since = cut_off_since()
    return f"this vertex has not reached its relay since {since:%Y-%m-%d %H:%M:%S} UTC" if since else ""


def _read() -> tuple[float, dict[str, Report]]:
    """Return the time of Redis and the current reports by id. Delete those of processes that have ended."""
    (seconds, microseconds), flat = redis_commands.send(("TIME",), ("HGETALL", _key()))
    now = int(seconds) + int(microseconds) / 1e6
    stored = zip(flat[::2], flat[1::2], strict=True)
    found = {name.decode(): msgspec.json.decode(encoded, type=Report) for name, encoded in stored}
    if ended := [name for name, report in found.items() if abs(now - report.at) > REPORT_LIFE]:
        redis_commands.send(("HDEL", _key(), *ended))
    return now, {name: report for name, report in found.items() if name not in ended}


def _key() -> str:
    return f"{settings.VERTEX_NAME}:contacts"
