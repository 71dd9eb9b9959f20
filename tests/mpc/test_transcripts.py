"""Tests that the code still sends the same bytes as in the recorded sessions, which must use every hash tag."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

import mpc
from mpc import hashing
from mpc.schemes import SCHEMES
from tests.mpc import transcripts
from tests.mpc.transcripts import HERE, SCENARIOS, failures, keys_of, recorded, transcript

pytestmark = pytest.mark.long

# The hash tags that no session uses: for the checksum of a keygen_id, and for a custodian's drill.
OUTSIDE_SESSIONS = {"keygen-id", "kit/drill", "kit/dated-drill"}
HASHES = {"TH": 0, "XOF": 1, "th_rows": 0, "xof_rows": 1, "hash_to_point": 0, "hash_to_points": 0}


def tags() -> set[str]:
    """Return every hash tag in the source of `mpc/`."""
    found = set()
    for path in Path(mpc.__path__[0]).rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if (
                isinstance(node, ast.Call)
                and (place := HASHES.get(ast.unparse(node.func).rpartition(".")[2])) is not None
            ):
                argument = node.args[place]
                if isinstance(argument, ast.Constant):
                    found.add(argument.value)
                else:  # a helper that passes on the tag of its caller
                    assert path.name in ("group.py", "ed25519.py", "hashing.py"), ast.unparse(node)
    return found


@pytest.fixture(scope="module", autouse=True)
def shared_keys() -> Iterator[None]:
    """Generate each scheme's key once, with unchanged tags, for all scenarios that need a key."""
    with patch.object(transcripts, "keys_of", {scheme: keys_of(scheme) for scheme in SCHEMES}.__getitem__):
        yield


@cache
def observed(name: str) -> tuple[dict[str, Any], set[str]]:
    """Run a scenario. Return its transcript and the hash tags that it uses."""
    used, tagged = set(), hashing._tagged.__wrapped__

    def note(tag: str) -> bytes:
        used.add(tag)
        return tagged(tag)

    with patch.object(hashing, "_tagged", note):
        made = transcript(name)
    return made, {tag for tag in used if not tag.startswith("test/")}


TAGS = tags() - OUTSIDE_SESSIONS
# ECDSA's scenarios are last, because their oblivious transfers are slow.
FASTEST_FIRST = sorted(SCENARIOS, key=lambda name: name.startswith("ecdsa"))


@pytest.mark.parametrize("name", SCENARIOS)
def test_transcript_matches_the_recording(name: str) -> None:
    assert observed(name)[0] == recorded(name)


def test_every_scenario_has_a_recording() -> None:
    assert {path.stem for path in HERE.glob("*.json")} == set(SCENARIOS)


def test_recordings_use_every_hash_tag() -> None:
    assert {tag for name in SCENARIOS for tag in observed(name)[1]} == TAGS


@pytest.mark.parametrize("tag", sorted(TAGS))
def test_changed_hash_tag_changes_a_transcript(tag: str) -> None:
    """If a tag changes, all parties use the new one and the session still succeeds. Only the comparison with a recorded
    session shows the change."""
    tagged = hashing._tagged.__wrapped__
    for name in (name for name in FASTEST_FIRST if tag in observed(name)[1]):
        with patch.object(hashing, "_tagged", lambda each: tagged(each + "!" if each == tag else each)):
            changed = transcript(name)
        assert not failures(changed)
        if changed != recorded(name):
            return
    pytest.fail("no transcript changes with this tag")
