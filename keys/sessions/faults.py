"""The errors of a session that other parties have caused, with the parties that this vertex suspects or misses."""

from collections.abc import Collection
from dataclasses import dataclass

from mpc.errors import ParameterMismatch
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

# The causes that the other parties learn if this party has given up waiting for them, or was late itself.
TIMED_OUT, TOO_LATE = "timed_out", "too_late"
CANCELLED = "cancelled"  # by this party's user or operator, before the room was full
AWAITS_OPERATORS = "approval_required"  # this party's operators have not approved the reshare yet
UNPROVED_SHARE = "a_party_did_not_prove_its_old_share"
# The cause of a signature that has failed because a signer's hello doesn't offer the corrected multiplication.
OLD_MULTIPLICATION = "old_multiplication_upgrade_all_signers"
OLD_MULTIPLICATION_EXPLAINED = "a signer offers only the old multiplication protocol, and its vertex must upgrade"
# The causes of a `CallMismatch`. A vertex shows at most 40 characters of a cause to its callers.
OTHER_ROOM_SIZE = "room_size_differs"
PARTIES_DO_NOT_FIT = "parties_do_not_fit_room_size"
KEY_NOT_LISTED = "key_id_not_in_keygen_ids"
LEAVER_LISTED = "departing_party_in_keygen_ids"
SIGNS_ALONE = "one_vertex_would_sign_alone"
MISMATCHES_EXPLAINED = {
    OTHER_ROOM_SIZE: "it specified a different room_size",
    PARTIES_DO_NOT_FIT: "the number of parties in its request doesn't match the room size",
    KEY_NOT_LISTED: "the keygen id of its key_id is not in keygen_ids, and with that id added the quorum doesn't fit",
    LEAVER_LISTED: "it lists itself in keygen_ids, but a departing party can't be in the new quorum",
    SIGNS_ALONE: "one vertex would hold enough of the new shares to sign alone",
}
CORRECT_THE_CALLS = "Check key_id, the keygen ids and room_size at all parties, and retry in a new room"


@dataclass(frozen=True)
class Attendance:
    """The other parties (32 bytes each) that have answered, and those that are missing.

    `unknown` further parties are missing too. They are some of `among`, unless that is empty. `by_relay`: the lists
    rest on the relay's unsigned report.
    """

    answered: frozenset[bytes] = frozenset()
    missing: frozenset[bytes] = frozenset()
    unknown: int = 0
    among: frozenset[bytes] = frozenset()
    by_relay: bool = False

    @property
    def is_incomplete(self) -> bool:
        """True if any other party is missing."""
        return bool(self.missing or self.unknown)


class ExplainedRefusal(ApiError):
    """The error for a call that this vertex refuses. The other parties learn `cause`, and stop waiting."""

    cause: str


class CallMismatch(ExplainedRefusal):
    """The error for a call that can't join its room as stated."""

    def __init__(self, err_type: str, message: str, cause: str) -> None:
        super().__init__(err_type, f"{message}. {CORRECT_THE_CALLS}")
        self.cause = cause


class NothingChanged(ApiError):
    """The error for a session that this vertex could not run. `why` is its message without the reassurance."""

    def __init__(self, err_type: str, why: str) -> None:
        super().__init__(err_type, f"{why}; nothing was changed")
        self.why = why


class HellosDiffer(ParameterMismatch):
    """A mismatch between signed hello messages. `groups` says which parties agree with each other."""

    def __init__(self, field: str, groups: str) -> None:
        super().__init__(field)
        self.groups = groups


class WaitEnded(ApiError):
    """The error for a session that no longer waits for other parties. `cause` is a code, such as `timed_out`.

    When the session ends, the missing parties of `attendance` are logged and counted.
    """

    def __init__(self, message: str, cause: str, attendance: Attendance | None = None) -> None:
        super().__init__(
            "executor_result", message, code=ErrorCode.TIMED_OUT if cause in (TIMED_OUT, TOO_LATE) else None
        )
        self.cause, self.attendance = cause, attendance


class PartyFault(WaitEnded):
    """The error for a session that has failed because of other parties.

    `suspects` are identities (32 bytes), and may be empty. They are only a hint, because one party can make another
    one seem late, and can send an unsigned refusal in its name.
    """

    def __init__(
        self, message: str, cause: str, suspects: Collection[bytes] = (), attendance: Attendance | None = None
    ) -> None:
        super().__init__(message, cause, attendance)
        self.suspects = frozenset(suspects)


class ProvenFault(PartyFault):
    """The error for a fault in the other parties' signed messages. No relay can have caused it."""
