"""The sizes at which the model is searched. All invariants hold at each of them.

CI searches SMALL, which has one size for each kind of fault. The slow suite adds MEDIUM, and `make model` searches all.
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

# Each step is possible on true answers, and also on those that a loss has outdated.
_LOSING = _FORWARD | {"lose a", "accept confirmed a (outdated)"}
_LOSING_OLD = _FORWARD | {"lose old", "abort a", "abort a (outdated)", "discard parked a (outdated)"}
_LOSING_BOTH = _LOSING | _LOSING_OLD

SMALL: dict[str, Run] = {
    "2-of-3, old and new shares lost": Run(Size(2, 3, 0, 1, losses=1, old_losses=2), False, _LOSING_BOTH),
    "2-of-3, two old shares lost, always finishes": Run(Size(2, 3, 0, 1, old_losses=2), True, _LOSING_OLD),
    "2-of-2 to 3-of-4, two new shares lost": Run(Size(2, 2, 0, 4, losses=2), False, _LOSING),
    "2-of-2, two attempts, an old share lost": Run(
        Size(2, 2, 0, 1, TWO, 2, old_losses=1), False, _FORWARD | {"lose old", "supersede b", "discard superseded a"}
    ),
    "2-of-3 with d one higher, two old shares lost, always finishes": Run(
        Size(2, 3, 0, 1, extra=1, old_losses=2), True, _FORWARD | {"lose old", "abort following a"}
    ),
    "2-of-3, one liar, d one higher, old and new shares lost": Run(
        Size(2, 2, 0, 1, extra=1, liar=True, losses=1, old_losses=2), False, _LOSING | {"lose old"}
    ),
    "2-of-3 with d one higher, a share lost, one deleted by its user, guards overridden": Run(
        Size(2, 3, 0, 1, extra=1, deletions=1, old_losses=1, overrides=True),
        False,
        _FORWARD | {"give up", "abort a (overridden)", "discard parked a (overridden)"},
    ),
    "2-of-2, an old share lost, a dealer's keystore restored": Run(
        Size(2, 2, 0, 1, old_losses=1, forgets_dealing=True), False, _FORWARD | {"restore keystore", "adopt"}
    ),
    "refresh of 2-of-2, database and every step explicit, restores": Run(
        Size(2, 0, 2, 0, explicit=True, restores=1),
        False,
        frozenset({"restore", "reissue", "remake row a", "retire", "resume", "park a", "activate a"}),
    ),
    "2-of-3, carried, always finishes": Run(
        Size(2, 3, 0, 1, ONE, 2), True, _CARRIED | {"accept gone a", "discard parked a"}
    ),
    "2-of-3, one stays, one joins": Run(Size(2, 2, 1, 1), True, _FORWARD | {"fail a", "discard unanimous a"}),
    "2-of-2, three ballots over two attempts": Run(Size(2, 2, 0, 1, TWO, 3), False, _BOTH | _CARRIED),
}

MEDIUM: dict[str, Run] = {
    "2-of-2, one joins, an old share lost": Run(Size(2, 0, 2, 1, old_losses=1), False, _FORWARD | {"lose old"}),
    "refresh of 2-of-3, two new shares lost": Run(Size(2, 0, 3, 0, losses=2), False, _LOSING),
    "2-of-4, two absent leavers, old and new shares lost": Run(
        Size(2, 2, 2, 0, losses=2, old_losses=1), False, _LOSING
    ),
    "2-of-3, one stays, one liar, old and new shares lost": Run(
        Size(2, 1, 1, 1, extra=1, liar=True, losses=2, old_losses=2), False, _LOSING | {"lose old"}
    ),
    "2-of-2, two attempts, old and new shares lost": Run(
        Size(2, 2, 0, 1, TWO, 2, losses=1, old_losses=1), False, _LOSING | {"lose old", "supersede b"}
    ),
    "2-of-2, two attempts, an old share lost, always finishes": Run(
        Size(2, 2, 0, 1, TWO, 2, old_losses=1), True, _FORWARD | {"lose old", "supersede b"}
    ),
    "2-of-3, carried, two old shares lost, always finishes": Run(
        Size(2, 3, 0, 1, ONE, 2, old_losses=2), True, _CARRIED | _LOSING_OLD
    ),
    "2-of-3, carried, shares lost and deleted, guards overridden": Run(
        Size(2, 3, 0, 1, ONE, 2, deletions=1, losses=1, old_losses=1, overrides=True), False, _CARRIED | _LOSING_BOTH
    ),
    "2-of-3, a spare new share lost, always finishes": Run(
        Size(2, 3, 0, 2, ONE, 2, losses=1), True, _CARRIED | {"lose a"}
    ),
    "2-of-3 leave, every step explicit, restores": Run(
        Size(2, 3, 0, 1, explicit=True, restores=1), False, _FORWARD | {"restore", "attest a", "accept following a"}
    ),
    "refresh of 2-of-3, carried, a share deleted by its user": Run(
        Size(2, 0, 3, 0, ONE, 2, deletions=1), False, _CARRIED | {"give up", "accept gone a"}
    ),
    "2-of-3, two attempts": Run(Size(2, 3, 0, 1, TWO, 2), False, _FORWARD | {"supersede b", "activate b"}),
    "refresh of 3-of-3, carried": Run(Size(3, 0, 3, 0, ONE, 2), False, _CARRIED),
    "2-of-3 with d one higher, always finishes": Run(Size(2, 3, 0, 1, ONE, 2, extra=1), True, _CARRIED),
    "2-of-3 with d one higher, guards overridden": Run(
        Size(2, 3, 0, 1, ONE, 2, extra=1, deletions=1, overrides=True),
        False,
        _CARRIED | {"discard parked a (overridden)"},
    ),
    "2-of-3, one liar, d one higher, three ballots": Run(
        Size(2, 2, 0, 1, TWO, 3, extra=1, liar=True), False, _FORWARD | {"answer a", "propose b", "activate b"}
    ),
    "2-of-3, one liar, two attempts, old and new shares lost": Run(
        Size(2, 2, 0, 1, TWO, 2, extra=1, liar=True, losses=1, old_losses=1), False, _LOSING | {"lose old"}
    ),
    "2-of-3, two attempts, a new share lost": Run(Size(2, 3, 0, 1, TWO, 2, losses=1), False, _LOSING),
    "2-of-3, two attempts, two old shares lost": Run(Size(2, 3, 0, 1, TWO, 2, old_losses=2), False, _LOSING_OLD),
}

LARGE: dict[str, Run] = {
    "2-of-4, two attempts that do not know of each other": Run(
        Size(2, 4, 0, 1, EQUAL, 1), False, _FORWARD | {"supersede b", "activate b"}
    ),
    "2-of-3, two attempts, old and new shares lost": Run(
        Size(2, 3, 0, 1, TWO, 2, losses=1, old_losses=1), False, _LOSING_BOTH
    ),
    "3-of-3, three ballots over two attempts": Run(Size(3, 3, 0, 1, TWO, 3), False, _CARRIED | {"supersede b"}),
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
