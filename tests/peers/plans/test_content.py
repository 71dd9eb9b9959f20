"""Tests of the checks of a plan that need no database."""

from typing import Any
from uuid import uuid4

import pytest
from msgspec.structs import replace

from peers.plans.content import KeyInPlan, PlanContent, is_sound, most_keys, works_without


def ids(names: str) -> list[str]:
    return [f"{ord(name):064x}" for name in names]


def key(parties: str = "xyz", number: int = 0, **changes: Any) -> KeyInPlan:
    return replace(KeyInPlan("ecdsa", "wallet", "02" + "11" * 32, f"{number:064x}", ids(parties)), **changes)


def keys(number: int) -> list[KeyInPlan]:
    return [key(number=each) for each in range(number)]


NEW = PlanContent(uuid4(), "key", *ids("a"), [], 0, ids("abc"), 2, [KeyInPlan("ecdsa", "wallet")], 1)
MOVE = PlanContent(uuid4(), "move", *ids("a"), ids("abc"), 2, ids("abd"), 2, [key()], 1)
REFRESH = replace(MOVE, kind="refresh", new=ids("abc"))
SOUND = {
    "new key": NEW,
    "new key that needs all": replace(NEW, new_threshold=3),
    "move": MOVE,
    "move whose initiator leaves": replace(MOVE, new=ids("de")),
    "move to the same vertices": replace(MOVE, new=ids("abc"), new_threshold=3),
    "move with a party of no peer": replace(MOVE, old=ids("ab")),
    "move of the most keys": replace(MOVE, keys=keys(250)),
    "move of two schemes": replace(MOVE, keys=[key(), key(number=1, scheme="ed25519", public_key="11" * 32)]),
    "refresh": REFRESH,
}
UNSOUND = {
    "new vertex twice": replace(NEW, new=ids("abb")),
    "threshold 1": replace(NEW, new_threshold=1),
    "threshold above the number of vertices": replace(NEW, new_threshold=4),
    "more vertices than the limit": replace(NEW, new=ids("abcdefg")),
    "name with a line break": replace(NEW, keys=[KeyInPlan("ecdsa", "a\nb")]),
    "name that turns the text around": replace(NEW, keys=[KeyInPlan("ecdsa", "a\u202eb")]),
    "new key without its initiator": replace(NEW, new=ids("bcd")),
    "new key with an old quorum": replace(NEW, old=ids("a")),
    "new key with a public key": replace(NEW, keys=[key()]),
    "two new keys": replace(NEW, keys=NEW.keys * 2),
    "old vertex twice": replace(MOVE, old=ids("abb")),
    "move by a joining vertex": replace(MOVE, initiator=ids("d")[0]),
    "key twice": replace(MOVE, keys=[key(), key()]),
    "too many proofs": replace(MOVE, new=ids("ade"), keys=keys(201)),
    "key without a generation": replace(MOVE, keys=[key(gid=None)]),
    "key without a public key": replace(MOVE, keys=[key(public_key="")]),
    "public key of another scheme": replace(MOVE, keys=[key(scheme="ed25519")]),
    "party twice": replace(MOVE, keys=[key("xyy")]),
    "fewer parties than old vertices": replace(MOVE, keys=[key("xy")]),
    "keys with different numbers of parties": replace(MOVE, keys=[key(), key("wxyz", 1)]),
    "old threshold 1": replace(MOVE, old_threshold=1),
    "old threshold above the number of parties": replace(MOVE, old_threshold=4),
    "refresh to another vertex": replace(REFRESH, new=ids("abd")),
    "refresh to another threshold": replace(REFRESH, new_threshold=3),
    "refresh that drops a party of no peer": replace(REFRESH, old=ids("ab"), new=ids("ab")),
    "refresh of two keys": replace(REFRESH, keys=keys(2)),
}


@pytest.mark.parametrize("case", SOUND | UNSOUND)
def test_plan_is_sound_only_with_possible_quorums(settings: Any, case: str) -> None:
    settings.VERTEX_MAX_PARTIES = 6
    assert is_sound((SOUND | UNSOUND)[case]) == (case in SOUND)


def of_five(threshold: int) -> PlanContent:
    return replace(MOVE, old=ids("abcde"), old_threshold=threshold, new=ids("af"), keys=[key("vwxyz")])


ABSENT = {
    "nobody": (MOVE, "", True),
    "the leaver": (MOVE, "c", True),
    "the leaver, named twice": (MOVE, "cc", True),
    "a staying vertex": (MOVE, "b", False),
    "a joining vertex": (MOVE, "d", False),
    "a vertex outside the plan": (MOVE, "e", False),
    "the leaver of 3 of 3": (replace(MOVE, old_threshold=3), "c", False),
    "a leaver beside a party of no peer": (replace(MOVE, old=ids("ac")), "c", False),
    "one of 2 of 5": (of_five(2), "e", True),
    "two of 2 of 5, who could still sign": (of_five(2), "de", False),
    "two of 3 of 5": (of_five(3), "de", True),
    "two of 4 of 5, so that too few deal": (of_five(4), "de", False),
    "nobody of a new key": (NEW, "", True),
    "a party of a new key": (NEW, "c", False),
    "a party of a refresh": (REFRESH, "c", False),
}


@pytest.mark.parametrize("case", ABSENT)
def test_only_leavers_that_are_not_needed_can_be_absent(case: str) -> None:
    plan, absent, works = ABSENT[case]
    assert works_without(plan, ids(absent)) == works


def test_plan_of_more_vertices_has_fewer_keys() -> None:
    assert [most_keys(vertices) for vertices in (2, 4, 5, 100, 2_000)] == [250, 250, 200, 10, 1]
