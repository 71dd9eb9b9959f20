"""Notices by which a party reports in a full room that its protocol has failed, so that the others stop waiting.

A notice gives a party no new power. It ends a protocol only at a party that waits for a message of the notice's sender,
and the sender could withhold that message anyway. So a notice never costs a stored share.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

import msgspec
import structlog
from django.db import connection

from keys.models import ProtocolSession
from keys.sessions import relays
from keys.sessions.attendance import SOME_PARTY, THIS_PARTY
from keys.sessions.faults import TIMED_OUT, TOO_LATE, Attendance, WaitEnded
from keys.sessions.move_batches import step_aside
from keys.shares.identities import identity_open
from keys.shares.storage import ShareUnusable
from keystore import KeystoreError
from mpc.hello import HELLO_ROUND
from mpc.identity import encode_keygen_id, verify
from relay.client import FAILURE_SLOT, Message, RelayRefused, RelayUnavailable
from vertex.error_codes import ErrorCode

log = structlog.get_logger()
_TAG = "failure"
# A cause is a code and not a sentence, because it appears in the answers and the event logs of other companies.
_CAUSE = re.compile(r"[a-z_]{1,64}")


@dataclass(frozen=True)
class FailureNotice:
    """A party's report that its protocol has failed. It counts from `round` on."""

    party: bytes
    round: int
    cause: str
    signed: bool

    def counts_in(self, round: int) -> bool:
        """Return whether the notice may end this round. An unsigned one may end only the first round."""
        return self.round <= round and (self.signed or round == HELLO_ROUND)

    def error(self, remedy: str = "retry at all parties with a new room", *, is_late: bool = False) -> "PartyFailed":
        """Return the error for this party's caller. `is_late`: the sender lacked a message of this party."""
        proof = "" if self.signed else ", according to an unsigned report"
        why = {
            TIMED_OUT: f": it gave up waiting for {THIS_PARTY if is_late else SOME_PARTY}",
            TOO_LATE: ": it did not respond in time",
        }.get(self.cause, "")
        text = f"party {encode_keygen_id(self.party)} failed ({self.cause}){proof}{why}; {remedy}"
        missing = Attendance(missing=frozenset([self.party])) if self.cause == TOO_LATE else None
        error = PartyFailed(text, "another_party_failed", missing)
        error.code = ErrorCode.TIMED_OUT if why else None
        return error


class PartyFailed(WaitEnded):
    """The error for a session that has ended because of another party's notice."""


def send_notice(session: ProtocolSession, cause: str, *, round: int = HELLO_ROUND, sign: bool) -> bool:
    """Post this party's notice to the session's room. Return False if the relay does not answer.

    Only a worker can ``sign``. If its keystore fails, the notice is unsigned too.
    """
    party, signature = bytes(session.share.identity.public).hex(), b""
    try:
        if sign:
            signature = identity_open(session.share.identity).sign(_TAG, *_signed_parts(session, round, cause))
    except (KeystoreError, ShareUnusable):
        log.info("notice_not_signed", session=str(session.id))
    message = Message(FAILURE_SLOT, round, party, "", msgspec.msgpack.encode((cause, signature)))
    step_aside()
    connection.close()
    try:
        relays.relay(session.relay).exchange(session.room, party=party, messages=[message])
    except (RelayRefused, RelayUnavailable) as error:
        log.info("relay_not_told", session=str(session.id))
        return isinstance(error, RelayRefused)
    return True


def read_notices(session: ProtocolSession, messages: Iterable[Message]) -> list[FailureNotice]:
    """Return the notices among a room's messages. Drop those that are malformed or have an invalid signature."""
    notices = []
    for message in messages:
        if message.session != FAILURE_SLOT:
            continue
        try:
            cause, signature = msgspec.msgpack.decode(message.body, type=tuple[str, bytes])
        except (msgspec.MsgspecError, UnicodeDecodeError):
            continue
        party, parts = bytes.fromhex(message.sender), _signed_parts(session, message.round, cause)
        if _CAUSE.fullmatch(cause) and (not signature or verify(party, _TAG, parts, signature)):
            notices.append(FailureNotice(party, message.round, cause, signed=bool(signature)))
    return notices


def _signed_parts(session: ProtocolSession, round: int, cause: str) -> tuple[bytes, ...]:
    return session.kind.encode(), session.room.encode(), round.to_bytes(4, "big"), cause.encode()
