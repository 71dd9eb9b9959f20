"""Where a reshare stands, in the words of the vertices. Their consoles show the same."""

from collections.abc import Iterable, Iterator

from rich.text import Text

from vertex_client.answers import Situation
from vertex_client.arguments import printable
from vertex_client.quorum import Progress

_WAITING = ("running", "voting", "committed", "complete")


def has_situations(progress: Progress) -> bool:
    """Return whether the reshare waits for something, which the vertices' situations then explain."""
    return progress.state in _WAITING and not progress.lost


def situation_lines(progress: Progress) -> Iterator[Text]:
    """Yield each distinct situation after the vertices that are in it. Leave out those that are merely behind."""
    groups: dict[tuple[str, str], dict[str, Situation]] = {}
    best_informed_first = sorted(progress.views.items(), key=lambda item: (-item[1].confirmed, -item[1].deleted))
    for name, view in best_informed_first:
        if view.situation is not None and (view.state == progress.state or name in progress.held):
            groups.setdefault((view.situation.phase, view.situation.advice), {})[name] = view.situation
    for group in groups.values():
        situation = next(iter(group.values()))
        words = _with_names(f"{situation.text} {situation.advice}".strip(), progress)
        yield Text(printable(f"at {', '.join(sorted(group))}: {words}"), style="yellow")


def effect_lines(progress: Progress, action: str, vertices: Iterable[str]) -> Iterator[Text]:
    """Yield what an action would do at each of these vertices, if no other holder acts first."""
    for name in vertices:
        situation = view.situation if (view := progress.views.get(name)) else None
        for possible in situation.actions if situation else ():
            if possible.action == action:
                yield Text(printable(f"at {name} alone: {_with_names(possible.text, progress)}"), style="bold")


def _with_names(text: str, progress: Progress) -> str:
    """Replace the labels of holders that a vertex can't name, but the client can."""
    digits = {party.keygen_id: party.digits for view in progress.views.values() for party in view.parties}
    labels = {party: f"unverified holder {(digits[party.keygen_id] or '')[:5]}" for party in progress.parties}
    for party, label in labels.items():
        if party.vertex and digits[party.keygen_id] and list(labels.values()).count(label) == 1:
            text = text.replace(label, party.vertex)
    return text
