"""Tests of the commands that write proofs for auditors."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from vertex_client.answers import Report

from tests.client.test_cli import Ran, Scripted


@pytest.fixture
def quorum(tmp_path, monkeypatch):
    """The client of $VERTEX_CLIENT_URL, whose vertex calls itself a."""
    monkeypatch.chdir(tmp_path)
    made, report = Scripted(proof=[]), Mock(return_value=Report("all well", True, "all well\n  a  b\n", "<p>", "{}\n"))
    made.vertices = {"vertex": SimpleNamespace(card=lambda: SimpleNamespace(name="a"), report=report)}
    return made


@pytest.mark.parametrize("at", [[], ["--at", "a"], ["--at", "vertex"]])
def test_report_is_printed_and_saved(quorum, monkeypatch, tmp_path, at):
    ran = Ran(monkeypatch, quorum, "report", "proof", "--page", "page", "--key", "0x02AB", "--from", "2026-01-01", *at)
    assert (ran.code, ran.out) == (0, "all well\n  a  b\n")
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == {"proof": "{}\n", "page": "<p>"}
    quorum.vertices["vertex"].report.assert_called_with(move_id=None, key_id="02ab", start="2026-01-01", until=None)


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ("proof file --at a", "has no move to prove"),
        ("report file --at b", "there is no vertex b; the only one is a"),
        ("report file --page file", "exists"),
    ],
)
def test_failed_command_leaves_no_file(quorum, monkeypatch, tmp_path, words, cause):
    ran = Ran(monkeypatch, quorum, *words.split())
    assert (ran.code, cause in ran.err, list(tmp_path.iterdir())) == (2, True, []), ran.err
