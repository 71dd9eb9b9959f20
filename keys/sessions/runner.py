"""The runners of protocols. In each round they exchange messages with the other parties through the relay."""

import time
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import Iterable
from contextlib import suppress
from datetime import timedelta
from threading import Lock
from typing import Any

from django.conf import settings
from django.db import connection

from keys.models import ProtocolSession
from keys.sessions.attendance import describe, first_round_attendance, refusal_error
from keys.sessions.evidence import EVIDENCE, equivocation_blame, judge_evidence, second_hello_abort
from keys.sessions.exchanges import exchange
from keys.sessions.failure_notices import FailureNotice, read_notices
from keys.sessions.faults import TIMED_OUT, TOO_LATE, Attendance, PartyFault
from keys.sessions.handler import Handler, OneShotHandler
from keys.sessions.lateness import SLOW
from keys.sessions.lease import Lease
from keys.sessions.long_frames import FrameReader, to_messages
from keys.sessions.rooms import JOIN_WAIT, PartyRefused, join, releases_differ
from keys.sessions.timing import Timing
from mpc.envelope import is_equivocation, open_body, session_of
from mpc.hello import HELLO_ROUND
from mpc.params import VERSION
from mpc.protocol import BROADCAST, Frame, Protocol, Rng, Step, SystemRng
from mpc.sharing import ranks
from relay.client import PROTOCOL_SLOT, Exchanged, Message, RelayRefused, RelayUnavailable
from vertex.errors import ApiError

ROUND_WAIT = 10.0  # seconds that a signing or export session waits for the messages of a round
# Limits of unread messages, so that a relay can't fill the memory: the total size (bytes), and the number per sender.
# The size of a message is that of its body plus `FRAME_OVERHEAD`. An honest party sends fewer than 16 messages.
MAX_UNREAD, MAX_FRAMES, FRAME_OVERHEAD = 64 << 20, 64, 256
# The threads of a queue compute one after the other. numpy releases Python's global lock during each operation, so they
# would interrupt each other hundreds of times in a signature, be no faster, and take more CPU time. Signatures
# have a lock of their own, so that they don't wait for a key generation.
computing: defaultdict[str, Lock] = defaultdict(Lock)


class Parked(Exception):
    """The signal that a session has to wait for other parties. Its worker can then do other work."""


class NotAllJoined(Exception):
    """The signal that not all parties have joined the room in time. This party has sent nothing yet."""


class TimedOut(PartyFault):
    """The error for a round that was not complete in time. Its cause is `TOO_LATE` if this party itself was late."""


class RefusedInRoom(Exception):
    """The error for a call in which another party refused to take part, in a full room.

    The reason is unsigned, so it proves nothing about the party.
    """

    def __init__(self, error: PartyRefused) -> None:
        self.error = error
        super().__init__(self.error.message)


class Runner(ABC):
    """The runner of one session. It runs the protocol until the protocol ends or has to wait, or `left` has passed."""

    def __init__(
        self, session: ProtocolSession, handler: Handler, lease: Lease, timing: Timing, left: timedelta
    ) -> None:
        self._session, self._handler, self._lease, self._timing = session, handler, lease, timing
        self._party = bytes(session.share.identity.public)
        self._computing = computing[handler.queue]
        self._cursor = ""
        self._reader = FrameReader()
        self._unread: list[Frame] = []  # some are for later rounds, because another party may be ahead
        self._unread_bytes = 0
        self._unread_of: Counter[bytes] = Counter()  # number of unread messages by sender
        self._sid: bytes | None = None  # the protocol run's id, which all messages after round 0 contain
        self._evidence_seen = 0
        self._notices: list[FailureNotice] = []
        self._others: set[bytes] = set()  # the parties whose hellos have arrived, after the first round
        self._step: Step  # the present round
        self._inbound: list[Frame] = []  # the messages that it has collected
        self._is_new = True  # false while a round is replayed
        self._is_late = False  # true if a round lacked only this party's messages when another party's notice came
        self._until = time.monotonic() + left.total_seconds()

    @abstractmethod
    def run(self) -> Any:
        """Run the protocol and return its result.

        Raises the errors of the protocol and the relay, and Parked, TimedOut, Refused, PartyFailed or LeaseLost.
        """

    @abstractmethod
    def _patience(self, round: int) -> float:
        """Return the seconds for which this worker waits for a round's messages."""

    @abstractmethod
    def _park_or_time_out(self, step: Step, inbound: list[Frame], *, waited: float) -> None:
        """Raise an error to end the wait for messages that have not come within `_patience`, or return to wait on."""

    def _run_with(self, rng: Rng) -> Any:
        generator: Protocol[Any] = self._handler.protocol(self._session, rng)
        value: Any = None
        while True:
            try:
                with self._computing, self._timing.phase("compute"):
                    item = generator.send(value)
            except StopIteration as done:
                return done.value
            if isinstance(item, Step):
                value = self._round(item)
            else:
                value = self._handler.checkpoint(self._session, self._lease, item)

    def _round(self, step: Step) -> list[Frame]:
        inbound: list[Frame] = []
        self._step, self._inbound = step, inbound
        self._wait_for_messages(step, inbound)
        if step.round == HELLO_ROUND:
            self._others = {frame.sender for frame in inbound}
        elif inbound:
            self._sid = session_of(inbound[0])
        return inbound

    def _wait_for_messages(self, step: Step, inbound: list[Frame]) -> None:
        """Post this party's messages of a round, and collect those of the other parties in ``inbound``.

        A wait for several messages is interrupted after `SLOW` seconds, to find the parties that are late. That can
        cost a round trip, so a wait for a single message is not.
        """
        outgoing = list(to_messages(step.frames))
        begun, punctual, follows_notice = time.monotonic(), None, False
        quiet_until = begun + self._patience(step.round)
        try:
            while missing := self._missing(step, inbound):
                now = time.monotonic()
                if now > self._until:
                    raise self._past_time_limit(step, inbound, has_sent=not (outgoing and self._is_new))
                if punctual is None and (missing == 1 or (not outgoing and now >= begun + SLOW)):
                    punctual = len(inbound)
                if not outgoing and now >= quiet_until:
                    self._park_or_time_out(step, inbound, waited=now - begun)
                    quiet_until = time.monotonic() + self._patience(step.round)
                    continue
                until = min(quiet_until, begun + SLOW) if punctual is None else quiet_until
                until = min(until, now + settings.VERTEX_LEASE / 3)  # the lease must be renewed during a long wait
                is_joining = self._session.state == ProtocolSession.State.JOINING
                self._exchange(outgoing, wait=max(0.0, until - now), want=missing)
                if is_joining:  # the wait for the room is not the fault of those who answer last
                    begun = time.monotonic()
                follows_notice |= bool(outgoing and self._notices)
                outgoing = []
        finally:
            if punctual is not None and self._is_new and (waited := time.monotonic() - begun) > SLOW:
                self._timing.note_slow({frame.sender for frame in inbound[punctual:]}, step.round, waited)
        if outgoing:
            self._exchange(outgoing)
        self._is_late |= self._is_new and (follows_notice or bool(outgoing and self._notices))

    def _attendance(self, step: Step, inbound: list[Frame]) -> Attendance:
        """Return the parties whose messages of this round have arrived, and those whose messages are missing."""
        if step.round == HELLO_ROUND and (absent := step.missing(inbound)):
            return first_round_attendance(self._session, {frame.sender for frame in inbound}, absent)
        missing = self._awaited(step, inbound, self._others)
        return Attendance(frozenset(frame.sender for frame in inbound) - missing, missing)

    def _awaited(self, step: Step, inbound: list[Frame], parties: Iterable[bytes]) -> frozenset[bytes]:
        return frozenset(party for party in parties if step.awaits(party, self._party, inbound))

    def _timed_out(self, step: Step, inbound: list[Frame]) -> TimedOut:
        attendance, count = self._attendance(step, inbound), step.missing(inbound)
        noun = "messages" if count != 1 else "message"
        text = f"round {step.round}: {count} {noun} did not arrive in time{describe(attendance)}"
        others = set(map(bytes.fromhex, self._session.share.parties)) - {self._party}
        return TimedOut(text, TIMED_OUT, self._awaited(step, inbound, others), attendance)

    def _past_time_limit(self, step: Step, inbound: list[Frame], *, has_sent: bool) -> TimedOut:
        """Return the error for a session whose time is over. Read the room first, because this party may be behind."""
        if has_sent:
            connection.close()
            with suppress(RelayRefused, RelayUnavailable):  # the room may have expired with the session
                self._keep_frames(exchange(self._session, [], after=self._cursor, wait=0.0, want=1).messages)
            self._collect(step, inbound)
            if step.missing(inbound):
                return self._timed_out(step, inbound)
        if (awaits := self._session.params.get("awaits")) and awaits["round"] >= step.round - 1:
            text = f"round {step.round}: the time limit was exceeded after a long wait in round {awaits['round']}"
            return TimedOut(text + awaits["parties"], TIMED_OUT)
        text = f"round {step.round}: this party did not respond in time, so the others stop waiting for it"
        return TimedOut(f"{text}; check this vertex's workers", TOO_LATE)

    def _missing(self, step: Step, inbound: list[Frame]) -> int:
        """Collect the round's received messages in ``inbound``. Return the number of those that are still to come.

        Raises PartyFailed if one of them will never come. The error names the first party that has failed.
        """
        if self._unread:
            with self._computing, self._timing.phase("compute"):
                self._collect(step, inbound)
        notices = [notice for notice in self._notices if notice.counts_in(step.round)]
        if any(step.awaits(notice.party, self._party, inbound) for notice in notices):
            raise notices[0].error(is_late=self._is_late)
        return step.missing(inbound)

    def _collect(self, step: Step, inbound: list[Frame]) -> None:
        """Add the received messages of this round to ``inbound``.

        Only a sender's first message to each receiver counts. A second, different message raises an error, because it
        proves equivocation.
        """
        unread, self._unread = self._unread, []
        self._unread_bytes, self._unread_of = 0, Counter()
        taken = {frame.slot: frame for frame in inbound}
        for frame in unread:
            if frame.round > step.round:
                self._keep_unread(frame)
            elif frame.round == step.round:
                first = taken.get(frame.slot)
                if first is not None and is_equivocation(first, frame):
                    raise second_hello_abort(first) if step.round == HELLO_ROUND else equivocation_blame(first, frame)
                if first is None and step.accept(frame):
                    taken[frame.slot] = frame
                    inbound.append(frame)

    def _keep_unread(self, frame: Frame) -> None:
        """Keep a message until its round. Drop the message if it exceeds limits that honest parties never reach."""
        size = len(frame.body) + FRAME_OVERHEAD
        if self._unread_bytes + size <= MAX_UNREAD and self._unread_of[frame.sender] < MAX_FRAMES:
            self._unread.append(frame)
            self._unread_bytes += size
            self._unread_of[frame.sender] += 1

    def _exchange(self, outgoing: list[Message], *, wait: float = 0.0, want: int = 1) -> None:
        """Post messages to the room, and read the other parties' new messages.

        Wait until there are ``want`` new messages, for at most ``wait`` seconds.
        """
        self._lease.renew()
        connection.close()  # don't hold a database connection while waiting
        if (answer := self._ask_relay(outgoing, wait=wait, want=want)) is None:
            return
        for message in answer.messages:
            if message.session == EVIDENCE:
                self._check_evidence(message.body)
            _check_version(message)
        if answer.refused:
            raise self._refused(answer, answer.refused)
        self._notices = [*self._notices, *read_notices(self._session, answer.messages)][:MAX_FRAMES]
        if self._session.cursor == self._cursor and all(
            message.session == PROTOCOL_SLOT for message in answer.messages
        ):
            self._session.cursor = answer.cursor  # the exchange of receipts need not read these messages again
        self._read(answer)

    def _ask_relay(self, outgoing: list[Message], *, wait: float, want: int) -> Exchanged | None:
        """Return the relay's answer, or None if another relay's answer was read in its place."""
        if self._session.state == ProtocolSession.State.JOINING:
            with self._timing.phase("join"):
                return self._enter_room(outgoing)
        with self._timing.phase("wait"):
            return exchange(self._session, outgoing, after=self._cursor, wait=wait, want=want)

    def _read(self, answer: Exchanged) -> None:
        self._cursor = answer.cursor
        self._keep_frames(answer.messages)

    def _keep_frames(self, messages: Iterable[Message]) -> None:
        for frame in self._reader.read(messages, self._others):
            self._keep_unread(frame)

    def _refused(self, answer: Exchanged, err_type: str) -> RefusedInRoom:
        """Return the error for a refusal. If it is about time, find the parties that are missing here."""
        attendance = None
        if err_type in (TIMED_OUT, TOO_LATE):
            self._keep_frames(answer.messages)
            self._collect(self._step, self._inbound)
            attendance = self._attendance(self._step, self._inbound)
            if err_type == TIMED_OUT and answer.refused_by in {party.hex() for party in attendance.missing}:
                attendance = None  # the sender gave up in an earlier round, so the others are not late in this one
        return RefusedInRoom(refusal_error(self._session, err_type, answer.refused_by, attendance))

    def _enter_room(self, messages: list[Message]) -> Exchanged:
        """Join the room, and post this party's first messages as soon as all parties have joined."""
        joined = join(self._session, wait=self._handler.join_wait(self._session) or JOIN_WAIT, messages=messages)
        if joined.refused:
            raise refusal_error(self._session, joined.refused, joined.refused_by)
        if not joined.full:
            raise NotAllJoined
        if joined.exchanged is None:
            raise RelayUnavailable("it did not post this party's first message")
        self._session.room_size, self._session.filled = joined.room_size, joined.filled
        self._session.state = ProtocolSession.State.RUNNING
        return joined.exchanged

    def _check_evidence(self, evidence: bytes) -> None:
        """Verify evidence that another party posted. Raise Blame if it proves that a party cheated in this session."""
        self._evidence_seen += 1
        if self._sid is None or self._evidence_seen > MAX_FRAMES:
            return
        parties = [bytes.fromhex(party) for party in self._session.params.get("parties", [])]
        scheme = self._session.share.scheme
        if blame := judge_evidence(evidence, sid=self._sid, scheme=scheme, coordinates=ranks(parties)):
            raise blame


class OneShotRunner(Runner):
    """The runner that stores nothing, and keeps its worker while it waits. Its time begins when its room is full."""

    _handler: OneShotHandler

    def __init__(self, session: ProtocolSession, handler: OneShotHandler, lease: Lease, timing: Timing) -> None:
        super().__init__(session, handler, lease, timing, handler.time_limit)

    def run(self) -> Any:
        return self._run_with(SystemRng())

    def _patience(self, round: int) -> float:
        return self._handler.round_wait(self._session, round) or ROUND_WAIT

    def _park_or_time_out(self, step: Step, inbound: list[Frame], *, waited: float) -> None:
        raise self._timed_out(step, inbound)


def _check_version(message: Message) -> None:
    """Raise ApiError if the message is a signed hello of another protocol version.

    Only the envelope is read, because the content of a later version may be unreadable here.
    """
    version = message.hello_version
    if version is not None and version != VERSION:
        hello = Frame(HELLO_ROUND, bytes.fromhex(message.sender), BROADCAST, message.body)
        if open_body(hello, "hello", session_of(hello), version) is not None:
            raise ApiError("executor_result", releases_differ(version))
