"""Functions that wake and end protocol sessions. `keys.sessions.start` opens them."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any
from uuid import UUID

import structlog
from django.db import connection, transaction
from django.db.models import F, Q
from django.db.models.functions import Now

from audit import services as audit
from audit.peer_names import name_peers_in
from keys import clock
from keys.erasures.queries import record_erasure
from keys.models import ApiUser, Erasure, ProtocolSession
from keys.sessions import failover, lateness, queries
from keys.sessions.attendance import missing_parties_error, refusal_error
from keys.sessions.dispatch import dispatch
from keys.sessions.evidence import blame_data, send_evidence
from keys.sessions.failure_notices import send_notice
from keys.sessions.faults import (
    CANCELLED,
    OLD_MULTIPLICATION,
    TIMED_OUT,
    TOO_LATE,
    Attendance,
    ExplainedRefusal,
    WaitEnded,
)
from keys.sessions.handler import handler_of, is_replayed
from keys.sessions.lease import Lease, LeaseLost
from keys.sessions.move_batches import step_aside
from keys.sessions.refusals import send_refusal
from keys.sessions.relays import name_of, relay
from keys.sessions.rooms import Room, RoomRefused, group_of
from keys.shares.session_keys import session_material_destroy
from keystore import KeystoreClosed, KeystoreUnavailable
from mpc.errors import Blame
from mpc.hello import HELLO_ROUND
from relay.client import Joined, RelayRefused, RelayUnavailable
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.requests import bound_request_id

log = structlog.get_logger()
State = ProtocolSession.State
UNSTARTED = (State.JOINING, State.WAITING, State.READY)


@contextmanager
def report_refusal(room: Room, user: ApiUser | None = None) -> Iterator[None]:
    """Report an ApiError raised in the `with` block to the other parties in the room, so that they stop at once.

    Don't report RoomRefused, because it means that this vertex can't use the room, nor `not_ready`, because the
    repeated call needs the room. The report names the party if ``user``, the caller, is given.
    """
    try:
        yield
    except RoomRefused:
        raise
    except ApiError as error:
        if error.err_type != "not_ready":
            send_refusal(room, _refusal_code(error), user=user)
        raise


def _refusal_code(error: ApiError) -> str:
    if error.code == ErrorCode.SHARES_CHANGING:
        return str(error.code)
    return error.cause if isinstance(error, ExplainedRefusal) else error.err_type


def process_join_answer(session: ProtocolSession, joined: Joined) -> None:
    """Update a session after the relay has answered the request to join its room.

    The session becomes ready if the room is full, and fails if another party has refused the call. Otherwise it waits.
    """
    if joined.refused:
        refused = refusal_error(session, joined.refused, joined.refused_by)
        if session_fail(session_id=session.id, error=refused, actor="system", at_relay=session.relay):
            raise refused
        return
    if joined.full:
        room_full(url=session.relay, room=session.room, filled=joined.filled, size=joined.room_size)
    else:
        queries.mark_waiting(session.id, room_size=joined.room_size)


def room_full(*, url: str, room: str, filled: int | None, size: int | None) -> None:
    """Mark the sessions of a full room as ready, and ask a worker to run them.

    The request that fills the room calls this through `join_room`. At the other vertices, `listen` does.

    ``size`` is the number of parties in the room. The session may not know it yet, because this news can arrive before
    the relay's answer to this party's own join.

    ``url`` is the reporting relay. One that the session has left can still fill the room, but can't resize it.
    """
    if size is None:
        return
    for session in queries.awaiting_room(room):
        if not (_is_at(session, url) or (url in session.params.get("relays", ()) and size == session.room_size)):
            continue
        seconds = handler_of(session).time_limit.total_seconds()
        if queries.mark_ready(session.id, filled=filled, room_size=size, seconds=seconds):
            dispatch_on_commit(session)


def _is_at(session: ProtocolSession, url: str) -> bool:
    return name_of(session.relay) == name_of(url)  # a call may name the same relay with https


def room_messages(*, rooms: Collection[str]) -> None:
    """Have workers continue the sessions of rooms that have new messages.

    Skip sessions that earlier news have woken and that no worker has continued yet.
    """
    for session in queries.wake_rooms(rooms):
        dispatch_on_commit(session)


def room_refused(*, url: str, room: str, err_type: str, party: str | None = None) -> None:
    """End a room's sessions because another party has refused the call. Skip sessions that a worker has begun.

    The report is unsigned, so it counts only if ``url`` is the session's current relay.
    """
    for session in ProtocolSession.objects.filter(room=room, state__in=UNSTARTED):
        if _is_at(session, url):
            error = refusal_error(session, err_type, party)
            session_fail(session_id=session.id, error=error, actor="system", at_relay=session.relay)


def wake(session: ProtocolSession, *, polled: bool = False) -> None:
    """Have a worker continue this session, for example because its room has new messages.

    If a worker has the session now, it sees the flag `woken` before it releases the session. Otherwise a task is sent
    to the workers.

    Set ``polled`` if nothing has happened but the time to poll the room has come. The session's `poll_at` then stays,
    and its worker posts all receipts again.
    """
    for unclaimed in queries.wake(session.id, keep_poll_at=polled):
        dispatch_on_commit(unclaimed)


def dispatch_on_commit(session: ProtocolSession) -> None:
    """Have a worker run this session after the commit. If Redis does not answer, the periodic sweep does it later."""
    transaction.on_commit(lambda: dispatch(session.kind, session.id), robust=True)


def running_fields(session: ProtocolSession) -> dict[str, Any]:
    """Return the fields to store when a session begins.

    They include the room's data, which are not stored yet if a worker has joined the room.
    """
    return {"state": State.RUNNING, "room_size": session.room_size, "filled": session.filled, "poll_at": None}


def worker_lost_error() -> ApiError:
    """Return the error for a signature or export whose worker died. Such sessions can't be replayed."""
    return ApiError("executor_result", "the worker running this request was lost; retry with a new room")


def end_lost_session(session: ProtocolSession, error: ApiError | None = None, *, tell: bool = True) -> bool:
    """End a signature or export in place of its worker, which can then release nothing. Return whether it was ended."""
    error, lease = error or worker_lost_error(), Lease(session.id, session.fence)
    try:
        return session_fail(session_id=session.id, error=error, actor="system", lease=lease, tell=tell)
    except LeaseLost:
        log.info("session_ended_meanwhile", session=str(session.id))
        return False


def session_cancel(operation_id: UUID) -> bool:
    """End the session of a call that timed out, unless a worker has it or will replay it. Return whether it ended."""
    session = ProtocolSession.objects.filter(operation_id=operation_id, finished_at=None).first()
    if session is None:
        return False
    if session.state in UNSTARTED and session.lease_until is None:
        error = missing_parties_error(session)
        return session_fail(session_id=session.id, error=error, actor="system", cause=error.cause)
    return not (is_replayed(session) or has_worker(session)) and end_lost_session(session)


def has_worker(session: ProtocolSession) -> bool:
    """Return whether a worker held the session's lease when its row was read."""
    return session.lease_until is not None and session.lease_until > clock.now()


def session_fail(
    *,
    session_id: UUID,
    error: ApiError,
    actor: str,
    lease: Lease | None = None,
    blame: Blame | None = None,
    cause: str | None = None,
    tell: bool = True,
    at_relay: str | None = None,
) -> bool:
    """End a failed session: destroy its encryption key, and answer its call with the error.

    Return whether the failure was recorded. A worker passes its ``lease`` of the session. Other callers can only end a
    session that no worker has begun. Raises LeaseLost if another worker has the session. ``tell``: whether to tell the
    relay and the other parties. They learn ``cause``, a code, or else the error's type. With ``at_relay``, the session
    ends only if it still uses that relay.

    If the parties must still exchange receipts, the session continues in the state `settling`. Evidence in ``blame`` is
    recorded in the audit log and sent to the other parties.
    """
    if lease is not None:
        lease.extend()
    sessions = ProtocolSession.objects.select_related("share__identity", "operation")
    session = sessions.annotate(age=Now() - F("created_at")).get(id=session_id)
    # Destroy the session's encryption key even if the row names none, because a restored database may have lost the
    # reference. Without a lease there is normally no key yet, because no worker has begun the session. If a database
    # restore has left one, `destroy_orphaned_keys` destroys it.
    if lease is not None and is_replayed(session):
        try:
            session_material_destroy(session)
        except (KeystoreUnavailable, KeystoreClosed):
            if session.data_key is not None:  # a session without a key can end without its keystore
                raise
    guard = Q(fence=lease.fence) if lease else Q(state__in=UNSTARTED, lease_until=None)
    if at_relay is not None:
        guard &= Q(relay=at_relay)
    ended: dict[str, Any] = {"state": State.FAILED, "finished_at": Now(), "lease_until": None, "fence": F("fence") + 1}
    attendance = error.attendance if isinstance(error, WaitEnded) else None
    with bound_request_id(*session.request_ids), transaction.atomic():
        locked = ProtocolSession.objects.select_for_update().filter(guard, id=session_id, finished_at=None).first()
        if locked is None:
            return False
        error = handler_of(locked).error(locked, error)  # `session` was read before the lock and may be outdated
        name_peers_in(error)
        if locked.data_key is not None:
            record_erasure(Erasure.Cause.SESSION)
        goes_on = handler_of(locked).handle_failure(locked)
        ProtocolSession.objects.filter(id=session_id).update(
            **({"state": State.SETTLING} if goes_on else ended),
            sealed_seed=None,
            data_key=None,
            error={name: value for name, value in error.body.items() if name in ("err_type", "err_code", "err_msg")},
        )
        session.messages.all().delete()
        handler_of(locked).fail_calls(locked, error)
        audit.record(
            action=f"{session.kind}.failed",
            actor=actor,
            subject=str(session.share_id),
            data={
                "session": str(session.id),
                "error": error.err_type,
                "message": error.message,
                **(blame_data(blame) if blame else {}),
            },
        )
    with bound_request_id(*session.request_ids):
        _log_failure(session, error, attendance or Attendance(), session.age)
    if blame and blame.evidence:
        send_evidence(session, blame.evidence)
    room_refused_us = isinstance(error, RoomRefused)
    if tell and not room_refused_us:
        report_failure(session, error, cause=cause, by_worker=lease is not None, goes_on=goes_on)
    # Don't leave the room if the client was asked to repeat the call (`retry_after`): the repeated call needs the room.
    elif tell and not goes_on and error.retry_after is None:
        leave(session)
    return True


def _log_failure(session: ProtocolSession, error: ApiError, attendance: Attendance, age: timedelta) -> None:
    """Log a failed session, and record its missing parties. The message is left out, because it can quote a request."""
    names = lateness.name_parties(attendance.answered | attendance.among)
    unknown = {"unknown": attendance.unknown, "among": sorted(names[party].in_logs for party in attendance.among)}
    log.warning(
        "session_failed",
        session=str(session.id),
        kind=session.kind,
        error=error.err_type,
        cause=error.cause if isinstance(error, WaitEnded) else None,
        answered=sorted(names[party].in_logs for party in attendance.answered),
        missing=sorted(lateness.record_missing(party).in_logs for party in attendance.missing),
        **(unknown if attendance.unknown else {}),
        waited=round(age.total_seconds(), 3),
    )


def report_failure(
    session: ProtocolSession,
    error: ApiError,
    *,
    cause: str | None = None,
    by_worker: bool = False,
    goes_on: bool = False,
) -> None:
    """Report a failed session to the other parties.

    Leave the room, unless the session ``goes_on`` to exchange receipts.
    """
    if session.kind != "sign":  # only for signatures does the relay pass on a refusal once the room is full
        # A party that goes on has stored the attempt of a reshare. A party that still waits for hellos must not end
        # by the notice, because it learns the attempt from the receipt that follows.
        first_round = HELLO_ROUND + 1 if goes_on else HELLO_ROUND
        if not send_notice(session, cause or error.err_type, round=first_round, sign=by_worker):
            return
    refused = cause if cause in (TIMED_OUT, TOO_LATE, OLD_MULTIPLICATION, CANCELLED) else _refusal_code(error)
    if not goes_on:
        leave(session, refused=refused)


def leave(session: ProtocolSession, *, refused: str | None = None) -> None:
    """Tell the relay that this party no longer needs the room.

    If this party has refused the call, ``refused`` is the type of its error. The relay passes it on to the other
    parties.
    """
    client, party = relay(session.relay), bytes(session.share.identity.public).hex()
    step_aside()
    connection.close()
    failover.leave_further_relays(session)
    try:
        if refused:
            group = group_of(session.share, session.room) if session.kind == "sign" else ""
            size = session.room_size or 0 if session.state == State.JOINING else 0  # the room may not exist yet
            client.refuse(session.room, party=party, err_type=refused, group=group, room_size=size)
        client.done(session.room, party=party)
    except (RelayRefused, RelayUnavailable):
        log.info("relay_not_told", session=str(session.id))
