"""The parties that have answered in a session and those that have not, and the errors that name them.

Before the first round only the relay knows the parties of a room. Its report is unsigned, so it goes into texts and
counts, but never into the suspects of a `PartyFault`.
"""

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta

from keys.models import ProtocolSession
from keys.sessions.faults import TIMED_OUT, TOO_LATE, Attendance, WaitEnded
from keys.sessions.handler import handler_of, is_replayed
from keys.sessions.lateness import name_parties
from keys.sessions.relays import name_of
from keys.sessions.rooms import PartyRefused, ask_for_parties, parties_in_room, refused_error
from relay.client import Parties, RelayUnavailable
from vertex.contacts import cut_off_clause

State = ProtocolSession.State
IN_TIME = 0.9  # the part of a call's wait in which others must join; below 1, because this party joins after its call
THIS_PARTY = "this party, which did not respond in time"
SOME_PARTY = "this or another party, which did not respond in time"


def attendance_of(session: ProtocolSession, answered: Collection[bytes], absent: int) -> Attendance:
    """Return the attendance of a room in which `absent` other parties have not answered, as far as this party knows."""
    present = {*answered, _own(session)}
    named = set(map(bytes.fromhex, handler_of(session).needed_parties(session)))
    holders = set(map(bytes.fromhex, session.share.parties))
    needed, possible = named - present, holders - present - named
    if needed and holders and present - named - holders:  # a needed party may be present under another key's id
        return Attendance(frozenset(answered), unknown=absent, among=frozenset(needed | possible))
    if len(needed) > absent:  # the room has a party that the call doesn't name
        return Attendance(frozenset(answered), unknown=absent, among=frozenset(needed))
    if len(needed | possible) == absent:
        return Attendance(frozenset(answered), frozenset(needed | possible))
    unknown = absent - len(needed)
    among = possible if 0 < unknown < len(possible) else ()
    return Attendance(frozenset(answered), frozenset(needed), unknown, frozenset(among))


def first_round_attendance(session: ProtocolSession, answered: Collection[bytes], absent: int) -> Attendance:
    """Return the attendance of a full room's first round. Ask the relay only if the call doesn't name the parties."""
    found = attendance_of(session, answered, absent)
    room = parties_in_room(session) if found.unknown else None
    silent = frozenset(map(bytes.fromhex, room.joined if room else ())) - {*answered, _own(session)}
    return Attendance(found.answered, silent, by_relay=True) if len(silent) == absent else found


def room_attendance(session: ProtocolSession) -> Attendance | None:
    """Return the attendance of a room that this party has joined, or None if that is unknown.

    Nobody is absent if this party has not joined, or if the room has filled in time.
    """
    return _attendance_in(parties_in_room(session), session)


def _attendance_in(room: Parties | None, session: ProtocolSession) -> Attendance | None:
    if room is None:
        return None
    if (own := room.joined.get(_own(session).hex())) is None:
        return Attendance()
    joined = set(map(bytes.fromhex, room.joined))
    if own and len(joined) >= room.room_size:  # the room outlasts the deadline, so it may have filled too late
        last = own + IN_TIME * (session.deadline - session.created_at) / timedelta(milliseconds=1)
        joined -= {bytes.fromhex(party) for party, time in room.joined.items() if time > last}
    if len(joined) >= room.room_size:
        return Attendance()
    return replace(attendance_of(session, joined - {_own(session)}, room.room_size - len(joined)), by_relay=True)


def describe(attendance: Attendance | None) -> str:
    """Return the clauses that name the parties, each after a semicolon. Return "" if nobody is known to be absent."""
    if attendance is None or not attendance.is_incomplete:
        return ""
    names = name_parties(attendance.answered | attendance.missing | attendance.among)

    def listed(parties: Collection[bytes]) -> str:
        return ", ".join(sorted(names[party].in_errors for party in parties))

    missing = [listed(attendance.missing)] if attendance.missing else []
    if attendance.among:
        missing.append(f"{attendance.unknown} of {listed(attendance.among)}")
    elif attendance.unknown:
        missing.append(f"{attendance.unknown} that this vertex can't identify")
    source = ", according to the relay" if attendance.by_relay else ""
    return f"; missing: {' and '.join(missing)}; answered: {listed(attendance.answered) or 'no other party'}{source}"


def missing_parties_error(session: ProtocolSession) -> WaitEnded:
    """Return the error for a session that has not begun in time. Its `cause` tells whether this vertex was late."""
    try:
        is_waiting = session.state == State.WAITING
        attendance = _attendance_in(ask_for_parties(session), session) if is_waiting else Attendance()
    except RelayUnavailable:
        silence = cut_off_clause() or f"relay {name_of(session.relay)} is not responding"
        why = f"{silence}, so it is unknown which parties joined room {session.room}"
        return WaitEnded(f"timed out before round 0: {why}; nothing was changed", TIMED_OUT)
    if attendance is None or attendance.is_incomplete:
        size = session.room_size or "?"
        cause, why = TIMED_OUT, f"not all {size} parties joined room {session.room} in time{describe(attendance)}"
    elif session.state == State.JOINING and is_replayed(session):  # it needs no worker to join
        cause, why = TOO_LATE, f"no response through relay {session.relay}"
    else:
        cause, why = (
            TOO_LATE,
            "this vertex did not start the request in time, so check its workers and `listen` process",
        )
    return WaitEnded(f"timed out before round 0: {why}; nothing was changed", cause, attendance)


def refusal_error(
    session: ProtocolSession, err_type: str, party: str | None, attendance: Attendance | None = None
) -> PartyRefused:
    """Return the error for the unsigned refusal of a `party` (hex, if known). If it is about time, name the late party.

    `attendance` is that of the present round, if the protocol has begun.
    """
    if party == _own(session).hex():
        text = f"this party's earlier request for this room failed ({err_type[:40]}): retry in a new room"
        return PartyRefused(text, err_type)
    if err_type not in (TIMED_OUT, TOO_LATE):
        return refused_error(err_type, party)
    senders = frozenset([bytes.fromhex(party)] if party else [])
    sender = next((f"party {named.in_errors}" for named in name_parties(senders).values()), "another party")
    if err_type == TOO_LATE:
        known = {*handler_of(session).needed_parties(session), *session.share.parties} - {_own(session).hex()}
        answered = attendance.answered if attendance else frozenset()
        attendance = Attendance(answered, senders - answered if party in known else frozenset())
        text = f"{sender} did not start the request in time, according to an unsigned report"
    else:
        if attendance is None and session.state != State.RUNNING:
            attendance = Attendance() if session.state == State.READY else room_attendance(session)
        awaited = SOME_PARTY if attendance is None else THIS_PARTY
        if attendance is not None and attendance.is_incomplete:
            awaited = "parties that did not respond in time"
        text = f"{sender} gave up waiting for {awaited}, according to an unsigned report{describe(attendance)}"
    return PartyRefused(text, err_type, senders, attendance)


def _own(session: ProtocolSession) -> bytes:
    return bytes(session.share.identity.public)
