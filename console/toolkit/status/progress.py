"""The progress of a reshare for each party, and the sentence about whose share, approval or deletion is missing."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from django.utils.html import format_html

from console.toolkit.wording.labels import Text, counted
from console.toolkit.wording.parties import parties_text


@dataclass(frozen=True, slots=True)
class PartyRow:
    """A row of the table of parties. The state of a share that the party doesn't have is empty.

    `new_share` is waiting, stored or failed. `old_share` is a state of `Deletion`, or lost.
    """

    keygen_id: str
    here: bool
    new_share: str
    old_share: str

    @property
    def role(self) -> str:
        """The word for the party's part in the reshare."""
        return "joins" if not self.old_share else "stays" if self.new_share else "leaves"


def missing_parties(rows: Sequence[PartyRow], required: int, names: Mapping[str, str]) -> Text:
    """Return a sentence about what a reshare that has not aborted waits for. Empty if all old shares are erased.

    `required` old parties must approve the deletion before any of them erases its share.
    """

    def having(states: Collection[str], word: str = "and") -> Text:
        return parties_text((row.keygen_id for row in rows if row.old_share in states), names, word)

    states = [row.old_share for row in rows]
    needed = required - states.count("confirmed") - states.count("erased")
    # A party confirms only after it has seen that all new shares are stored.
    unstored = [row.keygen_id for row in rows if row.new_share not in ("", "stored")]
    if unstored and needed > 0:
        return format_html("Missing: the new share{} of {}.", "s" * (len(unstored) > 1), parties_text(unstored, names))
    if needed > 0 and "erased" not in states:
        if needed > states.count("pending"):
            return format_html("Missing: {}, but {} voted to abort.", counted(needed, "approval"), having(["aborted"]))
        if needed == states.count("pending"):
            return format_html("Missing: the approval of {}.", having(["pending"]))
        return format_html("Missing: {}, from {}.", counted(needed, "approval"), having(["pending"], "or"))
    undecided = format_html(" No approval has come from {}.", having(["pending"], "or")) if "pending" in states else ""
    left = having(["pending", "confirmed", "aborted"])
    return format_html("Missing: the deletion of the old share at {}.{}", left, undecided) if left else ""
