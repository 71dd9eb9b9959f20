"""The beginning of an attempt, which a party stores once it has all hello messages.

A party can time out just before the last of them arrives. The others may then have begun, and need its vote to abort.
So they post the hellos of a failed attempt, and that party keeps looking at the room.
"""

from contextlib import suppress
from datetime import timedelta
from itertools import compress

from celery import shared_task
from django.conf import settings
from django.db import connection, transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from audit import peer_names
from audit import services as audit
from keys import clock
from keys.models import KeyShare, ProtocolSession
from keys.receipts import receipts
from keys.sessions import services as sessions
from keys.sessions.exchanges import exchange
from keys.sessions.handler import handler_of
from keys.sessions.lease import Lease, load_session
from keys.sessions.receipt_exchange import LEDGER, RECEIPT
from keys.sessions.rooms import restore_room
from mpc.errors import Abort, ProtocolError
from mpc.reshare import HelloComplete, verify_hellos
from relay.client import Message, RelayRefused, RelayUnavailable, failing_fast
from reshare import webhook_events
from reshare.engine import inbox
from reshare.evidence import preimages
from reshare.history.events import quorums_of
from reshare.models import Reshare
from reshare.params import reshare_params
from reshare.protocol import queries
from vertex.celery import enqueue
from vertex.liveness import reconciled
from vertex.scheduling import age_backoff, lanes

Run, State = Reshare.Run, Reshare.State
FIRST_PAUSE, LONGEST_PAUSE = timedelta(seconds=10), timedelta(hours=1)  # between two looks at a room
_AT_ONCE = 100  # rooms


def store_attempt(session: ProtocolSession, lease: Lease, hello: HelloComplete, *, run: Reshare.Run) -> None:
    """Store the attempt that a complete set of hello messages describes, and the receipts in these messages."""
    row = session.reshare
    with transaction.atomic():
        lease.update(later=True, sid=hello.rid)
        # This party sent its hello after the room was full. Each party keeps its own deadlines.
        filled_at, params = session.deadline - handler_of(session).time_limit, reshare_params(session)
        limits = {"hello_at": filled_at, "store_by": params["store_by"], "vote_by": params["vote_by"]}
        begun = {"rid": hello.rid, "hellos": hello.hellos, "run": run, "state": State.RUNNING, **limits}
        is_new = queries.begin_attempt(row.id, begun | preimages.attempt_columns(hello))
        _keep_from_hellos({encoded for known in hello.receipts.values() for encoded in known})
        if is_new:
            row.rid = hello.rid
            if hello.k > 1:
                inbox.forget_challenges(row.identity_id, hello.gid)
            webhook_events.state_changed(row, State.RUNNING)
            data = {"rid": hello.rid.hex(), "k": hello.k, "gid": hello.gid.hex(), "d": hello.d}
            data |= quorums_of(Reshare(**preimages.attempt_columns(hello)))
            names = peer_names.holders_of(peer_names.keygen_ids_in(data))
            audit.record_each(action="reshare.began", actor="system", subject=str(row.id), data=[data], names=names)


def _keep_from_hellos(received: set[bytes]) -> None:
    """Store the receipts from hello messages that are valid and about a known attempt.

    Ignore all other receipts, because a sender can put anything into its hello message.
    """
    verified = {}
    for encoded in received:
        with suppress(receipts.BadReceipt):
            verified[encoded] = receipts.parse(encoded)
    known = queries.each_takes_part((receipt.subject, receipt.party) for receipt in verified.values())
    receipts.store_all(dict(compress(verified.items(), known)))


def own_attempt(row: Reshare, hellos: object) -> HelloComplete | None:
    """Return the attempt that unverified hellos describe, if it replaces this row's old share and has its hello."""
    if row.old_share is None or not isinstance(hellos, bytes):
        return None
    try:
        attempt = verify_hellos(hellos)
    except ProtocolError:
        return None
    takes_part = bytes(row.identity.public) in attempt.participants
    return attempt if takes_part and preimages.matches_share(attempt.old, row.old_share) else None


def hellos_for_room(row: Reshare) -> list[bytes]:
    """Return the hellos of an attempt that has failed without a description, as a message for its room."""
    is_wanted = row.run == Run.FAILED and row.digest is None and row.state in Reshare.OPEN
    return [bytes(row.hellos)] if is_wanted and row.hellos is not None else []


def _missed() -> QuerySet[Reshare]:
    """Return the old holders' reshares that have failed in the first round, and whose rooms are due for a look."""
    since = Now() - timedelta(seconds=settings.VERTEX_VOTE_BY)
    failed = Reshare.objects.filter(state=State.FAILED, rid=None, old_share__state__in=KeyShare.SIGNING)
    begun = failed.filter(session__finished_at__gt=since, session__params__has_key="store_by")
    return begun.filter(Q(poll_at=None) | Q(poll_at__lte=Now()) | Q(poll_at__gt=Now() + LONGEST_PAUSE))


def request_missed() -> None:
    """Have a worker look for attempts that have begun without this vertex, if there may be any."""
    if _missed().exists():
        enqueue(missed_attempts_task, expires=60)


@shared_task(name="reshare.missed_attempts")
def missed_attempts_task() -> None:
    """Resume each reshare that has failed in the first round here, if its room shows that the others have begun."""
    if reconciled():
        lanes.run("missed attempts", _look_at_rooms)


@failing_fast()
def _look_at_rooms() -> None:
    for session_id in _missed().order_by("poll_at").values_list("session", flat=True)[:_AT_ONCE]:
        session, now = load_session(session_id), clock.now()
        pause = age_backoff((now - (session.finished_at or now)) / 4, FIRST_PAUSE, LONGEST_PAUSE)
        Reshare.objects.filter(id=session.reshare.id, rid=None).update(poll_at=now + pause)
        attempts = (own_attempt(session.reshare, _hellos_in(message)) for message in _read_room(session))
        if attempt := next((each for each in attempts if each and each.fields.room == session.room), None):
            with suppress(Abort):  # a receipt has given the attempt another row
                _resume(session, attempt)


def _read_room(session: ProtocolSession) -> tuple[Message, ...]:
    """Return a room's messages, or none if it is gone. If another party has restored it, join it for the next look."""
    connection.close()
    with suppress(RelayRefused, RelayUnavailable):
        try:
            return exchange(session, [], after="", wait=0, want=1).messages
        except RelayRefused as refusal:
            if refusal.err_type == "not_joined":
                restore_room(session, session.relay)
    return ()


def _hellos_in(message: Message) -> object:
    """Return what may be hellos in a message. A vote to abort has them too."""
    if message.session.startswith(RECEIPT):
        with suppress(receipts.BadReceipt):
            return receipts.parse(message.body).body.get("hellos")
    return message.body if message.session.startswith(LEDGER) else None


@transaction.atomic
def _resume(session: ProtocolSession, attempt: HelloComplete) -> None:
    """Store the attempt as failed, so that this party never deals in it, and let its session exchange receipts."""
    failed = ProtocolSession.objects.filter(id=session.id, fence=session.fence, state=ProtocolSession.State.FAILED)
    if failed.update(state=ProtocolSession.State.SETTLING, finished_at=None, cursor="", posted=[]):
        sessions.wake(session)
        store_attempt(session, Lease(session.id, session.fence), attempt, run=Run.FAILED)
