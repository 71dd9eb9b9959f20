"""Tests of new keys and new quorums through the client, in which each program has the token of only one vertex."""

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

import pytest
from vertex_client import ToSign, Vertex

from cluster.peers import new_user
from tests.vertices.contract import SCHEMES
from tests.vertices.outside import until
from tests.vertices.peers.companies import NAMES, Companies
from tests.vertices.python_client import README, admin, command, verify

pytestmark = pytest.mark.long

PATIENCE = ("--timeout", "90")


@pytest.fixture
def a(cluster: Companies) -> Iterator[Vertex]:
    """A client with the API key of a new user at a, and no other token."""
    cluster.forget_failures()
    with Vertex(cluster.vertex("a").url, new_user(cluster.vertex("a"))) as vertex:
        yield vertex


def waiting(operator: Vertex) -> list[str]:
    return [each.decision_id for each in operator.each(Vertex.decisions(limit=1000)) if each.state == "proposed"]


@contextmanager
def approving(cluster: Companies) -> Iterator[None]:
    """Let an operator of each vertex approve every decision, until the end of the block."""
    ended = Event()

    def operate(name: str) -> None:
        with admin(cluster, name) as operator:
            while not ended.wait(0.2):
                for decision_id in waiting(operator):
                    operator.approve(decision_id)

    with ThreadPoolExecutor(len(NAMES)) as pool:
        operators = [pool.submit(operate, name) for name in NAMES]
        try:
            yield
        finally:
            ended.set()
            for each in operators:
                each.result()


def decide(cluster: Companies, name: str, verb: str, *options: str) -> None:
    """Wait for a vertex's only open decision, and answer it on the command line, after reading it."""
    with admin(cluster, name) as operator:
        until(lambda: len(waiting(operator)), 1)
        [listed] = json.loads(command(operator, "--json", "decisions", "list").stdout)
        ran = command(operator, "decisions", verb, listed["decision_id"], *options, typed="y\n")
        assert ran.exit_code == 0, ran.stderr


def holders(vertex: Vertex, public_key: str) -> list[str]:
    return sorted(vertex.key(public_key).party_names.values())


def test_examples_of_the_readme_work(cluster: Companies, a: Vertex, capsys: pytest.CaptureFixture[str]) -> None:
    section = README.partition("### New keys and quorums")[2]
    program, lines = (re.findall(rf"^```{kind}\n(.*?)^```$", section, re.S | re.M)[0] for kind in ("py", "shell"))
    public_key, quorums = "", []
    with approving(cluster):
        for line in lines.splitlines():
            ran = command(a, *line.partition("#")[0].replace("$PUBLIC_KEY", public_key).split()[1:], *PATIENCE)
            assert ran.exit_code == 0, ran.stderr
            public_key = public_key or ran.stdout.split()[-1]
            quorums.append("".join(holders(a, public_key)))
        assert (quorums, a.key(public_key).name, a.key(public_key).generation) == (
            ["abc", "abd", "abd", "abc"],
            "Treasury",
            4,
        )
        exec(program, {"vertex": a, "Vertex": Vertex})
    assert capsys.readouterr().out.splitlines()[-1] == "{'moved': 1} "


def test_request_outlasts_its_command_until_it_is_rejected_or_cancelled(cluster: Companies, a: Vertex) -> None:
    keygen = ("keygen", "-t", "2", "--scheme", "ed25519", "a")
    unknown = command(a, *keygen, "x")
    assert (unknown.exit_code, "this vertex is named a, and its peers are b, c, d" in unknown.stderr) == (1, True)

    left = command(a, *keygen, "b", "--timeout", "0")
    [operation_id] = set(re.findall(r"vertex-client watch ([\w-]+)", left.stderr))
    assert left.exit_code == 4
    watch = ("watch", operation_id, "--timeout", "0")
    until(lambda: "approval by the operators of b\n" in command(a, *watch).stderr, True)
    decide(cluster, "b", "reject", "--reason", "unknown to us")
    ended = command(a, "watch", operation_id, *PATIENCE)
    assert (ended.exit_code, "b has rejected the request" in ended.stderr) == (5, True)

    assert command(a, "cancel", command(a, *keygen, "c", "--no-watch").stdout).exit_code == 0


def test_terms_of_an_approval_hold_for_the_keys_of_its_standing_approval(cluster: Companies, a: Vertex) -> None:
    call = Vertex.generate_key("ed25519", ["a", "b"], 2)
    with admin(cluster, "b") as b:
        owner = b.create_user().user_id
        operation_id = a.begin(call).operation_id
        decide(
            cluster, "b", "approve", "--user", owner, "--callers", "a", "--callers-sign-anything", "--keys-a-day", "5"
        )
        assert command(a, "watch", str(operation_id), *PATIENCE).exit_code == 0

        key = a.send(call)  # no operator is asked
        until(lambda: [each.state for each in b.user_keys(owner).keys], ["active", "active"])
        verify("ed25519", key.public_key, b"hi", a.sign("ed25519", ToSign(key.public_key, b"hi")))
        [standing] = b.standing_approvals().results
        assert (standing.peer, standing.user_id, standing.keys_a_day) == ("a", owner, 5)
        assert standing.standing_approval_id in command(b, "standing-approvals", "list").stdout
    cluster.admins["b"].ok(f"DELETE /standing-approvals/{standing.standing_approval_id}")
    assert cluster.admins["b"].ok("GET /standing-approvals") == {"results": []}


def test_other_party_continues_a_move_and_proves_it(cluster: Companies, a: Vertex, tmp_path: Path) -> None:
    with approving(cluster):
        key = a.wait_for(Vertex.generate_key("ed25519", ["a", "b", "c"], 2), seconds=90)
    asked = a.move_keys("c", "d")
    [move_id] = asked.move_ids
    with admin(cluster, "b") as b:
        until(lambda: len(waiting(b)), 1)
        assert move_id in command(b, "moves").stdout
        assert cluster.admins["b"].ok(f"POST /moves/{move_id}/continue", {})["plan"]["driver"] == "b"
        assert f"coordinating move {move_id}" in command(b, "continue", move_id, "--no-watch").stdout
        with approving(cluster):
            ran = command(b, "watch", move_id, *PATIENCE)
        assert (ran.exit_code, ran.stdout) == (0, "keys: 1 moved\n"), ran.stderr
    *_, last = a.watch(str(asked.operation_id), timeout=90)
    assert (last.operation.result["moved"], holders(a, key.public_key)) == ([key.public_key], ["a", "b", "d"])
    assert command(a, "proof", str(tmp_path / "proof"), "--at", "vertex").exit_code == 0
    assert [json.loads(line)["move_id"] for line in (tmp_path / "proof").read_text().splitlines()] == [move_id] * 2


@pytest.mark.parametrize("scheme", SCHEMES)
def test_reshare_of_each_scheme_is_accepted_and_can_be_cancelled(cluster: Companies, scheme: str) -> None:
    party = cluster.open(cluster.generate("ab", 2, scheme)).parties["a"]
    body = {"key_id": party.key_id, "parties": ["a", "b", "c"], "new_threshold": 2}
    answer = party.user.call(f"POST /{scheme}/reshare", body)
    assert answer.status == 202, answer.body
    operation = f"/operations/{answer.body['operation_id']}"
    party.user.ok(f"POST {operation}/cancel", {})
    until(lambda: party.user.ok(f"GET {operation}")["state"], "failed")
