"""The sizes at which the model is searched. All invariants hold at each of them.

Tests search SMALL, and `make model` also searches LARGE.
"""

from typing import NamedTuple

from tests.reshare.model.world import Size

ONE = ((1, b"a"),)
TWO = ((1, b"a"), (2, b"b"))
EQUAL = ((1, b"a"), (1, b"b"))

# Moves with which a search can begin, so that it reaches certain states sooner.
DEALT_A = ("supersede a", "supersede a", "store a", "confirm a", "confirm a")
DEALT_B = ("supersede b", "supersede b", "store b", "confirm b", "confirm b")
ACCEPTED_BOTH = (*DEALT_A, "accept confirmed a", "erase", *DEALT_B, "accept confirmed b", "erase")
WITH_LIAR = ("deal a", "deal a", "store a", *["confirm a"] * 2, "deal b", "deal b", "store b", *["confirm b"] * 2)


class Run(NamedTuple):
    size: Size
    check_i4: bool  # whether to check invariant I4 too: the parties can always finish
    expected_moves: frozenset[str]  # moves that the search must find, or else it proves nothing


_FORWARD = frozenset({"store a", "confirm a", "accept confirmed a", "erase", "activate a"})
_CARRIED = _FORWARD | {"propose a", "answer a"}
_BOTH = _FORWARD | {"supersede b", "activate b", "discard superseded a", "discard superseded b"}

# Sizes in which a new holder loses its stored share. Without the accept guard, the key is lost at each of them.
LOSING = {
    "2-of-3": Size(2, 3, 0, 1, ONE, 2, losses=1),
    "refresh of 2-of-3, two losses": Size(2, 0, 3, 0, losses=2),
    "2-of-2, two attempts": Size(2, 2, 0, 1, TWO, 3, losses=1),
    "2-of-3, two attempts": Size(2, 3, 0, 1, TWO, 2, losses=1),
    "2-of-3, a share deleted by its user": Size(2, 3, 0, 1, ONE, 2, deletions=1, losses=1),
    "2-of-4, two absent leavers, an old share too": Size(2, 2, 2, 0, losses=2, old_losses=1),
    "2-of-3, a leaver that doesn't check": Size(2, 3, 0, 1, ONE, 2, losses=1, unchecking=1),
}

# Sizes in which an old holder loses its share while the votes are pending.
LOSING_OLD = {
    "2-of-2": Size(2, 0, 2, 1, old_losses=1),
    "2-of-3, two losses": Size(2, 3, 0, 1, ONE, 2, old_losses=2),
    "2-of-2, two attempts": Size(2, 2, 0, 1, TWO, 3, old_losses=1),
    "2-of-3, two attempts": Size(2, 3, 0, 1, TWO, 2, old_losses=2),
    "2-of-3 with d one higher, two losses": Size(2, 3, 0, 1, extra=1, old_losses=2),
}

SMALL: dict[str, Run] = {
    **{f"an old share is lost: {name}": Run(size, False, _FORWARD | {"lose old"}) for name, size in LOSING_OLD.items()},
    **{f"a new share is lost: {name}": Run(size, False, _FORWARD | {"lose a"}) for name, size in LOSING.items()},
    "a spare new share is lost, always finishes": Run(Size(2, 3, 0, 2, ONE, 2, losses=1), True, _CARRIED | {"lose a"}),
    "refresh of 2-of-2, database and every step explicit, restores": Run(
        Size(2, 0, 2, 0, explicit=True, restores=1),
        False,
        frozenset({"restore", "reissue", "remake row a", "retire", "resume", "park a", "activate a"}),
    ),
    "2-of-3 leave, every step explicit, restores": Run(
        Size(2, 3, 0, 1, explicit=True, restores=1), False, _FORWARD | {"restore", "attest a", "accept following a"}
    ),
    "2-of-2, three ballots over two attempts": Run(Size(2, 2, 0, 1, TWO, 3), False, _BOTH | _CARRIED),
    "refresh of 2-of-3, carried, a share deleted by its user": Run(
        Size(2, 0, 3, 0, ONE, 2, deletions=1), False, _CARRIED | {"give up", "accept gone a"}
    ),
    "2-of-3, carried, always finishes": Run(
        Size(2, 3, 0, 1, ONE, 2), True, _CARRIED | {"accept gone a", "discard parked a"}
    ),
    "2-of-3, one stays, one joins": Run(Size(2, 2, 1, 1), True, _FORWARD | {"fail a", "discard unanimous a"}),
    "2-of-3, two attempts": Run(Size(2, 3, 0, 1, TWO, 2), False, _FORWARD | {"supersede b", "activate b"}),
    "refresh of 3-of-3, carried": Run(Size(3, 0, 3, 0, ONE, 2), False, _CARRIED),
    "2-of-3 with d one higher, always finishes": Run(Size(2, 3, 0, 1, ONE, 2, extra=1), True, _CARRIED),
    "2-of-3 with d one higher, guards overridden": Run(
        Size(2, 3, 0, 1, ONE, 2, extra=1, deletions=1, overrides=True), False, _CARRIED | {"discard parked a"}
    ),
    "2-of-3, one liar, d one higher, three ballots": Run(
        Size(2, 2, 0, 1, TWO, 3, extra=1, liar=True), False, _FORWARD | {"answer a", "propose b", "activate b"}
    ),
    "3-of-3, three ballots over two attempts": Run(Size(3, 3, 0, 1, TWO, 3), False, _CARRIED | {"supersede b"}),
    "2-of-4, two attempts that do not know of each other": Run(
        Size(2, 4, 0, 1, EQUAL, 1), False, _FORWARD | {"supersede b", "activate b"}
    ),
}

LARGE: dict[str, Run] = {
    "refresh of 2-of-2, three ballots over two attempts": Run(Size(2, 0, 2, 0, TWO, 3), True, _BOTH | _CARRIED),
    "2-of-2, two attempts, every step explicit, restores": Run(
        Size(2, 2, 0, 1, TWO, 2, explicit=True, restores=1),
        False,
        # This size has no third ballot, so the move `discard superseded b` can't happen.
        _BOTH - {"discard superseded b"},
    ),
    "2-of-3, one liar, d one higher, four ballots": Run(Size(2, 2, 0, 1, TWO, 4, extra=1, liar=True), False, _FORWARD),
    "2-of-3, two attempts, always finishes": Run(Size(2, 3, 0, 1, TWO, 2), True, _FORWARD | {"supersede b"}),
    "2-of-3, three ballots over two attempts": Run(Size(2, 3, 0, 1, TWO, 3), False, _CARRIED),
    "2-of-3, three ballots over two attempts, always finishes": Run(Size(2, 3, 0, 1, TWO, 3), True, _CARRIED),
    "3-of-4, two attempts": Run(Size(3, 4, 0, 1, TWO, 2), False, _FORWARD),
    "refresh of 2-of-3, two attempts": Run(Size(2, 0, 3, 0, TWO, 2), False, _FORWARD),
    "2-of-4 with d one higher, always finishes": Run(Size(2, 4, 0, 1, ONE, 2, extra=1), True, _CARRIED),
    "3-of-4, one liar, d one higher, two attempts": Run(Size(3, 3, 0, 1, TWO, 2, extra=1, liar=True), False, _FORWARD),
}
