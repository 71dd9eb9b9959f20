"""The words by which messages name a move."""

from audit.names import uuids_in
from node.notices.notice import quoted
from peers.models import Plan
from peers.plans.content import parse
from peers.plans.facts import title_of
from peers.plans.members import Members


def move_in_words(subject: str) -> str | None:
    """Return a move's keys, leavers and joiners, or None if this is not the id of a move through one vertex."""
    if (plan := Plan.objects.filter(id__in=uuids_in([subject]), kind="move").first()) is None:
        return None
    content, members = parse(plan.text), Members.read()
    first, *others = content.keys
    words = [f"{len(content.keys)} keys" if others else quoted(title_of(first))]
    words += [f"{quoted(name)} leaves" for name in members.names(content.leaving)]
    words += [f"{quoted(name)} joins" for name in members.names(content.joining)]
    return ", ".join(words)
