"""This vertex's attempts at a plan's keys. They use the same services as calls that name a room."""

from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial
from uuid import UUID

from django.conf import settings

from keys.keygen.start import start_keygen
from keys.models import KeyShare, ProtocolSession
from keys.requests import KeygenRequest
from keys.sessions import failover, relay_health
from keys.sessions.refusals import send_refusal
from keys.sessions.relay_health import Service
from keys.sessions.rooms import Room, rejoin
from keys.sessions.services import process_join_answer, report_refusal, session_fail
from keys.sessions.start import Participant
from keys.shares.bans import refuse_banned_by_keystore
from peers.kits.handler import kit_session_open
from peers.letters.plan_kinds import AttemptRoom
from peers.models import PlannedKey
from peers.plans import party_proofs, relay_choice
from peers.plans.causes import LetterRefused
from peers.plans.facts import keygen_id
from peers.plans.state import IN_FLIGHT, KeyState, PlanState
from peers.plans.storing import open_moves_of
from reshare.services.start_reshare import RefreshRequest, ReshareRequest, Role, start_refresh, start_reshare
from vertex.errors import ApiError

MAX_JOINED = 20  # attempts at one key that this vertex joins, whatever the driver asks for


def room_of(state: PlanState, name: str, share_id: UUID | None = None) -> Room:
    """Return the room with this name, in which all present vertices meet."""
    deadline = state.now + timedelta(seconds=settings.VERTEX_STORE_BY)
    size = len({*state.present, *state.content.joining_seats})
    return Room(name, state.plan.relay, deadline, size=size, key_id=share_id)


def accept(state: PlanState, attempt: AttemptRoom) -> None:
    """Record an attempt, and join its room after the commit. Call this only if this vertex is ready.

    Raise LetterRefused unless each party of the new quorum is signed by another vertex of the plan.
    """
    key, room, plan = state.keys[attempt.index], str(attempt.room), state.content
    if key.row.room == room:
        if key.stage == "starting":
            state.afterwards.append(partial(_join, state, key, _new_parties(state, key)))
        elif key.stage == "joining" and key.seen.session_id is not None:
            for session_id in (*_successor_sessions(key), key.seen.session_id):
                state.afterwards.append(partial(_rejoin, session_id, relay_choice.chosen(state)))
        return
    if key.stage in ("starting", "joining"):  # the driver has given that room up
        abandon(state, key)
    if key.stage != "idle" or key.row.attempts >= MAX_JOINED or state.own not in state.proofs[key.index]:
        raise LetterRefused("conflict")
    if attempt.proofs.keys() != set(plan.joining_seats):
        raise LetterRefused("invalid")
    party_proofs.take_proofs(state, key, attempt.proofs)
    parties = _new_parties(state, key)
    party_proofs.remember_holders(state, key)
    key.moved.update(new_parties=sorted(parties))
    state.update(key, room=room, error="", attempts=key.row.attempts + 1, tried_at=state.now)
    key.seen = key.seen._replace(session=None, session_id=None, reshare=None, run=None, error=None, filled=False)
    state.afterwards.append(partial(_join, state, key, parties))


def decline(state: PlanState, attempt: AttemptRoom) -> None:
    """Inform the others in an attempt's room that this vertex won't come."""
    state.afterwards.append(partial(send_refusal, room_of(state, str(attempt.room)), "reshare_conflict", user=None))


def abandon(state: PlanState, key: KeyState) -> None:
    """End an attempt whose room has not filled. A session that a worker has begun meanwhile goes on."""
    error = ApiError("executor_result", "the attempt was abandoned before it started")
    for session_id in _successor_sessions(key):
        state.afterwards.append(partial(session_fail, session_id=session_id, error=error, actor="system"))
    if key.stage == "starting":
        state.update(key, error=error.message, tried_at=state.now)
    elif key.stage in IN_FLIGHT and key.seen.session_id is not None:
        state.afterwards.append(partial(session_fail, session_id=key.seen.session_id, error=error, actor="system"))


def _successor_sessions(key: KeyState) -> list[UUID]:
    """Return the id of the session with which this vertex's new party joins a key's last attempt, if it has one."""
    if key.row.successor_id is None:
        return []
    sessions = ProtocolSession.objects.filter(room=key.row.room, share=key.row.successor_id)
    return list(sessions.values_list("id", flat=True))


def _new_parties(state: PlanState, key: KeyState) -> list[str]:
    plan, proofs = state.content, state.proofs[key.index]
    if not all(seat in proofs and state.members.is_active(plan.vertex_in(seat)) for seat in plan.new_seats):
        raise LetterRefused("invalid")
    return [proofs[seat].party for seat in plan.new_seats]


def _join(state: PlanState, key: KeyState, parties: list[str]) -> None:
    """Take this vertex's seats in an attempt.

    A new party goes first. The old one's session gives the key its stage, so both are repeated after a crash.
    """
    if key.row.successor_id is None or _take_seat(state, key, key.row.successor_id, parties):
        _take_seat(state, key, key.share_id, parties)


def _take_seat(state: PlanState, key: KeyState, share_id: UUID, parties: list[str]) -> bool:
    """Open a party's session. If that is refused, record the reason, inform the others, and return False."""
    share = KeyShare.objects.select_related("user").defer("sealed_share").get(id=share_id)
    room = room_of(state, key.row.room, share_id)
    # A repeated letter may open the session in another thread, also at another relay.
    opened = ProtocolSession.objects.filter(room=room.uuid, share=share)
    if opened.exists():
        return True
    try:
        with report_refusal(room, share.user):
            try:
                _open_session(state, key, share, room, list(map(keygen_id, parties)))
            except ApiError:
                if not opened.exists():  # otherwise a refusal could end the other thread's attempt
                    raise
    except ApiError as error:
        if not opened.exists():
            PlannedKey.objects.filter(pk=key.row.pk, room=room.uuid).update(error=error.message, tried_at=state.now)
            return False
    return True


def _rejoin(session_id: UUID, url: str) -> None:
    """Join a room that is not full again, at the relay that the driver uses now. The relay may have lost the room."""
    state = ProtocolSession.State
    waiting = ProtocolSession.objects.filter(state__in=(state.JOINING, state.WAITING), woken=False, lease_until=None)
    session = waiting.select_related("share__identity").defer("share__sealed_share").filter(id=session_id).first()
    if session is None or (session.relay != url and not failover.move_unstarted(session, url)):
        return
    if not relay_health.is_paused(url, Service.ROOMS, within=1):  # a step waits for one timeout, not one per key
        with suppress(ApiError):  # a refusal has ended the session, or the driver's next letter repeats this
            process_join_answer(session, rejoin(session))


def _open_session(state: PlanState, key: KeyState, share: KeyShare, room: Room, parties: list[str]) -> None:
    plan = state.content
    party = Participant(share.user, share.id, share.scheme, room, requested_by=state.plan.asked_by)
    if plan.kind == "key":
        start_keygen(party, KeygenRequest(num_parties=len(parties), threshold=plan.new_threshold, keygen_ids=parties))
    elif plan.kind == "kit":
        kit_session_open(state, key, party)
    elif plan.kind == "refresh":
        if open_moves_of([share]):
            raise ApiError("reshare_conflict", "a quorum change of this key is in progress")
        start_refresh(party, RefreshRequest())
    else:
        start_reshare(party, _reshare_request(state, key, share, parties))


def _reshare_request(state: PlanState, key: KeyState, share: KeyShare, parties: list[str]) -> ReshareRequest:
    plan, about = state.content, state.content.keys[key.index]
    request = ReshareRequest(role=Role.EXISTING, keygen_ids=parties, new_threshold=plan.new_threshold, move_id=plan.id)
    if state.joins or share.id == key.row.successor_id:
        described = replace(request, old_threshold=plan.old_threshold, expected_pubkey=bytes.fromhex(about.public_key))
        return replace(described, role=Role.JOINING, succeeds=None if state.joins else key.share_id)
    if plan.renews:  # a new party must not get around a ban of the old one, or a ban by it
        refuse_banned_by_keystore(share, list(map(bytes.fromhex, about.parties)))
    return request if state.own in plan.new_seats else replace(request, role=Role.DEPARTING)
