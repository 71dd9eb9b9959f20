"""The runner of key generations, imports and reshares, which survive the crash of a worker and the loss of a relay."""

import math
from collections import Counter
from typing import Any

from keys import clock
from keys.models import ProtocolSession
from keys.sessions import failover, workload
from keys.sessions.attendance import describe
from keys.sessions.failure_notices import PartyFailed, read_notices
from keys.sessions.faults import HellosDiffer
from keys.sessions.handler import ReplayedHandler
from keys.sessions.lateness import SLOW
from keys.sessions.lease import Lease
from keys.sessions.long_frames import FrameReader, to_messages
from keys.sessions.message_log import SessionLog
from keys.sessions.receipt_exchange import RECEIPT, keep_last_round
from keys.sessions.rooms import is_unknown_room, restore_room
from keys.sessions.runner import MAX_FRAMES, Parked, Runner, TimedOut
from keys.sessions.timing import Timing
from mpc.envelope import session_of
from mpc.errors import Abort, ParameterMismatch
from mpc.hello import HELLO_ROUND
from mpc.protocol import Frame, SeededRng, Step
from relay.client import Exchanged, Message, RelayRefused, RelayUnavailable
from vertex import shutdown

# Seconds without new messages after which a worker parks a replayed session, unless it is busy (`_longest_wait`).
PARK_AFTER = 6.0
MAX_STRETCH = 5  # how many times as long a busy worker waits at most
MAX_HELLO_BYTES = 1 << 20  # larger rejected hellos are dropped; honest parties never send one


class ReplayedRunner(Runner):
    """The runner that stores each message before its use, and first replays those that are stored.

    So any worker can continue the session, also at another relay. While the session waits, its worker does other work.
    """

    _handler: ReplayedHandler

    def __init__(self, session: ProtocolSession, handler: ReplayedHandler, lease: Lease, timing: Timing) -> None:
        self._log = SessionLog(session, lease)
        self._sent: list[list[Message]] = []  # the messages of each round, for further relays
        self._rejected_hellos: dict[bytes, Frame] = {}  # by sender
        super().__init__(session, handler, lease, timing, session.deadline - clock.now())

    def run(self) -> Any:
        try:
            result = self._run_with(SeededRng(self._log.seed))
        except HellosDiffer:
            raise
        except (ParameterMismatch, Parked, PartyFailed, TimedOut):
            if self._sent and self._step.round == HELLO_ROUND:  # calls that differ can't succeed, whoever is late
                self._compare_hellos(self._step, self._inbound)
            raise
        if self._sent:
            keep_last_round(self._session, self._sent[-1])
        return result

    def _patience(self, round: int) -> float:
        return PARK_AFTER

    def _wait_for_messages(self, step: Step, inbound: list[Frame]) -> None:
        if shutdown.is_overdue():
            raise Parked
        self._is_new = not self._log.has_sent(step.round)
        self._log.send(step.round, step.frames)
        self._sent.append(list(to_messages(step.frames)))
        inbound += [frame for frame in self._log.inbound(step.round) if step.accept(frame)]
        stored = len(inbound)
        super()._wait_for_messages(step, inbound)
        if len(inbound) > stored:
            self._log.receive(step.round, inbound[stored:])

    def _missing(self, step: Step, inbound: list[Frame]) -> int:
        """Also raise ParameterMismatch if rejected hellos fill the room's remaining places, and disagree."""
        missing = super()._missing(step, inbound)
        if step.round != HELLO_ROUND or not missing:
            return missing
        if len(self._rejected_hellos) >= missing:
            self._compare_hellos(step, inbound)
        return max(1, missing - len(self._rejected_hellos))

    def _compare_hellos(self, step: Step, inbound: list[Frame]) -> None:
        """Raise ParameterMismatch if the hellos received so far disagree.

        A rejected hello counts only while a failure notice of its sender would, so it gives nobody new power.
        """
        awaited = self._awaited(step, inbound, self._rejected_hellos)
        self._handler.compare_hellos(step.frames[0], [*inbound, *(self._rejected_hellos[party] for party in awaited)])

    def _keep_rejected_hellos(self, answer: Exchanged) -> None:
        """Keep the hellos that the protocol ignores, such as that of a party whose call names another key.

        Don't pass a further relay's answer, because outsiders can still join the room there.
        """
        for frame in FrameReader().read(answer.messages, ()):
            fits = len(self._rejected_hellos) < MAX_FRAMES and len(frame.body) <= MAX_HELLO_BYTES
            if fits and frame.round == HELLO_ROUND and not self._step.accept(frame):
                self._rejected_hellos.setdefault(frame.sender, frame)

    def _ask_relay(self, outgoing: list[Message], *, wait: float, want: int) -> Exchanged | None:
        try:
            failover.check_relay(self._session)
            answer = super()._ask_relay(outgoing, wait=wait, want=want)
        except (RelayRefused, RelayUnavailable) as error:
            if self._change_relay():
                return None
            if isinstance(error, RelayUnavailable):
                raise Parked from error
            if is_unknown_room(error):
                self._restore_room(error)
            raise
        if answer is not None and self._step.round == HELLO_ROUND:
            self._keep_rejected_hellos(answer)
        return answer

    def _read(self, answer: Exchanged) -> None:
        for message in answer.messages:
            if message.session.startswith(RECEIPT):
                self._receive_receipt(message.body)
        super()._read(answer)

    def _check_evidence(self, evidence: bytes) -> None:
        if self._sid is None:  # during a replay, read the session id from the stored messages
            self._sid = next(map(session_of, self._log.inbound(1)), None)
        super()._check_evidence(evidence)

    def _park_or_time_out(self, step: Step, inbound: list[Frame], *, waited: float) -> None:
        """Raise Parked, unless the round's last messages have just arrived or the session may wait longer."""
        if waited < self._longest_wait() and not shutdown.has_begun():
            return
        # Clear the flag `woken`, because the messages that set it have been read. If it stayed set, the worker would
        # replay the session at once instead of parking it.
        self._lease.update(woken=False)
        self._exchange([])
        if self._missing(step, inbound) and not self._complete_elsewhere(step, inbound):
            self._log.receive(step.round, inbound)
            if waited > SLOW and not self._session.params.get("batch"):
                self._note_awaited(step, inbound, waited)
            raise Parked

    def _longest_wait(self) -> float:
        """Return the seconds for which the session keeps its thread while a round is incomplete.

        If this worker runs many sessions, the other parties probably do too, and are slow rather than absent. A replay
        then costs much more than a waiting thread. But only a replay posts lost messages again, so leave time for some.
        """
        stretched = PARK_AFTER * min(math.ceil(workload.rivals() / 2), MAX_STRETCH)
        return min(stretched, self._handler.time_limit.total_seconds() / 4)

    def _complete_elsewhere(self, step: Step, inbound: list[Frame]) -> bool:
        """Collect the round's messages at further relays, and move to one that has some. Return whether all are in."""
        for url, answer in failover.further_answers(self._session, self._lease, self._sent):
            known = len(inbound)
            self._read_anew(answer)
            missing = self._missing(step, inbound)
            if len(inbound) > known:
                failover.move(self._session, self._lease, url)
            if not missing:
                return True
        return False

    def _change_relay(self) -> bool:
        """Move to the first further relay that answers. Return False if there is none."""
        for url, answer in failover.further_answers(self._session, self._lease, self._sent):
            failover.move(self._session, self._lease, url)
            self._read_anew(answer)
            return True
        return False

    def _read_anew(self, answer: Exchanged) -> None:
        """Replace the unread messages by a further relay's, so that one relay can't crowd out those of another.

        Only notices signed by a known party count, so that asking a relay doesn't let it, or an outsider who has joined
        the room there, end the session.
        """
        self._reader, self._unread, self._unread_bytes, self._unread_of = FrameReader(), [], 0, Counter()
        named = [*self._handler.needed_parties(self._session), *self._session.share.parties]
        known = self._others | set(map(bytes.fromhex, named))
        notices = read_notices(self._session, answer.messages)
        signed = [notice for notice in notices if notice.signed and notice.party in known]
        self._notices = [*signed, *self._notices][:MAX_FRAMES]
        self._read(answer)

    def _note_awaited(self, step: Step, inbound: list[Frame], waited: float) -> None:
        """Store the parties for which a parked session waits, for a caller whose own wait ends meanwhile."""
        attendance = self._attendance(step, inbound)
        if self._is_new:  # the run that receives their messages will not know how long they took
            self._timing.note_slow(attendance.missing, step.round, waited)
        self._session.params["awaits"] = {"round": step.round, "parties": describe(attendance)}
        self._lease.update(params=self._session.params)

    def _restore_room(self, refusal: RelayRefused) -> None:
        """Create the session's room again after the relay has lost it. Always raise Parked.

        The session is then replayed later, and posts all its messages again.
        """
        try:
            restore_room(self._session, self._session.relay)
        except RelayUnavailable as error:
            raise Parked from error
        raise Parked from refusal

    def _receive_receipt(self, receipt: bytes) -> None:
        """Pass a receipt to the handler. If it ends the protocol, prefer the error of a notice, which has the cause."""
        try:
            self._handler.receive_early_receipt(self._session, self._lease, receipt)
        except Abort as abort:
            if self._notices and self._notices[0].signed:
                raise self._notices[0].error() from abort
            raise
