"""The functions by which a worker claims a session and runs it until the session ends or has to wait."""

import time
from collections import defaultdict
from contextlib import nullcontext, suppress
from datetime import timedelta
from threading import get_ident
from typing import Any
from uuid import UUID

import structlog
from django.conf import settings
from django.db import connection, transaction
from django.utils import timezone

from audit import services as audit
from keys import clock
from keys.calls import operations
from keys.erasures.queries import record_erasure
from keys.models import Erasure, ProtocolSession
from keys.safeguards.stopping import check_running
from keys.sessions import queries, relay_health, signature_queue, workload
from keys.sessions.attendance import refusal_error
from keys.sessions.failure_notices import FailureNotice
from keys.sessions.handler import Handler, OneShotHandler, ReplayedHandler, handler_of, kinds_of
from keys.sessions.lease import Lease, LeaseLost, claim, load_session
from keys.sessions.move_batches import hurry, member_of
from keys.sessions.protocol_errors import EXPECTED, TRANSIENT_ERRORS, api_error, cause_of
from keys.sessions.receipt_exchange import SETTLED, ExchangeResult, exchange_receipts
from keys.sessions.replay import ReplayedRunner
from keys.sessions.rooms import JOIN_WAIT, join
from keys.sessions.runner import NotAllJoined, OneShotRunner, Parked
from keys.sessions.services import leave, running_fields, session_fail, wake, worker_lost_error
from keys.sessions.timing import Timing
from keys.shares.session_keys import session_material_destroy
from keys.shares.storage import ShareUnusable
from keystore import KeystoreError, KeystoreUnavailable
from mpc.errors import Blame, ProtocolError
from relay.client import RelayRefused, RelayUnavailable
from vertex import shutdown
from vertex.celery import TaskReference, enqueue_on_commit
from vertex.errors import ApiError
from vertex.outages import is_backend_down
from vertex.requests import bound_request_id
from vertex.scheduling import age_backoff

log = structlog.get_logger()
State = ProtocolSession.State
CHECK_SHARE_TASK = TaskReference[str]()
# The longest pause (seconds) before a waiting session is retried. The second value is for sessions that only wait for
# the other parties to finish.
MAX_PAUSE, MAX_PAUSE_SETTLED = 60.0, 600.0
SETTLE_WAIT = 2.0  # the most seconds that a worker waits for a key's next receipts before it parks the session
KEYSTORE_PATIENCE = timedelta(seconds=10)  # how long a session that has sent nothing waits for its keystore
_busy_threads: defaultdict[str, set[int]] = defaultdict(set)  # by queue


def run_next_session(queue: str, session_id: UUID | None = None, *, threads: int = 0) -> bool:
    """Claim the next session of a queue, or the one with this id. Run it until it ends or has to wait.

    After an unexpected error, a session that can be replayed is retried later. Return False if there was none to claim.

    ``threads`` is the number of this worker's threads for the queue, if it is limited. One user gets at most half of
    them. While fewer are busy, nobody can exceed that, so the database need not count the user's sessions.
    """
    busy, half = _busy_threads[queue], (threads + 1) // 2
    busy.add(get_ident())
    try:
        claimed = claim(kinds_of(queue), session_id, limit=half if 0 < half < len(busy) else None)
        if claimed is not None:
            session, lease = claimed
            with nullcontext() if queue == signature_queue.NAME else workload.running(lease):
                _run_claimed(session, lease)
        return claimed is not None
    finally:
        busy.discard(get_ident())


def _run_claimed(session: ProtocolSession, lease: Lease) -> None:
    batch = (session.params["batch"], session.relay) if session.params.get("batch") else None
    try:
        with bound_request_id(*session.request_ids), member_of(batch, session.id):
            while not _run_once(session, lease):
                session = load_session(session.id)
    except LeaseLost:
        log.info("lease_lost", session=str(session.id))


def _run_once(session: ProtocolSession, lease: Lease) -> bool:
    """Run the session until it ends or has to wait.

    Return False if the session was woken just before its release, so that the caller must run it again.
    """
    handler, timing = handler_of(session), Timing(session)
    try:
        if session.state == State.JOINING:
            if not _may_join(session, handler, lease):
                return True
            can_begin = isinstance(handler, OneShotHandler) and handler.can_begin(session)
            joins_with_message = session.room_size is not None and can_begin
            if joins_with_message:
                _run_protocol(session, handler, lease, timing)
                if session.state != State.JOINING:
                    return True
            with timing.phase("join"):
                _join(session, lease, wait=0 if joins_with_message else handler.join_wait(session) or JOIN_WAIT)
            if session.state == State.WAITING:
                waits = lease.wait_for_room(size=session.room_size)
                if waits:
                    handler.begin_to_wait(session)
                return waits
        if session.state in (State.READY, State.RUNNING):
            _run_protocol(session, handler, lease, timing)
            if isinstance(handler, OneShotHandler):
                return True
            cursor, session = session.cursor, load_session(session.id)
            session.cursor = cursor  # it is stored with the first receipts
        if session.state == State.SETTLING and isinstance(handler, ReplayedHandler):
            _settle(session, handler, lease)
    except Parked:
        return _park(session, lease)
    except LeaseLost:
        raise
    except Exception as error:
        log.exception("session_interrupted", session=str(session.id), kind=session.kind)
        connection.close()
        if isinstance(handler, ReplayedHandler):
            lease.give_back(poll_in=_pause(session))
        else:
            session_fail(session_id=session.id, error=api_error(error), actor="system", lease=lease)
    finally:
        timing.report()
    return True


def _park(session: ProtocolSession, lease: Lease) -> bool:
    """Release a session as `Lease.park` does. A worker that is shutting down passes it on to another worker."""
    if not shutdown.has_begun():
        return lease.park(poll_in=_pause(session))
    lease.give_back(poll_in=_pause(session))
    wake(session)
    return True


def _may_join(session: ProtocolSession, handler: Handler, lease: Lease) -> bool:
    """Let the handler prepare the joining. If that fails, end the session and return False."""
    try:
        handler.before_join(session, lease)
    except (*EXPECTED, KeystoreError) as error:
        session_fail(session_id=session.id, error=api_error(error), actor="system", lease=lease)
        return False
    return True


def _join(session: ProtocolSession, lease: Lease, *, wait: float) -> None:
    """Join the session's room, and wait for the other parties for ``wait`` seconds. Set `session.state`.

    The state is then `ready` if all parties have joined, `waiting` if not, or `failed`.
    """
    connection.close()
    try:
        joined = join(session, wait=wait)
        if wait and not (joined.full or joined.refused):
            joined = join(session)  # now the relay will inform `listen` when the room is full
        if joined.refused:
            raise refusal_error(session, joined.refused, joined.refused_by)
    except ApiError as error:
        session_fail(session_id=session.id, error=error, actor="system", lease=lease)
        session.state = State.FAILED
    else:
        session.room_size, session.filled = joined.room_size, joined.filled
        session.state = State.READY if joined.full else State.WAITING


def _run_protocol(session: ProtocolSession, handler: Handler, lease: Lease, timing: Timing) -> None:
    """Run the protocol and store its result.

    A ProtocolError while the result is stored ends the session. After other errors the session is retried.
    """
    result = _run_rounds(session, handler, lease, timing)
    if session.state != State.RUNNING:
        return
    try:
        handler.finish(session, lease, result)
    except ProtocolError as error:
        session_fail(session_id=session.id, error=api_error(error), actor="system", lease=lease, cause=cause_of(error))


def _run_rounds(session: ProtocolSession, handler: Handler, lease: Lease, timing: Timing) -> Any:
    """Run the protocol and return its result.

    If the protocol fails, end the session, set its state to `failed`, and return None. If not all parties have joined
    its room in time, return None too. The state is then still `joining`.
    """
    failure: Exception
    try:
        if isinstance(handler, ReplayedHandler):
            if session.state == State.READY:
                check_running()  # signatures and exports check this when they release a share
                _begin(session, handler, lease)
            return ReplayedRunner(session, handler, lease, timing).run()
        if session.state == State.RUNNING:
            raise worker_lost_error()
        if session.state == State.READY:
            _begin(session, handler, lease)
        return OneShotRunner(session, handler, lease, timing).run()
    except (Parked, LeaseLost):
        raise
    except NotAllJoined:
        return None
    except Blame as blame:
        handler.record_bans(session, blame)
        failure = blame
    except EXPECTED as error:
        failure = error
    except Exception as error:
        if isinstance(handler, ReplayedHandler) and _is_retried(session, handler, error):
            raise
        log.exception("session_crashed", session=str(session.id), kind=session.kind)
        failure = error
    proved, cause = failure if isinstance(failure, Blame) else None, cause_of(failure)
    session_fail(
        session_id=session.id, error=api_error(failure), actor="system", lease=lease, blame=proved, cause=cause
    )
    if isinstance(failure, ShareUnusable):
        enqueue_on_commit(CHECK_SHARE_TASK, str(session.share_id))
    session.state = State.FAILED
    return None


def _begin(session: ProtocolSession, handler: Handler, lease: Lease) -> None:
    if handler.begin(session):
        lease.update(**running_fields(session), params=session.params)
    session.state = State.RUNNING


def _is_retried(session: ProtocolSession, handler: ReplayedHandler, error: Exception) -> bool:
    """Return whether a session that can be replayed waits until an error is over.

    A session that has sent nothing waits only briefly for its keystore. It has nothing to lose, and the others wait.
    """
    if isinstance(error, KeystoreUnavailable) and session.data_key is None:
        filled_at = session.deadline - handler.time_limit
        return clock.now() < filled_at + KEYSTORE_PATIENCE
    return isinstance(error, TRANSIENT_ERRORS) or is_backend_down(error)


def _settle(session: ProtocolSession, handler: ReplayedHandler, lease: Lease) -> None:
    """Exchange receipts with the other parties and update the key accordingly, until the session ends.

    Raises Parked if the session must wait for the other parties.
    """
    hurry()  # the key can't sign between its commit and its completion
    if session.data_key is not None:  # the protocol has just succeeded
        seed_destroy(session, lease)
        _exchange(session, handler, lease)
    elif session.poll_at is None and not relay_health.is_paused(session.relay, relay_health.Service.ROOMS):
        # Most sessions are woken by a message, without which the key has nothing to do.
        session.parks_at_once = True
        with suppress(Parked):  # an operator's order must take effect without the relay too
            _exchange(session, handler, lease)
        session.parks_at_once = False
    while True:
        if handler.advance(session):
            if finish_settling(session, handler, lease):
                return
        elif not _exchange(session, handler, lease):
            raise Parked


def finish_settling(session: ProtocolSession, handler: ReplayedHandler, lease: Lease) -> bool:
    """Tell the other parties that this party has finished. End the session if all parties have finished.

    Return False if there are new receipts. The caller must then update the key.
    Raises Parked if another party may still need receipts from this vertex.
    """
    if clock.now() < session.created_at + handler.restores_room_for:
        if _exchange(session, handler, lease, settled=True):
            return False
        # `posted` lacks `SETTLED` if the relay had lost the room. This party must then post that message again.
        awaits_others = len(session.settled) + 1 < (session.room_size or 0) and not session.has_losses
        if SETTLED not in session.posted or awaits_others:
            raise Parked
    session.params.pop("last_round", None)
    lease.update(state=State.DONE, finished_at=timezone.now(), lease_until=None, params=session.params)
    leave(session)
    return True


def _exchange(session: ProtocolSession, handler: ReplayedHandler, lease: Lease, *, settled: bool = False) -> bool:
    """Exchange receipts with the other parties. Return whether there are new ones, or more to post.

    Raises Parked if the relay fails.
    """
    # A decision can't end a wait at the relay, and a lone proof may not. Both wake a parked session at once.
    until = time.monotonic() + (0.0 if session.parks_at_once else SETTLE_WAIT)
    is_resumed = False
    while True:
        wait = max(0.0, until - time.monotonic())
        try:
            exchanged = exchange_receipts(session, lease, wait=wait, settled=settled, is_resumed=is_resumed)
        except (RelayRefused, RelayUnavailable) as error:
            raise Parked from error
        has_news = _hand_over(exchanged, session, handler, lease)
        # The relay sends no notification before the end of a wait, so a session that parked sooner would miss messages.
        if has_news or not exchanged.is_cut_short:
            return has_news
        is_resumed = True


def _hand_over(exchanged: ExchangeResult, session: ProtocolSession, handler: ReplayedHandler, lease: Lease) -> bool:
    """Give the handler the messages that an exchange has not stored. Return whether the key must be updated."""
    new = [handler.receive_statement(session, statement) for statement in exchanged.statements]
    for message in exchanged.entries:
        lease.renew()
        new.append(handler.receive_ledger_message(session, message))
    for notice in exchanged.notices:
        if notice.signed and handler.call_needs_receipt_of(session, notice.party):
            _fail_call(session, notice)
    return bool(exchanged.receipts or exchanged.unfinished or exchanged.has_reports or any(new))


@transaction.atomic
def _fail_call(session: ProtocolSession, notice: FailureNotice) -> None:
    """End the call of a key generation or import in which another party has failed after this one stored its share.

    The share is kept and the session goes on. The other party may lie, and still let the key become active elsewhere.
    """
    error = notice.error("the key stays quarantined here: create new keys at all parties, and retry with those")
    if session.operation_id and operations.finish(operation_id=session.operation_id, error=error):
        data = {"session": str(session.id), "error": error.err_type, "message": error.message}
        audit.record(action=f"{session.kind}.failed", actor="system", subject=str(session.share_id), data=data)


def seed_destroy(session: ProtocolSession, lease: Lease) -> None:
    """Destroy the encryption key of a session whose protocol has ended, and delete its seed and messages."""
    session_material_destroy(session)
    with transaction.atomic():
        lease.update(later=True, sealed_seed=None, data_key=None)
        if session.kind == "import":
            record_erasure(Erasure.Cause.IMPORT)
        queries.delete_messages(session.id)
    session.sealed_seed = session.data_key = None


def _pause(session: ProtocolSession) -> timedelta:
    """Return the time after which a waiting session is retried. Older sessions are retried less often."""
    now, longest = clock.now(), MAX_PAUSE_SETTLED if SETTLED in session.posted else MAX_PAUSE
    age = (now - session.created_at).total_seconds()
    pause = timedelta(seconds=age_backoff(age / 10, settings.VERTEX_SWEEP, longest))
    return pause if session.deadline_at is None else min(pause, session.deadline_at - now)
