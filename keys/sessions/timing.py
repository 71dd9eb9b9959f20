"""The time that one run of a session has spent in each phase, and the parties that it has waited for too long."""

import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Literal

import structlog
from django.conf import settings

from keys.models import ProtocolSession
from keys.sessions import lateness
from keys.sessions.handler import handler_of
from keys.sessions.rooms import parties_in_room
from mpc.hello import HELLO_ROUND
from relay.client import Parties
from vertex import metrics

log = structlog.get_logger()
State = ProtocolSession.State
# queue: until a worker takes the session. join: until its room is full. wait: for the messages of the rounds.
Phase = Literal["queue", "join", "compute", "wait"]


class Timing:
    """The measurements of one run of a session that a worker has just claimed. Only `report` has effects."""

    def __init__(self, session: ProtocolSession) -> None:
        self._session = session
        self._seconds: dict[Phase, float] = {}
        self._slow: dict[bytes, tuple[int, float]] = {}  # the round and the seconds of each party's longest delay
        if session.lease_until is None or session.state not in (State.JOINING, State.READY):
            return
        # The row has all these times by the database's clock, so they cost no query.
        queued_at = session.created_at
        if session.state == State.READY:
            queued_at = session.deadline - handler_of(session).time_limit
            self._seconds["join"] = (queued_at - session.created_at).total_seconds()
        self._seconds["queue"] = (session.lease_until - queued_at).total_seconds() - settings.VERTEX_LEASE

    @contextmanager
    def phase(self, phase: Phase) -> Iterator[None]:
        """Add the duration of the block to a phase."""
        begun = time.monotonic()
        try:
            yield
        finally:
            self._seconds[phase] = self._seconds.get(phase, 0.0) + time.monotonic() - begun

    def note_slow(self, parties: Iterable[bytes], round: int, seconds: float) -> None:
        """Note that these parties' messages have kept this party waiting."""
        if not self._session.params.get("batch"):  # the sessions of a batch also wait for each other
            for party in parties:
                if seconds > self._slow.get(party, (round, 0.0))[1]:
                    self._slow[party] = round, seconds

    def report(self) -> None:
        """Record the phases, and each slow party once. Call this after the run, so that it delays no answer."""
        session = self._session
        if session.filled is None:  # a later run measures the whole wait for the room
            self._seconds.pop("join", None)
        for phase, seconds in self._seconds.items():
            metrics.phases.labels(session.kind, phase).observe(max(0.0, seconds))
        # Only signers are expected to join at once. People make the other calls.
        has_late_joins = session.kind == "sign" and self._seconds.get("join", 0.0) > lateness.SLOW
        if not (has_late_joins or self._slow):
            return
        room, own = parties_in_room(session) or Parties(1, {}), bytes(session.share.identity.public).hex()
        if has_late_joins:
            self._note_late_joins(room, own)
        for party, (number, seconds) in self._slow.items():
            distance = (room.round_trips.get(own, 0) + room.round_trips.get(party.hex(), 0)) / 1000
            if distance and seconds <= lateness.SLOW + lateness.TRIPS * distance:
                continue
            name = lateness.record_slow(party).in_logs
            facts = {"session": str(session.id), "kind": session.kind, "round": number, "waited": round(seconds, 3)}
            log.warning("party_slow", party=name, **facts)

    def _note_late_joins(self, room: Parties, own: str) -> None:
        if not room.joined.get(own):
            return
        for party in room.joined.keys() & set(self._session.share.parties):
            if (seconds := (room.joined[party] - room.joined[own]) / 1000) > lateness.SLOW:
                self.note_slow([bytes.fromhex(party)], HELLO_ROUND, seconds)
