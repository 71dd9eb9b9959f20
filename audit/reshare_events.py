"""The types of the events about reshares and deletions, each with its one meaning as a sentence.

`console.toolkit.wording.events` fills in the names in braces. Stored events never change, so a released type stays
here even if nothing records it any more. A reshare's session also records `reshare.requested` and `reshare.failed`,
like the session of any other protocol.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

# The operators' decisions about this vertex's old share. The subject is the `Deletion` or `BulkDeletion`.
DECISIONS = {
    "bulk_deletion.cancelled": "{actor} cancelled a bulk deletion (deletions that stay pending: {deletions})",
    "deletion.confirmed": "{actor} confirmed the deletion of the old share of {key_id}",
    "deletion.password_refused": "The password of {actor} did not confirm a decision about {subject}",
    "deletion.proposed": "{actor} proposed the deletion of the old share of {key_id}",
    "deletion.rejected": "{actor} rejected the deletion of the old share of {key_id}",
    "deletion.withdrawn": "The deletion of the old share of {key_id} is pending again after a cancellation by {actor}",
}
# The state of the reshare as a whole. Here and below, the subject is the `Reshare`.
STATES = {
    "reshare.began": "{subject} began",
    "reshare.told": "Another holder told this vertex about {subject}",
    "reshare.running": "{subject} is running",
    "reshare.voting": "{subject}: every holder has responded, and the old holders are now voting",
    "reshare.committed": "{subject} is decided: enough holders have confirmed",
    "reshare.complete": "{subject} is complete: the new shares can sign",
    "reshare.clean": "{subject} is finished: there is an erasure receipt for every old share",
    "reshare.aborted": "{subject} is aborted: too many holders voted against it",
    "reshare.superseded": "{subject} was superseded by another reshare",
    "reshare.lost": "{subject} has ended: the shares that remain are written off as lost, stolen or refused",
    "reshare.found": "{subject} no longer writes off the shares that remain",
    "reshare.alarms": "The alarms of {subject} changed from “{before}” to “{standing}”",
}
# What each old holder has done, according to its receipts. These precede the steps that the receipts permit.
HOLDERS = {
    "holder.pending": "The deletion of the old share at {holder} is pending, in {subject}",
    "holder.confirmed": "{holder} confirmed the deletion of its old share, in {subject}",
    "holder.rejected": "{holder} rejected {subject}",
    "holder.aborted": "{holder} voted to abort {subject}",
    "holder.disputed": "A receipt in the name of {holder} conflicts with another or may be forged, in {subject}",
    "holder.erased": "{holder} signed a receipt that its old share is erased, in {subject}",
}
# The receipts that this vertex has signed. `data.step` names the step of the commit rule that signed one.
RECEIPTS = {
    "reshare.promised": "This vertex promised to take part in {subject}",
    "reshare.stored": "This vertex has stored its new share, in {subject}",
    "reshare.reported_failure": "This vertex reported that it could not store its new share, in {subject}",
    "reshare.confirmed": "This vertex voted for {subject}",
    "reshare.voted_abort": "This vertex voted to abort {subject}",
    "reshare.deleted": "This vertex signed the receipt that its old share is erased, in {subject}",
    "reshare.completed": "This vertex confirmed that {subject} is complete",
}
# The steps of the commit rule that have changed a share or the list of old shares. If a step concerns all attempts to
# replace a generation of shares, its subject is the generation's `gid`.
STEPS = {
    "reshare.adopt": "This vertex recovered receipts for {subject} that were missing from its restored keystore",
    "reshare.reissue": "This vertex signed its receipts about {subject} again",
    "reshare.erase": "This vertex erased its old share of {subject}",
    "reshare.attest": "This vertex recorded the proof that its old share is erased, in {subject}",
    "reshare.retire": "The old share of {subject} is being replaced",
    "reshare.resume": "The old share of {subject} is in use again, because the reshare was aborted",
    "reshare.remake_row": "The new share's database record was recreated for {subject}",
    "reshare.drop_row": "The new share from {subject} was dropped because the keystore no longer has it",
    "reshare.deal": "This vertex made new shares from its old one, for {subject}",
    "reshare.supersede": "This vertex made new shares from its old one again, for {subject}",
    "reshare.store": "The new share from {subject} is stored and waiting to be activated",
    "reshare.fail": "The new share could not be created in {subject}",
    "reshare.activate": "The new share from {subject} can now sign",
    "reshare.announce": "This vertex told the other holders that {subject} is complete",
    "reshare.accept_completed": "This vertex gave up its old share, because {subject} is complete elsewhere",
    "reshare.accept_confirmed": "This vertex gave up its old share, because enough holders have confirmed {subject}",
    "reshare.accept_following": "This vertex gave up its old share, because other holders gave up theirs in {subject}",
    "reshare.accept_gone": "This vertex gave up its old share in {subject}, because too few others are left to use it",
    "reshare.accept_ordered": "This vertex gave up its old share in {subject}, as its operators decided",
    "reshare.park": "The new share was set aside because {subject} was aborted",
    "reshare.discard_superseded": "The new share was destroyed: another reshare superseded {subject}",
    "reshare.discard_unanimous": "The new share was destroyed: every holder aborted {subject}",
    "reshare.discard_failed": "The new share was destroyed: {subject} failed",
    "reshare.discard_parked": "The new share of {subject} was destroyed, as the operators decided",
    "reshare.confirm": "This vertex voted for {subject}, as its operators or its policy decided",
    "reshare.confirm_gone": "This vertex voted for {subject}, because its old share no longer exists",
    "reshare.abort": "This vertex voted to abort {subject}, as its operators decided",
    "reshare.abort_following": "This vertex voted to abort {subject}, because enough other holders had aborted it",
    "reshare.abort_failed": "This vertex voted to abort {subject}, because a holder could not store its new share",
    "reshare.abort_late": "This vertex voted to abort {subject} because it timed out",
    "reshare.answer": "This vertex answered a proposal to carry on {subject}",
    "reshare.propose": "This vertex proposed to carry on {subject}",
    "reshare.give_up": "This vertex gave up its share of {subject} at its owner's request",
    "reshare.book": "The list of old shares was updated for {subject}",
}
SENTENCES = {**DECISIONS, **STATES, **HOLDERS, **RECEIPTS, **STEPS}


class Repeat(NamedTuple):
    """The events of one type that add nothing for a reader. They must have all items of `data`."""

    action: str
    data: Mapping[str, str] = {}


# The events that the console's list hides by default, by the fact that another event states. Never add a failure, or
# a step that is unusual.
REPEATS = {
    "an operator entered a wrong password": [Repeat("deletion.password_refused")],
    "an operator proposed the deletion": [Repeat("deletion.proposed")],
    "an operator confirmed the deletion": [Repeat("decision.taken", {"kind": "deletion"})],
    "the reshare began": [
        Repeat("reshare.running"),
        Repeat("reshare.retire"),
        Repeat("reshare.promised", {"step": "deal"}),
        Repeat("reshare.deal"),
    ],
    "this vertex stored its new share": [Repeat("reshare.stored", {"step": "store"})],
    "the old holders are voting": [Repeat("holder.pending")],
    "this vertex voted": [
        Repeat("reshare.confirmed", {"step": "confirm"}),
        Repeat("reshare.confirm"),
        Repeat("reshare.voted_abort", {"step": "abort"}),
        Repeat("reshare.abort"),
    ],
    "this vertex erased its old share": [
        Repeat("reshare.accept_confirmed"),
        Repeat("reshare.accept_following"),
        Repeat("reshare.accept_completed"),
        Repeat("reshare.deleted", {"step": "attest"}),
        Repeat("reshare.attest"),
        Repeat("reshare.book"),
    ],
    "the reshare is complete": [Repeat("reshare.activate"), Repeat("reshare.completed"), Repeat("reshare.announce")],
}

_RECEIPT_TYPES = {"ABORTED": "reshare.voted_abort", "FAILED": "reshare.reported_failure"}


def receipt_type(kind: str) -> str:
    """Return the type of the event about this vertex's receipt of a kind such as `CONFIRMED`."""
    return _RECEIPT_TYPES.get(kind, f"reshare.{kind.lower()}")


def present_type(action: str, data: Mapping[str, Any]) -> str:
    """Return the type that has a stored event's meaning.

    A stored `reshare.aborted` or `reshare.failed` with a ballot (`k`) is about a receipt, not about the reshare.
    """
    if action in ("reshare.aborted", "reshare.failed") and "k" in data:
        return receipt_type(action.removeprefix("reshare.").upper())
    return action
