"""Tests that today's code offers everything in the list of the public surface, and that the list is complete."""

import pytest

from tests.surface import entries
from tests.surface.entries import Surface
from tests.surface.extract import AREAS, extract


def test_code_and_list_agree() -> None:
    """Check all three conditions in one test, so that parallel runs read the surface only once."""
    offered, excepted = extract(), entries.exceptions()
    listed = {area: entries.read(area) for area in AREAS}
    broken = [f"{area} {each}" for area in AREAS for each in entries.broken(listed[area], offered[area])]
    # The exception for a command covers its options.
    options = tuple(each.replace(":", "") + end for each in excepted if each.startswith("commands ") for end in ": ")
    problems = {
        "These are gone or newly required, which breaks programs. Keep the earlier form beside the new one": [
            each for each in broken if each not in excepted and not each.startswith(options)
        ],
        "These exceptions are not needed. Delete them from tests/surface/exceptions.toml": [
            each for each in excepted if each not in broken
        ],
        "These are new. Add them to the list with `python -m tests.surface`": [
            f"{area} {each}" for area in AREAS for each in entries.unlisted(listed[area], offered[area])
        ],
    }
    report = "\n".join("\n  ".join([f"{advice}:", *found]) for advice, found in problems.items() if found)
    assert not report, report


LISTED = {"f()": {"1:a", "a", "b"}, "f() requires": {"a"}}
CHANGES = {
    "nothing": ({}, [], []),
    "an optional parameter is added": ({"f()": {"1:a", "a", "b", "c"}}, [], ["f()"]),
    "a parameter becomes optional": ({"f() requires": set()}, [], ["f() requires"]),
    "a function is added": ({"g() requires": {"a"}}, [], ["g() requires"]),
    "a parameter is removed": ({"f()": {"1:a", "a"}}, ["f(): b"], []),
    "a parameter moves": ({"f()": {"2:a", "a", "b"}}, ["f(): 1:a"], ["f()"]),
    "a parameter becomes required": ({"f() requires": {"a", "b"}}, ["f() requires: b"], []),
}


@pytest.mark.parametrize(("change", "broken", "unlisted"), CHANGES.values(), ids=CHANGES)
def test_updating_the_list_hides_no_break(change: Surface, broken: list[str], unlisted: list[str]) -> None:
    offered = LISTED | change
    assert (entries.broken(LISTED, offered), entries.unlisted(LISTED, offered)) == (broken, unlisted)
    updated = entries.merge(LISTED, offered)
    assert (entries.broken(updated, offered), entries.unlisted(updated, offered)) == (broken, [])
