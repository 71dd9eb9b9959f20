"""`python -m tests.reshare.model.diagram`: prints the states of a share as diagrams, made from the transition table.

A search collects all possible moves. If a move changes the state of a share, the diagram gets an arrow with the name of
the move's transition. docs/internals/lifecycle.md contains these diagrams, and a test compares the two.
"""

from collections import defaultdict
from collections.abc import Iterable
from itertools import chain

from reshare.rule.steps import NEW_FROM, OLD_FROM, Database
from reshare.rule.table import TABLE
from reshare.rule.types import New, Old
from tests.reshare.model.search import every_state
from tests.reshare.model.sizes import ONE, TWO
from tests.reshare.model.world import Size, World

# Searches at these sizes reach every transition except those that only a restored database needs.
SIZES = (
    Size(2, 0, 2, 0, ONE, 2, explicit=True),
    Size(2, 1, 1, 1, ONE, explicit=True),
    Size(2, 2, 0, 1, TWO, 2),
    Size(2, 2, 1, 0, ONE, 2, deletions=1),
)
REPAIRS = frozenset({"adopt", "reissue", "remake row"})
Arrows = dict[tuple[str, str], set[str]]
_ORDER = [transition.name for transition in TABLE]


def arrows(worlds: Iterable[World]) -> tuple[Arrows, Arrows]:
    """Return which transitions change the state of the old share, and which that of the new share.

    Each of the two dicts maps (state before, state after) to the names of the transitions.
    """
    old: Arrows = defaultdict(set)
    new: Arrows = defaultdict(set)
    for _, _, view, move in chain.from_iterable(world.possible_moves() for world in worlds):
        if move.transition.name in REPAIRS:
            continue
        was_old, was_new = view.old, dict(view.new)
        for step in move.steps:
            if not isinstance(step, Database):
                continue
            if step.old is not None and was_old in OLD_FROM[step.old]:
                old[was_old, step.old].add(move.transition.name)
                was_old = step.old
            if step.new is not None:
                rid, state = step.new
                before = was_new.get(rid) or New.CREATED
                if before in NEW_FROM[state]:
                    new[before, state].add(move.transition.name)
                was_new[rid] = state
    return old, new


def mermaid(found: Arrows, states: Iterable[str]) -> str:
    """Return a state diagram in the Mermaid language.

    Arrows are in the order of the states, and names in the order of the transition table.
    """
    rank = {state: number for number, state in enumerate(states)}
    lines = ["```mermaid", "stateDiagram-v2"]
    for before, after in sorted(found, key=lambda pair: (rank[pair[0]], rank[pair[1]])):
        names = ", ".join(sorted(found[before, after], key=_ORDER.index))
        lines.append(f"    {before} --> {after}: {names}")
    return "\n".join([*lines, "```"])


def explored_worlds() -> list[World]:
    """Return a model (`World`) for each of SIZES. All its states have been visited."""
    worlds = [World(size) for size in SIZES]
    for world in worlds:
        for _ in every_state(world):
            pass
    return worlds


def diagrams() -> str:
    """Return the diagrams of the old and the new share, as the text that docs/internals/lifecycle.md contains."""
    old, new = arrows(explored_worlds())
    return f"The old share:\n\n{mermaid(old, Old)}\n\nThe new share:\n\n{mermaid(new, New)}\n"


if __name__ == "__main__":
    print(diagrams(), end="")
