"""The summary of the decision to delete many old shares."""

from collections.abc import Iterable

import msgspec
from django.utils.html import format_html

from audit.peer_names import keygen_ids_in
from console.toolkit.wording.labels import as_sentence, counted, quoted, whole
from console.toolkit.wording.parties import change_text, compared_quorums, stranger_warnings
from console.toolkit.wording.summaries import Case, Summary
from reshare.orders.bulk_checks import QuorumChange


def bulk_deletion_summary(case: Case) -> Summary:
    """Return the summary. Its count includes the deletions that were left out later, which the page lists."""
    change, deletions = msgspec.convert(case.statement["change"], QuorumChange), case.statement["deletions"]
    strangers = keygen_ids_in(case.statement["change"])

    def names(holders: Iterable[str]) -> list[str | None]:
        return [None if holder in strangers else holder for holder in holders]

    thresholds = change.old_threshold, change.new_threshold
    text = change_text(names(change.leaving), names(change.joining), [thresholds])
    shares = f"this vertex's old {'share' if len(deletions) == 1 else 'shares'} of {counted(len(deletions), 'key')}"
    return Summary(
        format_html("delete {}: {}", shares, text),
        "An erased share can't be recovered.",
        stranger_warnings(strangers.intersection(change.joining), {}),
        facts=[("confirmations needed", f"{change.deletions_required} of {len(change.old)} old holders, for each key")],
        ids=(
            (format_html("{} of {}", label, quoted(deletion["name"])), whole(deletion[entry]))
            for deletion in deletions
            for entry, label in (("public_key", "public key"), ("key_id", "key id"), ("rid", "id of the change"))
        ),
        replaces=list(case.statement),
        changes=[compared_quorums(names(change.old), names(change.new), thresholds)],
        heading=format_html("{} Delete {}?", as_sentence(text), shares) if case.is_open else "",
    )
