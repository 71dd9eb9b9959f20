"""Tests of the operators' approval of a reshare in a room, as the command line asks for it and gives it."""

import httpx
import pytest
from vertex_client.cli import failures

from tests.client.vertices import ADMIN_TOKEN, DECISION, Cluster, key_share, refusal, reshare

PUBLIC = "02" + "11" * 32
STAYS, LEAVES, JOINS = (f"/ecdsa/reshare/{role}-party" for role in ("existing", "departing", "new"))
RESHARE = ["reshare", PUBLIC, "--to", "a", "b", "d", "-t", "2", "--no-watch"]
APPROVED = DECISION | {"kind": "reshare", "state": "taken"}


def vertex(name, response=None):
    held = [] if name == "d" else [key_share(key_id=f"k-{name}", keygen_id=f"id-{name}")]
    return {
        "/keys": {"results": held, "next": None},
        "/ecdsa/create": {"key_id": "k-d", "keygen_id": "id-d"},
        "/keys/k-d": key_share(key_id="k-d", state="created"),
        f"/keys/k-{name}/approve-reshare": APPROVED,
        "/reshares": {"results": [reshare([], key_id="new")], "next": None},
    } | dict.fromkeys((STAYS, LEAVES, JOINS), response or {"key_id": "new"})


def denied(decision_id, **fields):
    body = {"err_type": "policy_validation_failed", "err_msg": "no", "decision_id": decision_id}
    return httpx.Response(400, json=body | fields)


def test_advice_names_the_operators_that_are_awaited_but_none_that_has_rejected(run):
    waits = {name: vertex(name, denied(name.upper(), err_code="approval_required")) for name in "ac"}
    cluster = Cluster(**waits, b=vertex("b", denied("B")), d=vertex("d", refusal(400, "executor_result")))
    ran = run(cluster, *RESHARE)
    assert ran.exit_code == failures.FAILED
    advice = "→ the operators of {} must approve, in their console or with: vertex-client decisions approve {} --at {}"
    assert [line for line in ran.stderr.splitlines() if line[0] == "→"] == [
        advice.format("a", "A", "a"),
        advice.format("c", "C", "c"),
        f"→ {failures.NEXT_STEPS['policy_validation_failed']}",
    ]


@pytest.mark.parametrize(("options", "approving"), [([], "abc"), (["--absent", "c"], "ab")])
def test_old_holders_that_take_part_approve_the_quorum_that_is_then_requested(options, approving, run):
    cluster = Cluster(**{name: vertex(name) for name in "abcd"})
    assert run(cluster, *RESHARE, "--approve", "--reason", "c leaves", *options).exit_code == 0
    quorum = {"keygen_ids": cluster.requests("d")[JOINS]["keygen_ids"], "new_threshold": 2, "reason": "c leaves"}
    for name, memory in cluster.memories.items():
        route = f"/keys/k-{name}/approve-reshare"
        tokens = [each.headers["Authorization"] for each in memory.requests if each.url.path == route]
        assert (cluster.requests(name).get(route), tokens) == (
            (quorum, [ADMIN_TOKEN]) if name in approving else (None, [])
        )
    creations = [each for each in cluster.memories["d"].requests if each.url.path == "/ecdsa/create"]
    assert len({each.headers["Idempotency-Key"] for each in creations}) == 1


def test_refused_approval_requests_no_reshare_and_leaves_no_doubt(run):
    refusing = vertex("b") | {"/keys/k-b/approve-reshare": refusal(400, "you_have_to_be_admin")}
    cluster = Cluster(**{name: vertex(name) for name in "acd"}, b=refusing)
    ran = run(cluster, *RESHARE, "--approve")
    assert (ran.exit_code, ran.stderr.splitlines()[0]) == (failures.FAILED, "approval failed")
    assert STAYS not in cluster.requests("a")


@pytest.mark.parametrize(("kind", "code"), [("reshare", 0), ("export", failures.FAILED)])
def test_only_the_approval_of_a_reshare_can_be_revoked(kind, code, run):
    routes = {"/decisions/own": APPROVED | {"kind": kind}, "/decisions/own/reject": APPROVED | {"state": "rejected"}}
    assert run(Cluster(a=routes), "decisions", "reject", "own", input="y\n").exit_code == code
