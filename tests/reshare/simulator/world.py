"""The four vertices of a simulation, and the scheduler that runs their workers and `listen`.

As in production, a session continues only if the relay's news, a task or a sweep wakes it.
"""

import logging
import shutil
import sys
import traceback
from collections import Counter, defaultdict
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from hashlib import shake_128
from itertools import islice
from pathlib import Path
from types import SimpleNamespace

from django.conf import settings
from django.db import connection, transaction

from keys.accounts.operators import OperatorEntry, operator_ensure
from keys.sessions import relay_health
from keys.shares.storage import ShareUnusable
from keystore import KeystoreError, KeystoreUnavailable
from keystore.directory import Directory
from keystore.files import FileKeys
from mpc import hello
from node import jobs
from node.news import handle_news
from peers import delivery
from peers.letters import sending
from peers.letters.envelope import Channel
from peers.models import Peer
from reshare.engine.step_runner import StepRunner
from reshare.orders import moves
from reshare.rule.steps import Journal
from tests.audit.console import PASSWORD
from tests.conftest import empty_tables
from tests.life import RELAY, Killed
from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator import evidence, secrecy, votes
from tests.reshare.simulator.checkpoints import clear_vertex
from tests.reshare.simulator.clocks import TICK, Clock, install_clock
from tests.reshare.simulator.destruction import judging_destruction
from tests.reshare.simulator.network import Network, bodies_in
from tests.reshare.simulator.seats import play_seats
from tests.reshare.simulator.truth import Truth
from vertex import liveness
from vertex.celery import app

OPERATORS = ("ann", "bob")
MAX_ROUNDS = 150
_KEYSTORE_CALLS = ("read", "exists", "names", "create", "replace", "update", "destroy")
# These jobs have nothing to do with shares, and would only cost time.
_UNRELATED = (
    "payment",
    "webhook",
    "signing",
    "peer-",
    "letterboxes",
    "rule-questions",
    "address",
    "sealed",
    "refusals",
)
_UNRELATED += ("awaited", "lost-requests", "retention", "scheduled", "audit-head")
_JOBS = [job for job in jobs.JOBS if not any(word in job.name for word in _UNRELATED)]


@dataclass
class Machines:
    """The state of the vertices' machines. Each collection is by vertex."""

    used: set = field(default_factory=set)  # the others have nothing to sweep
    offline: set = field(default_factory=set)
    crashed: set = field(default_factory=set)  # these must restart when they return
    unnoticed: set = field(default_factory=set)  # `listen` has yet to notice that their databases were replaced
    locked_out: set = field(default_factory=set)  # these can't reach their keystores
    crash_in: dict = field(default_factory=dict)  # the steps of transitions until the crash
    offsets: dict = field(default_factory=lambda: dict.fromkeys(NAMES, 0.0))  # of the clocks, in seconds
    places: dict = field(default_factory=dict)  # how many keys a move or bulk deletion confirms at once
    tasks: dict = field(default_factory=lambda: defaultdict(list))  # each is (due time, name, arguments)
    late: list = field(default_factory=list)  # the requests for a reshare that users have yet to send
    asked: list = field(default_factory=list)  # the new quorums that operators have asked for
    rescued: dict = field(default_factory=dict)  # the files of rescue backups, by gid and party
    backups: dict = field(default_factory=dict)  # of the databases
    exports: dict = field(default_factory=dict)  # the backup and the scheme of a share, by party and gid
    relay_failures: dict = field(default_factory=dict)  # what `relay_health` remembers


class SeededBytes:
    """A replacement for `os.urandom` with one stream for each caller.

    With a single stream, a cache that only a process's first history fills would change all later ids.
    """

    def __init__(self):
        self._seed, self._reads = "", Counter()

    def seed(self, text):
        self._seed, self._reads = text, Counter()

    def read(self, size):
        frames = islice(traceback.walk_stack(sys._getframe(1)), 3)
        caller = " ".join(frame.f_code.co_qualname for frame, _ in frames)
        self._reads[caller] += 1
        return shake_128(f"{self._seed} {caller} {self._reads[caller]}".encode()).digest(size)


class World:
    """The simulated vertices, with their keystores in `folder`. The counters run over all histories."""

    def __init__(self, sites, monkeypatch, folder):
        self.sites, self.machines, self.truth, self.clock = sites, Machines(), Truth(), Clock()
        self.folder, self.random, self.touched = folder, SeededBytes(), set()
        self.transitions, self.reached, self.effects = Counter(), Counter(), Counter()  # `reached` has actions
        self.attacks, self.loot = Counter(), Counter()  # what the thief has tried, and what it has decrypted
        self._usual_places, self._is_locked_out = moves.AT_ONCE, False
        self.network = sites.vertex.relay = Network(self._see_posted, self._see_read)
        self._installed, sites.keystores = sites.keystores, {name: str(folder / name) for name in NAMES}
        settings.VERTEX_TWO_PERSON = True
        self._patch(monkeypatch)

    def install(self):
        """Prepare the empty vertices of `sites`. A world that loads a checkpoint doesn't need this."""
        for name in NAMES:
            shutil.copytree(self._installed[name], self.folder / name)
            self.sites.become(name)
            install_clock()
            self._add_operators(name)
        self.find_letterboxes()

    def _add_operators(self, name):
        self.enter(name)
        for operator in OPERATORS:
            entry = OperatorEntry(username=operator, password=PASSWORD, groups=["approver"])
            operator_ensure(entry=entry, actor="system")

    def find_letterboxes(self):
        self.network.traffic.letterboxes.clear()
        for name in NAMES:
            self.enter(name)
            self.network.traffic.letterboxes |= dict.fromkeys(Peer.objects.values_list("letterbox", flat=True), name)

    def end_peerings(self):
        """Remove the peerings of the vertices that are strangers."""
        for name in NAMES if self.truth.strangers else ():
            self.enter(name)
            with transaction.atomic():
                for peer in Peer.objects.select_for_update():
                    if self.truth.strangers & {name, peer.name}:
                        peer.delete()

    def replace_vertex(self, name):
        """Put a new, empty vertex in the place of one whose storage is gone for good. It gets the same peers."""
        truth, machines = self.truth, self.machines
        clear_vertex(self, name)
        self.enter(name)
        empty_tables()
        truth.date_losses()
        for file in [file for file in truth.originals if file.is_relative_to(self.folder / name)]:
            del truth.originals[file]
        for vertices in (truth.lost_disks, machines.locked_out):
            vertices.discard(name)
        machines.backups.pop(name, None)
        self._add_operators(name)
        self.sites.exchange_cards(name)
        self.end_peerings()
        self.find_letterboxes()
        self.restart(name, is_restored=True)

    def _see_posted(self, room, body):
        evidence.see_posted(self.truth, body)
        secrecy.see_posted(self, room, body)

    def _see_read(self, body):
        evidence.see_read(self.truth, body)

    def _patch(self, monkeypatch):
        destroy, run_step = FileKeys.destroy, StepRunner.run_step
        write_letter, handle_letter = Channel.write, delivery._handle
        make_ephemeral = hello.crypto_scalarmult_base

        def judged_destroy(keys, ref):
            with judging_destruction(self.truth, ref):
                destroy(keys, ref)

        def watched_step(runner, head):
            step, view = runner.steps[0], runner._snapshot.view
            votes.see_attempts(self.truth, view.attempts)
            run_step(runner, head)
            self.transitions[runner._move.transition.name] += 1
            if isinstance(step, Journal):
                self.truth.find_shares()
                votes.see_journal(self.truth, view.me, view.gid)
            self._count_down_to_crash()

        def watched_write(channel, content, *, now):
            for body in bodies_in(content):
                evidence.see_posted(self.truth, body)
            return write_letter(channel, content, now=now)

        def watched_handle(received):
            received = replace(received, content=self.network.carry(received.content))
            for body in bodies_in(received.content):
                self._see_read(body)
            handle_letter(received)

        def watched_ephemeral(secret):
            public, thief = make_ephemeral(secret), self.truth.thief
            if thief is not None and thief.holder == settings.VERTEX_NAME:
                thief.ephemerals[public] = secret
            return public

        def send_task(name, args=(), countdown=0, **options):
            task = (self.truth.time + countdown if countdown else 0, name, list(args))
            if task not in (queued := self.machines.tasks[settings.VERTEX_NAME]):
                queued.append(task)
            self.sites.vertex.tasks[:] = [task[1:]]  # for the helpers that run the last task themselves

        monkeypatch.setattr(FileKeys, "destroy", judged_destroy)
        monkeypatch.setattr(StepRunner, "run_step", watched_step)
        monkeypatch.setattr(Channel, "write", watched_write)
        monkeypatch.setattr(delivery, "_handle", watched_handle)
        monkeypatch.setattr(hello, "crypto_scalarmult_base", watched_ephemeral)
        monkeypatch.setattr(app, "send_task", send_task)
        monkeypatch.setattr(moves, "AT_ONCE", moves.AT_ONCE)
        monkeypatch.setattr("os.urandom", self.random.read)
        monkeypatch.setattr("django.utils.timezone.now", self.clock.now)
        monkeypatch.setattr("peers.ledger.time", SimpleNamespace(time=self.clock.time))
        monkeypatch.setattr(relay_health, "time", SimpleNamespace(monotonic=lambda: self.truth.time))
        monkeypatch.setattr(relay_health, "_store", relay_health._Store())
        monkeypatch.setattr(sending, "_skipped_until", {})
        monkeypatch.setattr(logging.root, "handlers", [_LoggedErrors(self)])
        for name in _KEYSTORE_CALLS:
            monkeypatch.setattr(Directory, name, self._unless_locked_out(getattr(Directory, name)))

    def _unless_locked_out(self, method):
        def call(*arguments, **options):
            if self._is_locked_out:
                raise KeystoreUnavailable("the keystore doesn't respond")
            return method(*arguments, **options)

        return call

    def _count_down_to_crash(self):
        name, crash_in = settings.VERTEX_NAME, self.machines.crash_in
        if name in crash_in:
            crash_in[name] -= 1
            if crash_in[name] <= 0:
                del crash_in[name]
                raise Killed

    @property
    def online(self):
        return [name for name in NAMES if name not in self.machines.offline | self.truth.lost_disks]

    @property
    def working(self):
        """The vertices that are online and reach their keystores."""
        return [name for name in self.online if name not in self.machines.locked_out]

    def enter(self, name):
        """Make the process this vertex, a moment later than before."""
        self.sites.become(name)
        self.truth.time += TICK
        self.clock.set(self.truth.time + self.machines.offsets[name])
        moves.AT_ONCE = self.machines.places.get(name, self._usual_places)
        relay_health._store.failures = self.machines.relay_failures

    @contextmanager
    def process(self, name):
        """Run the `with` block as a process of this vertex, which may crash or raise an error."""
        self.enter(name)
        self.touched.add(name)
        self.machines.used.add(name)
        self._is_locked_out = name in self.machines.locked_out
        try:
            yield
        except Killed:
            self.machines.offline.add(name)
            self.machines.crashed.add(name)
        except Exception as error:
            self.see_error(error)
        self._is_locked_out = False
        connection.close()

    def see_error(self, error):
        """Record an error of the product as a violation, unless a storage fault explains it."""
        if isinstance(error, ShareUnusable | KeystoreError) and settings.VERTEX_NAME in self.truth.damaged:
            return
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if "site-packages" not in frame.filename]
        place = f"{Path(frames[-1].filename).name}:{frames[-1].name}" if frames else "an unknown place"
        self.truth.violate(f"{type(error).__name__} in {place}", "".join(traceback.format_exception(error)))

    def settle(self):
        """Run the vertices that are online, and the thief, until none has work left."""
        for _ in range(MAX_ROUNDS):
            if not [name for name in NAMES if self._work(name)] and not play_seats(self):
                return
        self.truth.violate("the vertices never come to rest", dict(self.machines.tasks))
        self.machines.tasks.clear()

    def _work(self, name):
        """Give a vertex its news and letters, and run its tasks. Return whether there were any."""
        traffic, news, letters = self.network.traffic, [], []
        if name not in self.online or name in traffic.cut:
            traffic.letters.pop(name, None)  # the relay keeps a letter only for seconds
        if name not in self.online:
            return False
        if name not in traffic.deaf | traffic.cut:
            news, letters = traffic.news.pop(name, []), traffic.letters.pop(name, [])
        if news:
            with self.process(name):
                handle_news(RELAY, news)
        for letter in letters[:: -1 if name in traffic.reversed else 1]:
            traffic.delivered[name].append(letter)
            if name in self.online:
                with self.process(name):
                    delivery.deliver(RELAY, letter.letterbox, letter.body)
        due = sorted(task for task in self.machines.tasks[name] if task[0] <= self.truth.time)
        for task in due:
            if name in self.online:
                self.machines.tasks[name].remove(task)
                with self.process(name):
                    app.tasks[task[1]].run(*task[2])
        return bool(news or letters or due)

    def sweep(self, name, *, housekeeping):
        with self.process(name):
            jobs.run_jobs(job for job in _JOBS if housekeeping or job.every == 1)

    def wait(self, seconds):
        """Let time pass, and then let each vertex that is online sweep once."""
        self.truth.time += seconds
        for name in sorted(self.machines.unnoticed.intersection(self.online)):
            self.restart(name)
        for name in (name for name in self.online if name in self.machines.used):
            self.sweep(name, housekeeping=seconds >= 30)
        self.settle()

    def restart(self, name, *, is_restored=False):
        """Start a vertex's processes again. They have lost their tasks, and first compare database and keystore."""
        if is_restored:
            self.truth.see_restore(name)
        for vertices in (self.machines.crashed, self.machines.offline, self.machines.unnoticed):
            vertices.discard(name)
        self.machines.tasks[name] = [(0, "reshare.reconcile", [])]
        self.enter(name)
        liveness.set_reconciled(False)


class _LoggedErrors(logging.Handler):
    """The log handler that reports the exceptions that the product catches and only logs."""

    def __init__(self, world):
        super().__init__(logging.ERROR)
        self._world = world

    def emit(self, record):
        has_traceback = record.exc_info or (isinstance(record.msg, dict) and "exception" in record.msg)
        if has_traceback and isinstance(error := sys.exception(), Exception):
            self._world.see_error(error)
