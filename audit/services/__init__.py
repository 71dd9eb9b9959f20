"""Services that record events, signed heads, operator decisions and share deletions."""

from audit.services.decisions import LIFE as PROPOSAL_LIFE
from audit.services.decisions import (
    DecisionKind,
    OperatorAnswer,
    Question,
    decide,
    last_decision,
    open_proposal,
    owner_actors,
    register,
    reject,
    request_decision,
    revoke,
    statement_hash,
    use_decision,
    withdraw,
)
from audit.services.deletions import (
    DeleteShare,
    deletion_confirm,
    deletion_hold,
    deletion_mark,
    deletion_open,
    deletion_ready,
    deletion_reject,
    deletion_withdraw,
)
from audit.services.events import committed, head_sign, record, record_each, recorded_last
from audit.services.refusals import record_counted_refusals, record_refusal
from audit.services.segments import NotSent, seal
from audit.services.siem_settings import adopt_siem

__all__ = [
    "PROPOSAL_LIFE",
    "DecisionKind",
    "DeleteShare",
    "NotSent",
    "OperatorAnswer",
    "Question",
    "adopt_siem",
    "committed",
    "decide",
    "deletion_confirm",
    "deletion_hold",
    "deletion_mark",
    "deletion_open",
    "deletion_ready",
    "deletion_reject",
    "deletion_withdraw",
    "head_sign",
    "last_decision",
    "open_proposal",
    "owner_actors",
    "record",
    "record_counted_refusals",
    "record_each",
    "record_refusal",
    "recorded_last",
    "register",
    "reject",
    "request_decision",
    "revoke",
    "seal",
    "statement_hash",
    "use_decision",
    "withdraw",
]
