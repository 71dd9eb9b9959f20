"""Tests of the commands that generate a key or change a quorum through one vertex, and that follow such a request."""

import json
from pathlib import Path
from typing import Any

import httpx
import pytest
from vertex_client import Vertex, config
from vertex_client.cli import cancelling, failures, through

from tests.client.test_cli_peers import EXAMPLE, KEY_ID, PEER, PUBLIC, error, posts
from tests.client.test_cli_peers import vertex as with_a_key
from tests.client.vertices import (
    ADMIN_TOKEN,
    API_KEY,
    Cluster,
    accepted,
    key_share,
    ok,
    operation,
    outcomes,
    planned_move,
    refusal,
)

pytestmark = pytest.mark.usefixtures("no_pauses")

KEYGEN, RESHARE, MOVE = "keygen -t 2 a b", "reshare 0211 --to a b d -t 2", "move --from c --to d"
MADE = {"key_id": "k", "public_key": "02"}
DONE = operation(state="done", result=MADE)
WAITING = operation(peers=outcomes(b="approval", c="ready"))
NO_SUCH = refusal(404, "not_found")


def vertex(*states: Any, answer: Any = None, **more: Any) -> dict[str, Any]:
    """Return the answers of a vertex that accepts every request. Its operation goes through these states."""
    routes = dict.fromkeys(("/ecdsa/keygen", "/ecdsa/refresh", "/ecdsa/reshare", "/moves"), answer or accepted())
    routes |= {"/card": {"card": "", "name": "alpha", "digits": ""}, "/peers": {"results": [PEER]}}
    routes["/peers/c"] = PEER | {"name": "c"}
    return with_a_key() | routes | {"/operations/O": list(states or [DONE])} | more


# For each case: the command, its route, and the body.
REQUESTS = {
    "keygen": ("keygen -t 2 a,b c --name Cold", "/ecdsa/keygen", {"parties": [*"abc"], "threshold": 2, "name": "Cold"}),
    "refresh": ("refresh 0211", "/ecdsa/refresh", {"key_id": PUBLIC}),
    "reshare": (
        f"{RESHARE} --absent c",
        "/ecdsa/reshare",
        {"key_id": PUBLIC, "parties": [*"abd"], "new_threshold": 2, "absent": ["c"]},
    ),
    "move of all keys": (MOVE, "/moves", {"from": "c", "to": "d"}),
    "move of some keys": (
        f"{MOVE} 0211,{KEY_ID} {PUBLIC} --absent",
        "/moves",
        {"from": "c", "to": "d", "key_ids": [PUBLIC, KEY_ID], "absent": ["c"]},
    ),
}


@pytest.mark.parametrize(("command", "route", "body"), REQUESTS.values(), ids=REQUESTS)
@pytest.mark.parametrize("others", [{}, {"b": {}}], ids=["the only vertex", "one of two"])
def test_command_sends_one_request_to_one_vertex(command: str, route: str, body: Any, others: Any, run: Any) -> None:
    cluster = Cluster(**others, a=vertex())
    ran = run(cluster, *command.split(), "--idempotency-key", "k", *(["--through", "a"] if others else []))
    assert (ran.exit_code, ran.stdout, ran.stderr) == (0, "key_id k\npublic_key 02\n", "")
    [request] = posts(cluster)
    assert (request.url.path, json.loads(request.content)) == (route, body)
    headers = [request.headers[name] for name in ("Prefer", "Idempotency-Key", "Authorization")]
    assert headers == ["respond-async", "k", API_KEY]


# For each case: the vertices, the command, and a part of the error.
CLUMSY = {
    "no parties": ("a", "keygen -t 2", "alpha, and its peers are b"),
    "an empty list": ("a", "reshare 0211 --to , -t 2", "--to must include"),
    "two leavers": ("a", "move --from b,c --to d", "--from takes one vertex"),
    "an empty key, which is not all keys": ("a", f"{MOVE} ,", "the public key is empty"),
    "an unknown second key": ("a", f"{MOVE} 0211 03", "no public keys begin with 03"),
    "--deletions": ("a", f"{RESHARE} --deletions 3", "--deletions needs a room"),
    "an unknown vertex": ("ab", f"{MOVE} --through x", "there is no vertex x"),
    "--timeout with rooms": ("ab", f"{KEYGEN} --timeout 5", "add --through"),
    "--no-watch with rooms": ("ab", f"{MOVE} --no-watch", "add --through"),
    "--idempotency-key with rooms": ("ab", "refresh 0211 --idempotency-key k", "add --through"),
    "a path as an id": ("a", "continue ..", "id of a move"),
    "no vertex to watch": ("ab", "watch m", "with --at"),
}


@pytest.mark.parametrize(("names", "command", "message"), CLUMSY.values(), ids=CLUMSY)
def test_clumsy_command_sends_no_request(names: str, command: str, message: str, run: Any) -> None:
    cluster = Cluster(**{name: vertex() for name in names})
    ran = run(cluster, *command.split())
    assert (ran.exit_code, [request for name in names for request in posts(cluster, name)]) == (failures.USAGE, [])
    assert message in ran.stderr


LOST = "the vertex may have received the request: rerun the command with --idempotency-key k"
# For each case: the answer to the request, and the advice.
REFUSALS = {
    "an unknown peer": (
        httpx.Response(400, json={"err_type": "bad_request_params", "err_code": "invalid_vertex", "err_msg": "d"}),
        "this vertex is named alpha, and its peers are b",
    ),
    "a reshare in flight": (error("reshare_conflict"), "`vertex-client moves`"),
    "a broken connection": (httpx.ReadError("reset"), LOST),
    "a proxy's page": (httpx.Response(504, text="late"), LOST),
}


@pytest.mark.parametrize(("answer", "advice"), REFUSALS.values(), ids=REFUSALS)
def test_refusal_names_the_vertex_and_the_next_step(answer: Any, advice: str, run: Any) -> None:
    ran = run(Cluster(a={}, b=vertex(answer=answer)), *RESHARE.split(), "--through", "b", "--idempotency-key", "k")
    first, last = ran.stderr.splitlines()
    assert (ran.exit_code, first[:3], last.startswith(f"→ {advice}")) == (failures.FAILED, "b: ", True)


def moving() -> Cluster:
    result = {"move_ids": ["m"], "moved": ["02"], "failed": {"03": "it has changed"}}
    states = [operation(move_ids=["m"])] * 3 + [operation(state="done", result=result)]
    deciding = planned_move("deciding", "waiting", "waiting", vertices=outcomes(b="approval", d="approval"))
    moves = [deciding, deciding, planned_move("running", "stored", "refused"), planned_move("done", "moved", "refused")]
    return Cluster(a=vertex(*states, **{"/moves/m": moves}))


def test_move_prints_whose_step_is_missing_and_fails_if_a_key_stays(run: Any) -> None:
    ran = run(moving(), *MOVE.split())
    assert (ran.exit_code, ran.stdout) == (failures.FAILED, "keys: 1 failed, 1 moved\n03: it has changed\n")
    assert ran.stderr.splitlines() == [
        "operation O is in progress, and continues even if you exit this command",
        "to watch it: vertex-client watch O",
        "to cancel it: vertex-client cancel O",
        "waiting for approval by the operators of b, d",
        "keys: 1 left out, 1 stored; waiting for the deletion of old shares at c",
    ]


def test_json_has_a_line_for_each_change_but_only_the_result_of_a_key_generation(run: Any) -> None:
    ran = run(moving(), "--json", *MOVE.split())
    first, _, last = map(json.loads, ran.stdout.splitlines())
    assert (first["waits"], first["move_ids"]) == ("approval by the operators of b, d", ["m"])
    assert (last["state"], last["result"]["moved"], ran.stderr) == ("done", ["02"], "")
    assert json.loads(run(Cluster(a=vertex(WAITING, DONE)), "--json", *KEYGEN.split()).stdout) == MADE


def test_repetition_of_a_finished_request_prints_its_result(run: Any) -> None:
    assert run(Cluster(a=vertex(answer=ok(MADE))), *KEYGEN.split()).stdout == "key_id k\npublic_key 02\n"


def test_request_without_a_watch_prints_its_operation(run: Any) -> None:
    ran = run(Cluster(a=vertex(NO_SUCH)), *RESHARE.split(), "--no-watch")
    assert (ran.exit_code, ran.stdout, "vertex-client watch O" in ran.stderr) == (0, "O\n", True)


class Interrupted(httpx.Response):
    """An answer during which the user presses Ctrl-C."""

    @property
    def content(self) -> bytes:
        raise KeyboardInterrupt


# For each case: the operation's states, more words, and the exit code.
LEFT = {
    "a timeout": ([WAITING], ["--timeout", "0"], failures.TIMEOUT),
    "Ctrl-C": ([WAITING, Interrupted(200)], [], through.INTERRUPTED),
    "a vertex that is down": ([httpx.ConnectError("down")], [], failures.TIMEOUT),
}


@pytest.mark.parametrize(("states", "words", "code"), LEFT.values(), ids=LEFT)
def test_command_that_ends_early_leaves_the_request_going(states: Any, words: Any, code: int, run: Any) -> None:
    cluster, command = Cluster(a={}, b=vertex(*states)), [*KEYGEN.split(), "--through", "b", *words]
    ran = run(cluster, "--config", "my file", *command)
    assert (ran.exit_code, ran.stdout, len(posts(cluster, "b"))) == (code, "", 1)
    assert ran.stderr.splitlines()[-2:] == [
        f"→ to {verb} it: vertex-client --config 'my file' {verb} O --at b" for verb in ("watch", "cancel")
    ]
    [failure] = json.loads(run(Cluster(b=vertex(*states)), "--json", *command).stderr)["failures"].values()
    assert (failure["err_type"], failure["operation_id"]) == ("pending", "O")


def test_interrupted_request_prints_its_idempotency_key(run: Any) -> None:
    ran = run(Cluster(a=vertex(answer=Interrupted(202))), *MOVE.split(), "--idempotency-key", "k")
    assert (ran.exit_code, ran.stderr.splitlines()[-1]) == (through.INTERRUPTED, f"→ {LOST}")


# For each case: the outcome of b, the stage of the key, the exit code, and a line of the error.
ENDS = {
    "rejected": ("rejected", "waiting", failures.REJECTED, "  b has rejected the request: ask its operators"),
    "refused": ("refused", "waiting", failures.FAILED, "  b refused\n"),
    "the reshare failed": ("ready", "failed", failures.ENDED, "it went wrong"),
}


@pytest.mark.parametrize(("outcome", "stage", "code", "line"), ENDS.values(), ids=ENDS)
@pytest.mark.parametrize("command", [RESHARE, "watch m"])
def test_failed_request_names_the_vertex(
    command: str, outcome: str, stage: str, code: int, line: str, run: Any
) -> None:
    problem = {"err_type": "executor_result", "err_msg": "it went wrong", "peers": outcomes(b=outcome)}
    move = planned_move("failed", stage, vertices=outcomes(b=outcome), reason="it went wrong")
    failed = operation(state="failed", error=problem, move_ids=["m"])
    ran = run(Cluster(a=vertex(failed, **{"/moves/m": move, "/operations/m": NO_SUCH})), *command.split())
    assert (ran.exit_code, line in ran.stderr) == (code, True)


@pytest.mark.parametrize(("words", "token"), [([], API_KEY), (["--admin"], ADMIN_TOKEN)])
def test_move_is_continued_and_watched_with_one_token(words: list[str], token: str, run: Any) -> None:
    waiting = planned_move("deciding", "waiting", here="waiting", vertices=outcomes(d="paused"))
    routes = {"/moves/m": [waiting, waiting, planned_move("done", "moved")], "/moves/m/continue": waiting}
    cluster = Cluster(a={}, b=routes | {"/peers/c": PEER | {"name": "c"}})
    ran = run(cluster, "continue", "M", "--absent", "a", "c", "--at", "b", *words)
    assert (ran.exit_code, ran.stdout, cluster.memories["b"].bodies) == (0, "keys: 1 moved\n", [{"absent": ["a", "c"]}])
    assert ran.stderr.startswith("waiting for the operators of d to resume; this vertex's decision own\n")
    assert {request.headers["Authorization"] for request in cluster.memories["b"].requests} == {token}


def test_watch_takes_an_operation_and_explains_an_unknown_id(run: Any) -> None:
    cluster = Cluster(a={"/operations/0a": DONE, "/operations/0b": NO_SUCH, "/moves/0b": NO_SUCH})
    assert run(cluster, "watch", "0a").stdout == "key_id k\npublic_key 02\n"
    ran = run(cluster, "watch", "0b")
    assert (ran.exit_code, "needs --admin" in ran.stderr) == (failures.FAILED, True)


def test_moves_are_listed_with_the_names_of_peers_and_the_stages_of_their_keys(run: Any) -> None:
    move = planned_move("failed", "refused", "failed", "refused")
    cluster = Cluster(a={"/moves": {"results": [move], "next": None}})
    row = run(cluster, "moves").stdout.splitlines()[1]
    assert len(cluster.memories["a"].requests) == 1
    assert " ".join(row.split()) == "m 2026-11-25 12:00 approved a, c 1 failed, 2 left out"
    assert json.loads(run(cluster, "--json", "moves").stdout)[0]["move_id"] == "m"


def test_move_without_an_approval_is_not_listed_as_rejected_by_operators(run):
    cancelled = planned_move("failed", "refused") | {"state": "rejected"}
    assert " rejected or ended " in run(Cluster(a={"/moves": {"results": [cancelled], "next": None}}), "moves").stdout


def test_failure_of_a_later_page_of_moves_loses_no_earlier_one(run: Any) -> None:
    pages = [
        {"results": [planned_move("done", "moved")], "next": "/moves?after=m&limit=1000"},
        refusal(403, "access_denied"),
    ]
    ran = run(Cluster(a={"/moves": pages}), "moves")
    assert (ran.exit_code, "1 moved" in ran.stdout) == (failures.FAILED, True)


CANCELLED = {
    "err_type": "executor_result",
    "err_code": "cancelled",
    "err_msg": "no key has moved: it was cancelled by admin",
}
WENT_ON = CANCELLED | {"err_code": "done_elsewhere", "err_msg": "b has gone on without this vertex"}
UNCERTAIN = CANCELLED | {
    "err_code": "may_be_done_elsewhere",
    "err_msg": "it is late. Others may have finished the move without this vertex",
}
# For each case: the operation after the call, the seconds to wait for its end, the exit code, and a part of the output.
CANCELLATIONS = {
    "a worker ends it": (operation(action="move", state="failed", error=CANCELLED), 10, 0, "no key has moved"),
    "keys have moved": (operation(action="move", state="done"), 10, failures.FAILED, "keys have moved"),
    "the others have gone on": (
        operation(action="move", state="failed", error=WENT_ON),
        10,
        failures.FAILED,
        "gone on",
    ),
    "the outcome is unknown": (operation(action="move", state="failed", error=UNCERTAIN), 10, failures.FAILED, "may"),
    "a reshare runs": (operation(action="move"), 0, failures.TIMEOUT, "still running"),
}


@pytest.mark.parametrize(("later", "seconds", "code", "text"), CANCELLATIONS.values(), ids=CANCELLATIONS)
def test_cancel_waits_for_the_end_of_a_move(
    later: Any, seconds: int, code: int, text: str, run: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cancelling, "POLL", 0)
    monkeypatch.setattr(cancelling, "ENDS_WITHIN", seconds)
    ran = run(Cluster(a=vertex(later, **{"/operations/0a/cancel": operation(action="move")})), "cancel", "0a")
    assert (ran.exit_code, text in ran.stdout) == (code, True)


@pytest.mark.parametrize(("problem", "asks_again"), [(WENT_ON, False), (UNCERTAIN, True)])
def test_move_that_others_may_have_finished_points_to_the_present_quorum(problem, asks_again, run):
    failed = operation(state="failed", error=problem, move_ids=["m"])
    ran = run(Cluster(a=vertex(failed, **{"/moves/m": planned_move("failed", "waiting")})), *RESHARE.split())
    assert ("current quorum" in ran.stderr, "send a new request" in ran.stderr) == (True, asks_again)


STORED = key_share(state="quarantined")
# For each case: the states of the new share, more words, and the exit code.
REFRESHES = {
    "it can sign after a restart": ([STORED, httpx.ConnectError("down"), key_share()], [], 0),
    "it is aborted": ([STORED, key_share(state="parked")], [], failures.ENDED),
    "the time is over": ([STORED], ["--timeout", "0"], failures.TIMEOUT),
    "the token was revoked": ([STORED, refusal(401, "access_denied")], [], failures.TIMEOUT),
}


@pytest.mark.parametrize(("states", "words", "code"), REFRESHES.values(), ids=REFRESHES)
def test_refresh_succeeds_only_once_the_new_share_can_sign(states: Any, words: Any, code: int, run: Any) -> None:
    stored = operation(action="ecdsa.refresh", state="done", result={"key_id": "new"})
    ran = run(Cluster(a=vertex(stored, **{"/keys/new": list(states)})), "refresh", PUBLIC, *words)
    assert (ran.exit_code, ran.stdout, "cancel" in ran.stderr) == (code, "" if code else "key_id new\n", False)


@pytest.mark.parametrize(("left", "last"), [("c", "old shares remain at c"), ("", "all old shares are erased")])
def test_refresh_names_the_vertices_with_old_shares(left: str, last: str, run: Any) -> None:
    results = [{"key_id": "new", "rid": "0a", "old_shares_erased": not x, "awaited": [*x]} for x in ("abc", "bc", left)]
    states = [operation(action="ecdsa.refresh", state="done", result=each) for each in results]
    ran = run(Cluster(a=vertex(*states, **{"/keys/new": [STORED, key_share()]})), "refresh", PUBLIC)
    assert (ran.exit_code, ran.stdout) == (0, "key_id new\n")
    waits = "waiting for the old shares to be deleted at b, c; operators may have to confirm this in the console"
    assert ran.stderr.splitlines()[-2:] == [waits, last]


@pytest.mark.parametrize("command", [MOVE, "watch m"])
def test_wait_for_a_leaver_ends_with_the_way_around_it(command: str, run: Any) -> None:
    move = planned_move("checking", "waiting", vertices=outcomes(b="silent", c="unreachable"))
    cluster = Cluster(a=vertex(operation(move_ids=["m"]), **{"/moves/m": move, "/operations/m": NO_SUCH}))
    lines = run(cluster, *command.split(), "--timeout", "0").stderr.splitlines()
    assert "waiting for a response from b; c, which can't be reached" in lines
    assert "→ if c is gone: vertex-client continue m --absent c" in lines


@pytest.mark.parametrize("command", ["refresh example:ecdsa", f"{MOVE} example:ecdsa example:bip340", "watch 0a"])
def test_example_key_of_a_cluster_is_changed_as_its_owner(
    command: str, run: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    described = {"vertices": [{"url": "https://vertex.example"}], "example": EXAMPLE}
    (tmp_path / "cluster.json").write_text(json.dumps(described))
    owner = Cluster(a=vertex(**{"/operations/0a": DONE})).memories["a"]
    monkeypatch.setattr(config, "Vertex", lambda *given: Vertex(*given, transport=httpx.MockTransport(owner)))
    cluster = Cluster(a={"/operations/0a": NO_SUCH, "/moves/0a": NO_SUCH})
    assert run(cluster, "--cluster", str(tmp_path), *command.split()).exit_code == 0
    assert {request.headers["Authorization"] for request in owner.requests} == {"the-owner"}


def test_last_progress_of_a_reshare_says_that_the_key_has_moved(run):
    done = operation(state="done", result=MADE | {"rid": "0a"})
    moves = {"/moves/m": [planned_move("running", "moving"), planned_move("done", "moved")]}
    ran = run(Cluster(a=vertex(operation(move_ids=["m"]), done, **moves)), *RESHARE.split())
    assert ran.stderr.splitlines()[-2:] == ["keys: 1 moving", "keys: 1 moved"]
