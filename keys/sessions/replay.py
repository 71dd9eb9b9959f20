"""The runner of key generations, imports and reshares, which survive the crash of a worker and the loss of a relay."""

from collections import Counter
from typing import Any

from keys import clock
from keys.models import ProtocolSession
from keys.sessions import failover
from keys.sessions.attendance import describe
from keys.sessions.failure_notices import read_notices
from keys.sessions.handler import ReplayedHandler
from keys.sessions.lateness import SLOW
from keys.sessions.lease import Lease
from keys.sessions.long_frames import FrameReader, to_messages
from keys.sessions.message_log import SessionLog
from keys.sessions.receipt_exchange import RECEIPT, keep_last_round
from keys.sessions.rooms import is_unknown_room, restore_room
from keys.sessions.runner import MAX_FRAMES, Parked, Runner
from keys.sessions.timing import Timing
from mpc.envelope import session_of
from mpc.errors import Abort
from mpc.protocol import Frame, SeededRng, Step
from relay.client import Exchanged, Message, RelayRefused, RelayUnavailable
from vertex import shutdown

# Seconds without new messages after which a worker parks a replayed session. Other parties may compute for seconds if
# many keys are generated or moved at once, and the replay of a released session costs more than a waiting thread.
PARK_AFTER = 6.0


class ReplayedRunner(Runner):
    """The runner that stores each message before its use, and first replays those that are stored.

    So any worker can continue the session, also at another relay. While the session waits, its worker does other work.
    """

    _handler: ReplayedHandler

    def __init__(self, session: ProtocolSession, handler: ReplayedHandler, lease: Lease, timing: Timing) -> None:
        self._log = SessionLog(session, lease)
        self._sent: list[list[Message]] = []  # the messages of each round, for further relays
        super().__init__(session, handler, lease, timing, session.deadline - clock.now())

    def run(self) -> Any:
        result = self._run_with(SeededRng(self._log.seed))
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

    def _ask_relay(self, outgoing: list[Message], *, wait: float, want: int) -> Exchanged | None:
        try:
            failover.check_relay(self._session)
            return super()._ask_relay(outgoing, wait=wait, want=want)
        except (RelayRefused, RelayUnavailable) as error:
            if self._change_relay():
                return None
            if isinstance(error, RelayUnavailable):
                raise Parked from error
            if is_unknown_room(error):
                self._restore_room(error)
            raise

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
        """Raise Parked, unless the round's last messages have just arrived."""
        # Clear the flag `woken`, because the messages that set it have been read. If it stayed set, the worker would
        # replay the session at once instead of parking it.
        self._lease.update(woken=False)
        self._exchange([])
        if self._missing(step, inbound) and not self._complete_elsewhere(step, inbound):
            self._log.receive(step.round, inbound)
            if waited > SLOW and not self._session.params.get("batch"):
                self._note_awaited(step, inbound, waited)
            raise Parked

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

        Unsigned reports are ignored, so that asking a relay doesn't let it end the session.
        """
        self._reader, self._unread, self._unread_bytes, self._unread_of = FrameReader(), [], 0, Counter()
        signed = [notice for notice in read_notices(self._session, answer.messages) if notice.signed]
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
