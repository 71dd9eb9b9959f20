"""Tests of the commands about decisions and standing approvals."""

import json
from typing import Any

import pytest
from vertex_client.cli import failures

from tests.client.test_cli_peers import posts
from tests.client.vertices import ADMIN_TOKEN, DECISION, Cluster, refusal

TAKEN = DECISION | {"decision_id": "old", "state": "taken"}
STANDING = {"standing_approval_id": "s", "peer": "a", "scheme": "ecdsa", "parties": ["a", "b"], "threshold": 2}
STANDING |= {"in_force": True, "user_id": "u", "policy_id": None, "keys_a_day": 9, "keys_today": 1}
STANDING |= {"created_at": DECISION["created_at"]}
ROUTES = {
    "/decisions": {"results": [TAKEN, DECISION], "next": None},
    "/decisions/own": DECISION,
    "/decisions/old": TAKEN,
    "/decisions/own/approve": DECISION | {"state": "taken"},
    "/decisions/own/reject": DECISION | {"state": "rejected"},
    "/standing-approvals": {"results": [STANDING]},
    "/standing-approvals/s": {},
}
# For each command: the number of lines that it prints, and the last one.
COMMANDS = {
    "decisions list --all": (3, "own move proposed 2026-11-25 12:00 peer:a"),
    "decisions show own": (5, "statement hash ab12"),
    "decisions approve own --yes": (1, "decision own is approved"),
    "decisions reject own --yes": (1, "decision own is rejected"),
    "standing-approvals list": (2, "s a ecdsa 2 of a, b 1 of 9 yes"),
    "standing-approvals end s": (1, "the standing approval has ended"),
}


@pytest.mark.parametrize(
    ("options", "filters", "printed"),
    [
        ("", {"state": "proposed"}, "no pending decisions"),
        ("--all", {}, "no decisions"),
        ("--kind call", {"state": "proposed", "kind": "call"}, "no decisions"),
        ("--state void", {"state": "void"}, "no decisions"),
    ],
)
def test_vertex_filters_the_list(options, filters, printed, run):
    cluster = Cluster(a={"/decisions": {"results": [], "next": None}})
    assert run(cluster, "decisions", "list", *options.split()).stdout.strip() == printed
    assert dict(cluster.memories["a"].requests[0].url.params) == {"limit": "1000", **filters}


@pytest.mark.parametrize("command", COMMANDS)
def test_command_calls_one_vertex_with_its_admin_token(command: str, run: Any) -> None:
    cluster = Cluster(a={}, b=ROUTES)
    lines = run(cluster, *command.split(), "--at", "b").stdout.splitlines()
    assert (len(lines), " ".join(lines[-1].split())) == COMMANDS[command]
    assert [request.headers["Authorization"] for request in cluster.memories["b"].requests] == [ADMIN_TOKEN]
    assert isinstance(json.loads(run(Cluster(a=ROUTES), "--json", *command.split()).stdout), dict | list)


def test_payment_is_shown_in_words_with_its_warnings(run: Any) -> None:
    payment = DECISION | {"sentence": "Pay 1 SOL", "warnings": ["It never expires\n"], "effects": [{"kind": "fee"}]}
    lines = run(Cluster(a={"/decisions/own": payment}), "decisions", "show", "own").stdout.splitlines()
    assert lines[1:3] == ["  summary: Pay 1 SOL", "  warning: It never expires?"]


# The body that each choice of terms sends.
TERMS = {
    "": {},
    "--user U --policy P --take-rules": {"user_id": "u", "policy_id": "p", "take_rules": True},
    "--no-take-rules --no-callers": {"take_rules": False, "callers": []},
    "--callers a c --callers-sign-anything": {"callers": ["a", "c"], "callers_sign_anything": True},
    "--keys-a-day 9 --statement-hash CD --reason r": {"keys_a_day": 9, "statement_hash": "cd", "reason": "r"},
}


@pytest.mark.parametrize("words", TERMS)
def test_approval_sends_only_the_given_terms(words: str, run: Any) -> None:
    cluster = Cluster(a=ROUTES)
    assert run(cluster, "decisions", "approve", "own", "--yes", *words.split()).exit_code == 0
    assert cluster.memories["a"].bodies == [TERMS[words]]


def test_approval_shows_the_statement_as_text_and_names_its_hash(run: Any) -> None:
    cluster = Cluster(a=ROUTES)
    ran = run(cluster, "decisions", "approve", "own", input="y\n")
    assert ran.stderr.splitlines()[1:4] == ["  keys: 2", '  new parties: ["vtx1d (d)"]', "  name: [bold]Cold??keys: 1"]
    assert cluster.memories["a"].bodies == [{"statement_hash": "ab12"}]


# For each case: the words after `decisions`, the exit code, and a part of the error.
UNSENT = {
    "no to an approval": (["approve", "own"], failures.FAILED, "Approve it?"),
    "no to a rejection": (["reject", "own"], failures.FAILED, "Reject it?"),
    "an ended decision": (["approve", "old"], failures.FAILED, "already taken"),
    "an empty policy": (["approve", "own", "--yes", "--policy", ""], failures.USAGE, "id of a policy"),
    "empty callers": (["approve", "own", "--yes", "--callers", ""], failures.USAGE, "--callers must include"),
    "callers and none": (
        ["approve", "own", "--yes", "--callers", "a", "--no-callers"],
        failures.USAGE,
        "can't be combined",
    ),
}


@pytest.mark.parametrize(("words", "code", "message"), UNSENT.values(), ids=UNSENT)
def test_unclear_answer_is_not_sent(words: list[str], code: int, message: str, run: Any) -> None:
    cluster = Cluster(a=ROUTES)
    ran = run(cluster, "decisions", *words, input="n\n")
    assert (ran.exit_code, message in ran.stderr, posts(cluster)) == (code, True, [])


def test_first_of_two_operators_is_sent_to_the_console(run: Any) -> None:
    proposed = DECISION | {"decision_id": "new", "statement": {"terms": {"callers": ["a"]}}}
    ran = run(Cluster(a={"/decisions/own/approve": proposed}), "decisions", "approve", "own", "--yes")
    assert ran.stdout == 'terms: {"callers": ["a"]}\nanother operator must approve decision new in the console\n'


def test_refusal_names_the_vertex(run: Any) -> None:
    cluster = Cluster(a={}, b={"/standing-approvals": refusal(400, "you_have_to_be_admin")})
    ran = run(cluster, "standing-approvals", "list", "--at", "b")
    assert (ran.exit_code, ran.stderr[:23], "ADMIN_TOKEN" in ran.stderr) == (1, "b: you_have_to_be_admin", True)
