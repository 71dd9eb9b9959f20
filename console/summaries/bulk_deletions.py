"""The summary of the decision to delete many old shares."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from uuid import UUID

import msgspec
from django.conf import settings
from django.utils.html import format_html

from audit.peer_names import keygen_ids_in
from console.summaries.quorum_risks import party_warnings
from console.toolkit.wording.labels import as_sentence, counted, quoted, whole
from console.toolkit.wording.parties import Unnamed, change_text, compared_quorums
from console.toolkit.wording.summaries import Case, Summary
from reshare.models import BulkDeletionItem, Reshare
from reshare.orders.bulk_checks import QuorumChange
from reshare.possession.selectors import vote_deadline


def load_deadlines(cases: Sequence[Case]) -> dict[str, datetime]:
    """Return the earliest time at which a reshare of each open bulk deletion aborts without enough votes."""
    waiting = BulkDeletionItem.objects.filter(bulk__in=[UUID(case.subject) for case in cases if case.is_open])
    items = list(waiting.filter(state=BulkDeletionItem.State.WAITING).values_list("bulk", "deletion__attempt"))
    rows = Reshare.objects.filter(rid__in=[bytes.fromhex(attempt) for _, attempt in items])
    ends = {row.attempt: vote_deadline(row) for row in rows.only("rid", "state", "began_at", "vote_by")}
    found: dict[str, datetime] = {}
    for bulk_id, attempt in items:
        if (end := ends.get(attempt)) is not None:
            found[str(bulk_id)] = min(end, found.get(str(bulk_id), end))
    return found


def bulk_deletion_summary(case: Case) -> Summary:
    """Return the summary. Its count includes the deletions that were left out later, which the page lists."""
    change, deletions = msgspec.convert(case.statement["change"], QuorumChange), case.statement["deletions"]
    strangers = keygen_ids_in(case.statement["change"])

    def names(holders: Iterable[str]) -> list[str | None]:
        return [Unnamed(holder) if holder in strangers else holder for holder in holders]

    role = "stays" if settings.VERTEX_NAME in change.new else "leaves"
    thresholds = change.old_threshold, change.new_threshold
    text = change_text(names(change.leaving), names(change.joining), [thresholds])
    shares = f"this vertex's old {'share' if len(deletions) == 1 else 'shares'} of {counted(len(deletions), 'key')}"
    return Summary(
        format_html("erase {}: {}", shares, text),
        "An erased share can't be recovered.",
        list(party_warnings(change.risks(), role, {name: name for name in {*change.old, *change.new} - strangers})),
        ids=(
            (format_html("{} of {}", label, quoted(deletion["name"])), whole(deletion[entry]))
            for deletion in deletions
            for entry, label in (("public_key", "public key"), ("key_id", "key id"), ("rid", "id of the reshare"))
        ),
        unchanged=[
            ("confirmations needed", f"{change.deletions_required} of {len(change.old)} old holders, for each key")
        ],
        replaces=list(case.statement),
        until=case.loaded,
        changes=[compared_quorums(names(change.old), names(change.new), thresholds)],
        heading=format_html("{} Erase {}?", as_sentence(text), shares) if case.is_open else "",
    )
