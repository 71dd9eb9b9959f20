"""Tests of the command `cancel`, and of the advice of `sign --wait`."""

import json
from pathlib import Path
from typing import Any

import httpx
import pytest
from vertex_client import Vertex, config, waiting
from vertex_client.cli import failures, through

from tests.client.test_cli_peers import APPROVAL, EXAMPLE, SIGN, SIGNED, vertex
from tests.client.vertices import ADMIN_TOKEN, API_KEY, Cluster, Memory, accepted, operation, refusal

CANCEL = "/operations/0a/cancel"
CANCELLED = {"err_type": "executor_result", "err_code": "cancelled", "err_msg": "cancelled by admin"}
BATCH = {"state": "done", "action": "ecdsa.batch-sign"}
# For each case: the operation's fields, the exit code, and a part of the output.
ANSWERS = {
    "cancelled": ({"state": "failed", "error": CANCELLED}, 0, "cancelled by admin"),
    "a share has left": ({"state": "failed", "error": CANCELLED | {"err_type": "may_be_signed"}}, 1, "has ended"),
    "an order outlasts it": ({"state": "failed", "error": CANCELLED | {"err_code": "in_progress"}}, 1, "has ended"),
    "in a session": ({"peers": APPROVAL, "deadline": "2026-11-26T12:00:00Z"}, 4, "may succeed within seconds"),
    "signed": ({"state": "done", "result": SIGNED}, 1, "nothing was cancelled"),
    "a whole batch": (BATCH | {"result": [{"Error": CANCELLED}]}, 0, "0 of its 1 requests"),
    "a part of a batch": (BATCH | {"result": [{"Error": CANCELLED}, {"Signature": SIGNED}]}, 1, "1 of its 2 requests"),
    "another user's batch": (BATCH, 1, "only its user can see"),
}


@pytest.mark.parametrize(("fields", "code", "text"), ANSWERS.values(), ids=ANSWERS)
def test_cancel_succeeds_only_if_nothing_is_signed(fields: Any, code: int, text: str, run: Any) -> None:
    ran = run(Cluster(a={CANCEL: operation(**fields)}), "cancel", " 0A\n")
    assert (ran.exit_code, text in ran.stdout) == (code, True)
    shown = json.loads(run(Cluster(a={CANCEL: operation(**fields)}), "--json", "cancel", "0a").stdout)
    assert len(shown["peers"]) == len(fields.get("peers", ()))


@pytest.mark.parametrize(("words", "token"), [([], API_KEY), (["--admin"], ADMIN_TOKEN)])
def test_cancel_uses_the_admin_token_only_if_asked(words: list[str], token: str, run: Any) -> None:
    cluster = Cluster(a={}, b={CANCEL: refusal(404, "not_found")})
    ran = run(cluster, "cancel", "0a", "--at", "b", *words)
    assert (ran.exit_code, "→ check the id" in ran.stderr) == (failures.FAILED, True)
    assert "move id" in ran.stderr
    assert [request.headers["Authorization"] for request in cluster.memories["b"].requests] == [token]


def test_call_with_an_example_key_is_cancelled_as_its_owner(
    run: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "cluster.json").write_text(json.dumps({"vertices": [{"url": "https://a"}], "example": EXAMPLE}))
    owner = Memory([operation(state="failed", error=CANCELLED)])
    monkeypatch.setattr(config, "Vertex", lambda *given: Vertex(*given, transport=httpx.MockTransport(owner)))
    ran = run(Cluster(a={CANCEL: refusal(404, "not_found")}), "--cluster", str(tmp_path), "cancel", "0a")
    assert (ran.exit_code, [each.headers["Authorization"] for each in owner.requests]) == (0, ["the-owner"])


def test_interrupted_wait_prints_how_to_cancel(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt_the_second_poll(seconds: float) -> Any:
        if seconds:  # the first poll has no pause
            raise KeyboardInterrupt
        return pause(seconds)

    pause = waiting.Pause
    monkeypatch.setattr(waiting, "Pause", interrupt_the_second_poll)
    cluster = Cluster(a={}, b=vertex(accepted(), **{"/operations/O": operation()}))
    words = (*SIGN, "--wait", "2h", "--through", "b")
    ran = run(cluster, *words)
    assert ran.exit_code == through.INTERRUPTED
    assert "vertex-client cancel O --at b\n" in ran.stderr
    assert json.loads(run(cluster, "--json", *words).stderr)["failures"][""]["operation_id"] == "O"


# For each case: the error's fields, and a part of the advice.
ENDS = {
    "the time is over": (
        {"err_code": "timed_out", "err_msg": "late", "peers": APPROVAL},
        "longer --wait and a new",
    ),
    "rejected": ({"err_msg": "an operator rejected this call", "decision_id": "M"}, "once the cause"),
    "cancelled": (CANCELLED, "still want"),
}


@pytest.mark.parametrize(("fields", "advice"), ENDS.values(), ids=ENDS)
def test_advice_after_a_wait_names_no_ended_decision(fields: Any, advice: str, run: Any) -> None:
    ended = operation(state="failed", status=400, error={"err_type": "policy_validation_failed"} | fields)
    ran = run(Cluster(a=vertex(accepted(), **{"/operations/O": ended})), *SIGN, "--wait", "2h")
    assert advice in ran.stderr.splitlines()[-1]
    assert [text for text in ("ask them to decide", "after the approvals", "must approve") if text in ran.stderr] == []
