"""The reasons why a plan or one of its keys doesn't go on. Peers learn a code, and each vertex words it itself."""

from collections.abc import Iterable

from msgspec import Struct

from peers.letters.opening import MAX_SKEW
from peers.letters.plan_kinds import Cause
from peers.models import Custodian
from peers.plans.content import KitCustodian
from peers.plans.members import Members
from reshare.protocol.upgrades import upgrade_advice
from vertex.error_codes import ErrorCode
from vertex.kits.custodians import fingerprint

_POLICY, _CONFLICT, _BAD, _FAILED = (
    "policy_validation_failed",
    "reshare_conflict",
    "bad_request_params",
    "executor_result",
)
IF_GONE = "If a vertex or its share is lost, reshare without that vertex, and list it as `absent`"
# A stored refusal may end with these words and lack `PlanRefusal.uncertain`, so don't change them.
UNCERTAIN = ". Others may have finished the move without this vertex"
_UNSUPPORTED = "{about} runs a release that {vertex} doesn't support: upgrade {about} and try again"
# The error type and the sentence for each code.
_CODES = {
    "rejected": (_POLICY, "the operators of {vertex} rejected the request"),
    "policy": (_POLICY, "a policy at {vertex} denied the request"),
    "stranger": (_BAD, "{vertex} has not accepted the card of {about}, or has suspended it"),
    "no_key": (_BAD, "{vertex} has no share of this key, or its share is from a different generation"),
    "holds": (_BAD, "{vertex} already has a share of this key"),
    "invalid": (_BAD, "{vertex} can't verify the request, or its limits don't allow this quorum"),
    "too_large": (_BAD, "the keys' rules at {vertex} are too large to send: include fewer keys in each request"),
    "conflict": (_CONFLICT, "the share at {vertex} is being replaced, is suspended, or is waiting for its policies"),
    "moving": (_CONFLICT, "a quorum change of this key is in progress at {vertex}"),
    "backup": (_CONFLICT, "{vertex} knows of a share backup that a scheduled refresh would make obsolete"),
    "changed": (_CONFLICT, "{vertex} skipped the key because it has changed on that vertex: ask again"),
    "custodian": (
        _BAD,
        "{vertex} has not enrolled the custodian {custodian}, or has removed them: enrol them there, starting with "
        "`vertex-client custodians challenge`",
    ),
    "custodian_name": (_BAD, "{vertex} already has another custodian named {custodian}: choose a different name"),
    "custodian_owner": (
        _BAD,
        "{vertex} enrolled the custodian {custodian} with a different owner: all vertices must agree on the owner",
    ),
    "upgrade": (_FAILED, upgrade_advice("{about}")),
    # Only stored plans and the letters of peers have these three codes.
    "old_release": (_BAD, "{vertex} runs a release that doesn't support recovery kits: upgrade it and try again"),
    "old_form": (_BAD, _UNSUPPORTED),
    "old_joiner": (_POLICY, _UNSUPPORTED),
    "many_kits": (
        _BAD,
        "this key already has the maximum number of kits that a quorum change supports: try again with the custodians "
        "of an existing kit",
    ),
    "released": (
        _FAILED,
        "{vertex} has sent its part of the kit the maximum number of times for one approval: fix the cause of the "
        "failures and try again",
    ),
    "stored_there": (
        _FAILED,
        "the session failed at {vertex}, but {about} reports that it stored a kit: download it there",
    ),
    "busy": ("too_many_requests", "{vertex} has too many requests: try again later"),
    "clock": (_FAILED, f"the clock of {{vertex}} differs by more than {MAX_SKEW // 60} minutes"),
    "failed": (_FAILED, "the protocol failed at {vertex}"),
    "late": (_FAILED, "the request did not finish in time"),
    "cancelled": (_FAILED, "it was cancelled at {vertex}"),
    "same_card": (
        _BAD,
        "{vertex} has not replaced the card of {about} since it got this key, so replace that party in a room",
    ),
    "renewed": (_FAILED, "{vertex} has renewed its identity since the request: ask again"),
    "revoked": ("access_denied", "the API key that made the request at {vertex} was revoked or has expired"),
    "went_on": (_FAILED, "{vertex} has gone on without this vertex: ask it for the outcome, and copy its receipts"),
    "finished": (
        _FAILED,
        "{vertex} reports it as done, but this vertex doesn't have the result: check its Overview page",
    ),
    "ended": (_FAILED, "{vertex} ended the request"),
}
_ERROR_CODES = {
    "cancelled": ErrorCode.CANCELLED,
    "finished": ErrorCode.DONE_ELSEWHERE,
    "late": ErrorCode.TIMED_OUT,
    "old_joiner": ErrorCode.SIGNED_REQUESTS_UNSUPPORTED,
    "revoked": ErrorCode.API_KEY_REVOKED,
    "upgrade": ErrorCode.UPGRADE_REQUIRED,
    "went_on": ErrorCode.DONE_ELSEWHERE,
}


class PlanRefusal(Struct, frozen=True, omit_defaults=True):
    """A cause with its sentence. The sentence stays at this vertex, so it may have details."""

    cause: Cause
    text: str
    is_final: bool = False  # the other vertices can't have continued without this one
    uncertain: bool = False  # read `is_uncertain` instead

    @property
    def err_type(self) -> str:
        """The type of the error for a call that fails for this cause."""
        return _CODES.get(self.cause.code, _CODES["ended"])[0]

    @property
    def err_code(self) -> ErrorCode | None:
        """The code of the error for a call that fails for this cause."""
        return _ERROR_CODES.get(self.cause.code)

    @property
    def is_done_elsewhere(self) -> bool:
        """True if another vertex reports a result that this vertex lacks."""
        return self.err_code == ErrorCode.DONE_ELSEWHERE

    @property
    def is_uncertain(self) -> bool:
        """True if the key may have moved nevertheless. The end of its plan decides this."""
        return self.uncertain or self.text.endswith(UNCERTAIN)

    @property
    def reason(self) -> str:
        """The sentence without the warning that `as_uncertain` adds."""
        return self.text.removesuffix(UNCERTAIN)

    def as_uncertain(self) -> "PlanRefusal":
        """Return this refusal with a warning that the key may have moved, in place of the advice to ask again."""
        return PlanRefusal(self.cause, self.text.removesuffix(": ask again") + UNCERTAIN, uncertain=True)


class LetterRefused(Exception):
    """The error for a letter about a plan that this vertex doesn't follow."""

    def __init__(self, code: str, about: str | None = None) -> None:
        super().__init__(code)
        self.code, self.about = code, about


def worded(cause: Cause, members: Members, custodians: Iterable[KitCustodian]) -> PlanRefusal:
    """Return a cause with this vertex's sentence for it. An unknown code comes from a later release."""
    sentence = _CODES.get(cause.code, _CODES["ended"])[1]
    names = {"vertex": members.name(cause.vertex), "about": members.name(cause.about or "")}
    if "{custodian}" in sentence:
        brought = next((custodian.name for custodian in custodians if custodian.key == cause.about), "")
        names["custodian"] = brought or _shown_fingerprint(bytes.fromhex(cause.about or ""))
    return PlanRefusal(cause, sentence.format(**names))


def _shown_fingerprint(key: bytes) -> str:
    """Return only the first two groups unless the custodian is enrolled, because operators must type the whole."""
    return fingerprint(key) if Custodian.objects.filter(key=key).exists() else f"{fingerprint(key)[:9]}-…"
