"""Threads that wait for one lock, or work for one caller, leave connections of the pool to the others."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from unittest.mock import Mock

import pytest
from django.db import OperationalError, connection, connections, transaction

from audit import services as audit
from cluster.peers import wait_until
from keys.accounts.tokens import principal_of
from keys.models import ApiKey, ApiUser, KeyShare, Policy
from keys.policies.changes import lock_policy
from keys.signing import handler as sign_handler
from peers.plans import state as plans
from peers.signing import requests
from reshare.engine.lock import exclusively
from tests.peers.plans.scene import scene
from tests.peers.waiting import new_key
from vertex.door import connections_of
from vertex.errors import as_api_error
from vertex.locks import ProcessLock, database_lock, queued
from vertex.postgres import pool
from vertex.postgres.queues import Queues
from vertex.postgres.rows import fetch
from wallets.ethereum.payments import nonces
from wallets.models import Payment

__all__ = ["scene"]
pytestmark = pytest.mark.django_db(transaction=True)
SIZE, WAITERS = 4, 10


class Process:
    """Threads that share a pool of `SIZE` connections. The test's own thread stands for another process."""

    def __init__(self, threads):
        self.pool, self._threads = pool.Pool(SIZE), threads

    def start(self, work):
        def run():
            vars(connections["default"])["_pool"] = self.pool
            try:
                return work()
            finally:
                connection.close()

        return self._threads.submit(run)

    def waiters_at_the_server(self, waiters=WAITERS):
        """Wait until all threads wait, in a queue or in PostgreSQL. Return the number of the latter."""
        query = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
        queues = [each for each in vars(self.pool).values() if isinstance(each, Queues)]

        def at_the_server():
            fetch("SELECT pg_stat_clear_snapshot()::text")
            return fetch(query)[0][0]

        wait_until(lambda: at_the_server() + sum(each.waiting() for each in queues) == waiters, "waiters", every=0.01)
        return at_the_server()

    def assert_all_places_are_free(self):
        assert [dict(each._inside) for each in vars(self.pool).values() if isinstance(each, Queues)] == [{}] * 4


@pytest.fixture
def process():
    with ThreadPoolExecutor(2 * WAITERS) as threads:
        made = Process(threads)
        yield made
    made.pool.close()
    made.assert_all_places_are_free()


def pass_through(lock):
    with lock():
        pass


def write():
    with transaction.atomic():
        return ApiUser.objects.update(name="written")


def plan_lock(scene):
    return partial(plans.changing, scene.waiting("move", "staying").id)


def account_lock(scene):
    return partial(nonces.locked, Payment(chain=1, sender="0x1"))


def requests_lock(scene):
    return partial(requests.changing, new_key(scene.user).id)


def share_lock(scene):
    return partial(exclusively, b"party", b"generation")


def policy_lock(scene):
    policy = Policy.objects.create(name="p")

    @contextmanager
    def lock():
        with transaction.atomic():
            lock_policy(policy.id)
            yield

    return lock


def event_log(scene):
    @contextmanager
    def lock():
        with transaction.atomic():
            audit.record(action="user.created", actor="system", subject="a user", data={})
            yield

    return lock


# Each lock with the connections that its waiters hold. Any lock that has no name counts as the last two do.
LOCKS = {
    "a plan": (plan_lock, 1),
    "a key's requests": (requests_lock, 1),
    "an account": (account_lock, 1),
    "a share in a reshare": (share_lock, 1),
    "a policy": (policy_lock, SIZE - 1),
    "the event log": (event_log, SIZE - 1),
}


@pytest.mark.parametrize("case", LOCKS)
def test_waiters_for_a_lock_leave_connections_free(process, scene, monkeypatch, case):
    monkeypatch.setattr(nonces, "locked_row", lambda payment: payment)
    make, expected = LOCKS[case]
    lock = make(scene)
    with lock():
        fetch("SELECT")  # sends the statements that wait for the next one
        waiters = [process.start(partial(pass_through, lock)) for _ in range(WAITERS)]
        assert process.waiters_at_the_server() == expected
        assert process.start(write if expected == 1 else ApiUser.objects.count).exception(60) is None
        assert not any(waiter.done() for waiter in waiters)
    assert [waiter.exception(60) for waiter in waiters] == [None] * WAITERS


def test_releases_of_one_share_wait_for_its_lock_with_one_connection(process, alice, monkeypatch):
    monkeypatch.setattr(sign_handler, "releases_for_log", lambda *_: [])
    monkeypatch.setattr(sign_handler.host_changes, "check_mark", lambda: fetch("SELECT"))  # there is no keystore
    monkeypatch.setattr(sign_handler, "require", Mock(side_effect=LookupError))  # the first step after the lock
    session = Mock(share_id=new_key(alice.user).id)
    with transaction.atomic():
        KeyShare.objects.select_for_update().get()
        waiters = [process.start(partial(sign_handler.release, session, None, Mock())) for _ in range(WAITERS)]
        assert process.waiters_at_the_server() == 1
    assert {type(waiter.exception(60)) for waiter in waiters} == {LookupError}


def test_one_caller_leaves_a_quarter_of_the_connections_to_others(process):
    def wait_as(caller):
        with connections_of(caller):
            fetch("SELECT pg_advisory_xact_lock_shared(7)::text")

    with closing(ProcessLock(7)) as held:
        assert held.try_take()
        for _ in range(WAITERS):
            process.start(partial(wait_as, "alice"))
        assert process.waiters_at_the_server() == 3
        assert process.start(write).exception(60) is None


def test_token_is_accepted_while_its_row_is_locked(process, alice):
    with transaction.atomic():
        ApiKey.objects.select_for_update().get()
        assert process.start(partial(principal_of, alice.token)).result(20).user == alice.user


@contextmanager
def busy_lockers(process):
    """Occupy all places for transactions."""
    inside, go_on = threading.Barrier(SIZE), threading.Event()

    def stay():
        with transaction.atomic():
            inside.wait(60)
            go_on.wait(60)

    with ExitStack() as stack:
        stack.callback(go_on.set)
        for _ in range(SIZE - 1):
            process.start(stay)
        inside.wait(60)
        yield


def session_id():
    return fetch("SELECT pg_backend_pid()")[0][0]


def test_transaction_that_gets_no_place_in_time_fails_as_busy(process, monkeypatch):
    with busy_lockers(process):
        monkeypatch.setattr(pool, "BUSY", 0.01)
        monkeypatch.setattr(pool.Pool, "patience", 0.0)
        error = process.start(write).exception(60)
    assert isinstance(error, OperationalError)
    answer = as_api_error(error)
    assert (answer.status, answer.message.partition(":")[0], answer.retry_after) == (503, "this vertex is busy", 2)


def test_open_cursor_keeps_its_connection_while_transactions_queue(process, alice, bob):
    def write_for_each_row():
        return [write_one(user) for user in ApiUser.objects.iterator(chunk_size=1)]

    def write_one(user):
        with transaction.atomic():
            return ApiUser.objects.filter(id=user.id).update(name=str(user.id))

    with busy_lockers(process):
        assert process.start(write_for_each_row).result(60) == [1, 1]


def test_holder_of_an_advisory_lock_waits_in_no_queue(process):
    def hold():
        with database_lock(7):
            before = session_id()
            process.pool.locks.enter(("other",))
            with queued("other"), transaction.atomic():
                process.pool.locks.leave(("other",))
            assert process.pool.locks._inside == {(7,): 1}
            return before == session_id()

    assert process.start(hold).result(60)


def test_next_waiter_goes_on_before_the_work_after_a_commit(process):
    def change(afterwards):
        with queued("a lock"), transaction.atomic():
            transaction.on_commit(afterwards)

    def await_next():
        process.start(partial(change, write)).result(20)

    assert process.start(partial(change, await_next)).exception(60) is None


def test_threads_enter_in_order_of_arrival_and_a_timeout_loses_no_place():
    queues, entered = Queues(1), []

    def enter(number):
        queues.enter("name")
        entered.append(number)
        queues.leave("name")

    queues.enter("name")
    with ThreadPoolExecutor(5) as threads:
        for number in range(5):
            threads.submit(enter, number)
            wait_until(lambda number=number: queues.waiting() > number, "a waiter", every=0.001)
        assert not queues.enter("name", timeout=0)
        queues.leave("name")
    assert entered == [0, 1, 2, 3, 4]
    assert queues.enter("name", timeout=0)


@pytest.mark.parametrize(
    ("other", "recent", "inside"),
    [
        pytest.param(None, 60, 6, id="alone"),
        pytest.param("bob", 60, 2, id="beside another caller"),
        pytest.param("bob", 0, 6, id="after another caller"),
    ],
)
def test_burst_gets_fewer_connections_while_another_caller_is_active(monkeypatch, other, recent, inside):
    monkeypatch.setattr("vertex.postgres.queues.RECENT", recent)
    callers = pool.Pool(8).callers
    if other:
        callers.enter(other)
        callers.leave(other)
    assert [callers.enter("alice", timeout=0) for _ in range(7)] == [True] * 6 + [False]
    with ThreadPoolExecutor(WAITERS) as threads:
        for _ in range(WAITERS):
            threads.submit(callers.enter, "alice", timeout=60)
        wait_until(lambda: callers.waiting() == WAITERS, "waiters", every=0.001)
        for _ in range(6):
            callers.leave("alice")
        entered = WAITERS - callers.waiting()
        while callers.waiting():
            callers.leave("alice")
    assert entered == inside
