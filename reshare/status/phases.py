"""The phases of a reshare, the actions of operators and their effects, with the words for each.

Pages, notifications, the API and the client all use these words. The blanks are filled in by `sentences.blanks_of`.
"""

from enum import StrEnum
from typing import NamedTuple


class Phase(StrEnum):
    """Where a reshare stands, as one of its parties sees it."""

    GATHERING = "gathering"
    DEALING = "dealing"
    ABORTING = "aborting"
    VOTING = "voting"
    CHECKING = "checking"
    HOLDER_SILENT = "holder_silent"
    CANNOT_ASK = "cannot_ask"
    AWAITING_FILE = "awaiting_file"
    PAIR_STATE_MISSING = "pair_state_missing"
    NEW_SHARE_LOST = "new_share_lost"
    TOO_FEW_NEW_SHARES = "too_few_new_shares"
    TOO_FEW_SHARES = "too_few_shares"
    STOPPED = "stopped"
    PAUSED = "paused"
    OUTBID = "outbid"
    CHECKING_OLD = "checking_old_shares"
    OLD_HOLDER_SILENT = "old_holder_silent"
    REJECTION_HELD = "rejection_held"
    DEADLOCKED = "deadlocked"
    DISPUTED = "disputed"
    ERASING = "erasing"
    ERASURE_HELD = "erasure_held"
    COMPLETE = "complete"
    WRITTEN_OFF = "written_off"
    FINISHED = "finished"
    ABORTED = "aborted"
    SUPERSEDED = "superseded"
    FAILED = "failed"
    CANCELLED = "cancelled"


class PhaseWords(NamedTuple):
    """A phase's badge and colour, what is happening, and what operators should do.

    `is_patient` is true if operators who have decided only need to wait, so that pages fold their other options away.
    """

    label: str
    tone: str
    headline: str
    advice: str = ""
    is_patient: bool = True


_SUPERSEDE = "If enough holders have confirmed, let another reshare supersede it instead."
PHASES = {
    Phase.GATHERING: PhaseWords("gathering", "busy", "Waiting for the other holders to join the room{since}."),
    Phase.DEALING: PhaseWords("dealing", "busy", "Waiting for {who} to store the new share{since}."),
    Phase.ABORTING: PhaseWords(
        "aborting",
        "warn",
        "The protocol has failed. Waiting for {who} to vote to abort.",
        "A holder that timed out earlier or was restored may not know this reshare. Exchange receipts with it, using "
        "GET and POST on /reshares/RID/receipts. If it still can't vote, the old holders can let another reshare "
        "supersede this one.",
        is_patient=False,
    ),
    Phase.VOTING: PhaseWords("voting", "busy", "Waiting for {who} to confirm."),
    Phase.CHECKING: PhaseWords(
        "checking", "busy", "Your confirmation counts as soon as this vertex has checked the new shares."
    ),
    Phase.HOLDER_SILENT: PhaseWords(
        "waiting",
        "warn",
        "Waiting for {who}, silent{since}.",
        "Call the operators of {who}. The reshare continues by itself when they are back.",
    ),
    Phase.CANNOT_ASK: PhaseWords(
        "held",
        "warn",
        "This vertex was outside the room, so it can't ask {who} to prove the new share.",
        "Ask their operators whether they have it, and then waive the proof.",
        is_patient=False,
    ),
    Phase.AWAITING_FILE: PhaseWords(
        "waiting", "warn", "This reshare can't complete until a file of receipts reaches {who}."
    ),
    Phase.PAIR_STATE_MISSING: PhaseWords(
        "held",
        "warn",
        "The new share at {who} is intact, but lacks a pair state, so confirmations wait.",
        "Waive that and have it repaired afterwards, or reject the reshare.",
        is_patient=False,
    ),
    Phase.NEW_SHARE_LOST: PhaseWords(
        "held",
        "bad",
        "The new share at {who} is lost, so confirmations wait.",
        "Ask {who} to recover it. Otherwise reject, or waive the proof.",
        is_patient=False,
    ),
    Phase.TOO_FEW_NEW_SHARES: PhaseWords(
        "held",
        "bad",
        "The new share at {who} is lost, and too few are left to sign.",
        "Keep the old shares and their backups. Unless a lost share is recovered, all old holders should reject this "
        f"reshare and start a new one, in which a joiner calls “create” again. {_SUPERSEDE}",
        is_patient=False,
    ),
    Phase.TOO_FEW_SHARES: PhaseWords(
        "held",
        "bad",
        "The new share at {who} is lost, and neither the old nor the new shares are enough to sign.",
        "Keep every share and backup. The reshare continues by itself if a lost share is recovered. Otherwise, recover "
        "the key from its kit or its backups.",
        is_patient=False,
    ),
    Phase.STOPPED: PhaseWords(
        "waiting", "warn", "Your confirmation waits until operators start this stopped vertex again."
    ),
    Phase.PAUSED: PhaseWords("waiting", "warn", "Your confirmation waits until operators continue the paused reshare."),
    Phase.OUTBID: PhaseWords(
        "held",
        "warn",
        "This vertex has taken part in a later reshare of this key, so it can no longer vote for this one.",
        "Reject it, unless you expect the other holders to complete it.",
        is_patient=False,
    ),
    Phase.CHECKING_OLD: PhaseWords(
        "checking", "busy", "Your rejection counts as soon as this vertex has checked the old shares."
    ),
    Phase.OLD_HOLDER_SILENT: PhaseWords(
        "waiting",
        "warn",
        "This vertex votes to abort once {who} has proved the old share. There is no response{since}.",
        "Call the operators of {who}. The abort continues by itself when they are back.",
        is_patient=False,
    ),
    Phase.REJECTION_HELD: PhaseWords(
        "held",
        "bad",
        "This vertex doesn't vote to abort, because the key may depend on the new shares.",
        is_patient=False,
    ),
    Phase.DEADLOCKED: PhaseWords("stuck", "bad", "This reshare can't complete without {who}.", is_patient=False),
    Phase.DISPUTED: PhaseWords(
        "held",
        "bad",
        "Receipts may be forged or this keystore was restored, so this vertex takes no further step by itself.",
        "Find the cause before you go forward.",
        is_patient=False,
    ),
    Phase.ERASING: PhaseWords(
        "erasing", "busy", "Enough holders have confirmed. Waiting for {who} to erase the old share{since}."
    ),
    Phase.ERASURE_HELD: PhaseWords(
        "waiting",
        "warn",
        "Enough holders have confirmed, but erasing waits for {who} to prove the new share{since}.",
        "If this lasts, call the operators of {who}.",
    ),
    Phase.COMPLETE: PhaseWords(
        "complete", "good", "The new shares can sign. Waiting for {who} to erase the old share{since}."
    ),
    Phase.WRITTEN_OFF: PhaseWords(
        "ended",
        "gone",
        "Ended: the shares that remain are written off as lost, stolen or refused.",
        "Their holders can still erase them.",
    ),
    Phase.FINISHED: PhaseWords(
        "finished", "good", "The new shares can sign, and there is an erasure receipt for every old share."
    ),
    Phase.ABORTED: PhaseWords("aborted", "bad", "This reshare was aborted."),
    Phase.SUPERSEDED: PhaseWords(
        "superseded", "gone", "Another reshare of this key is complete, so the new shares of this one are discarded."
    ),
    Phase.FAILED: PhaseWords("failed", "bad", "This reshare failed before any share was dealt."),
    Phase.CANCELLED: PhaseWords("cancelled", "gone", "This request was cancelled before any share was dealt."),
}


class Action(StrEnum):
    """What operators can do about a reshare. All but the first two are named like their kinds of decisions."""

    CONFIRM = "confirm"
    REJECT = "reject"
    WAIVE = "waive"
    SUPERSEDE = "supersede"
    CARRY = "carry"
    AGREE = "agree"
    DISCARD = "discard"
    OVERRIDE = "override"
    RESCUE = "rescue"


class Effect(StrEnum):
    """What an action does if it is decided now, and no other holder acts first."""

    ERASES_IF_PROVED = "erases_if_proved"  # the last confirmation, whose vote first asks for proofs
    COUNTS = "counts"  # a confirmation that is not the last
    WAITS = "waits"  # a confirmation that is held, and counts once the cause is gone
    FOLLOWS = "follows"  # enough others have confirmed
    ORDERS_ERASURE = "orders_erasure"  # this party has voted to abort
    ABORTS = "aborts"
    OPPOSES = "opposes"  # a vote to abort that is not the last
    REJECTION_WAITS = "rejection_waits"
    TOO_LATE = "too_late"
    WITHDRAWS_ORDER = "withdraws_order"
    SKIPS_PROOFS = "skips_proofs"
    ALLOWS_ANOTHER = "allows_another"
    PROPOSES_AGAIN = "proposes_again"
    RESUMES = "resumes"
    DESTROYS_NEW_SHARE = "destroys_new_share"
    RISKS_KEY = "risks_key"
    EXPORTS_NEW_SHARE = "exports_new_share"


# Another company can vote at any moment, so no sentence about a confirmation may say that nothing will be erased.
EFFECTS = {
    Effect.ERASES_IF_PROVED: (
        "Yours is the last confirmation. The old shares of {erased} will be erased once the new ones are proved."
    ),
    Effect.COUNTS: "The old shares of {erased} will be erased as soon as {others} too, which can be at any moment.",
    Effect.WAITS: (
        "Your confirmation will be held for now. It then counts without asking you again, and can erase the old "
        "shares of {erased}."
    ),
    Effect.FOLLOWS: "Enough holders have confirmed. Your old share will be erased once the new ones are proved.",
    Effect.ORDERS_ERASURE: (
        "Your vote against stays, but this vertex will erase its old share as soon as enough others have confirmed."
    ),
    Effect.ABORTS: "Rejecting aborts the reshare once the old shares are proved, and they stay in use.",
    Effect.OPPOSES: "Rejecting is no veto: if {outvoting}, your old share is erased too.",
    Effect.REJECTION_WAITS: (
        "Old shares are lost or their holders are silent, so a rejection waits: no vote is cast, and the reshare stays "
        "open."
    ),
    Effect.TOO_LATE: "Enough holders have already confirmed, so rejecting doesn't stop the erasure.",
    Effect.WITHDRAWS_ORDER: "You have voted to abort. Rejecting only withdraws the order to erase your old share.",
    Effect.SKIPS_PROOFS: "Stop waiting, after checking with these holders. If you are wrong, the key can be lost.",
    Effect.ALLOWS_ANOTHER: "Allow a new reshare of the old shares, if this one can no longer be aborted.",
    Effect.PROPOSES_AGAIN: "Propose this reshare again, so that the remaining holders can complete it.",
    Effect.RESUMES: "Continue despite the alarm. Shares may then be erased.",
    Effect.DESTROYS_NEW_SHARE: "Destroy this vertex's unused new share, once the old shares are proved.",
    Effect.RISKS_KEY: "Let this vertex give up the new shares. If too few old ones exist, the key is lost.",
    Effect.EXPORTS_NEW_SHARE: "Back up the new share, to recover the key offline.",
}
