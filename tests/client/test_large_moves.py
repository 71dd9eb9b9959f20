"""Tests of following a request that was split into many moves."""

import json

import httpx
import pytest
from vertex_input.estimates import rough_duration

from tests.client.vertices import Cluster, operation, outcomes, planned_move

IDS = ["m0", "m1", "m2", "m3"]
DOWN = [httpx.ConnectError("down"), httpx.ReadError("reset"), httpx.Response(502, text="<html>")]
DONE = operation(state="done", result={"move_ids": IDS, "moved": ["02"] * 1000, "failed": {}})


def pending(moved, seconds_left=None, **fields):
    """Return an operation about 1,000 keys, of which the first move has moved some."""
    parts = [{"move_id": name, "state": "queued", "moved": 0, "failed": 0, "remaining": 250} for name in IDS]
    parts[0] |= {"state": "running" if moved else "waiting", "moved": moved, "remaining": 250 - moved}
    counts = {"total": 1000, "moved": moved, "failed": 0, "remaining": 1000 - moved}
    return operation(move_ids=IDS, progress=counts | {"seconds_left": seconds_left, "parts": parts}, **fields)


def vertex(*states, before_last_move=()):
    move = planned_move("deciding", *["waiting"] * 250, vertices=outcomes(b="approval"))
    moves = {f"/moves/{name}": [move | {"move_id": name}] for name in IDS}
    moves["/moves/m3"][:0] = before_last_move
    return Cluster(a={"/operations/O": list(states), "/operations/o": list(states)} | moves)


def reads(memory):
    paths = [request.url.path for request in memory.requests]
    return [paths.count(f"/moves/{name}") for name in IDS]


def test_watch_polls_the_counts_and_rereads_only_the_running_move(pauses):
    memory = vertex(*[pending(0)] * 20, *map(pending, range(1, 13)), DONE).memories["a"]
    *steps, _ = memory.client().watch("O")
    assert [step.operation.progress.moved for step in steps] == list(range(13))
    assert (reads(memory), max(pauses)) == ([6, 2, 2, 2], 2)


def test_watch_survives_a_restart_while_it_first_reads_the_moves(pauses):
    memory = vertex(pending(0), before_last_move=DOWN).memories["a"]
    assert len(next(memory.client(retries=0).watch("O")).moves) == 4
    assert reads(memory) == [1, 1, 1, 4]


def test_command_prints_each_percent_and_follows_across_a_restart(run, pauses):
    asked = pending(0, peers=outcomes(b="approval"))
    states = [asked, asked, pending(10), pending(20, 490), pending(25, 480), *DOWN * 100, pending(200, 400), DONE]
    ran = run(vertex(*states), "watch", "O")
    assert (ran.exit_code, ran.stdout) == (0, "keys: 1000 moved\n")
    assert ran.stderr.splitlines()[3:] == [
        "keys: 0 moved, 0 failed, 1,000 remaining; waiting for approval by the operators of b",
        "keys: 10 moved, 0 failed, 990 remaining",
        "keys: 20 moved, 0 failed, 980 remaining; about 8 min left",
        "keys: 200 moved, 0 failed, 800 remaining; about 7 min left",
    ]


def test_json_has_the_progress(run, pauses):
    ran = run(vertex(pending(20, 490), pending(20, 490), DONE), "--json", "watch", "O")
    assert json.loads(ran.stdout.splitlines()[0])["progress"] == pending(20, 490).json()["progress"]


@pytest.mark.parametrize(
    ("seconds", "text"), [(59, "under a minute"), (60, "about 1 min"), (3590, "about 1 h"), (5000, "about 1 h 25 min")]
)
def test_estimate_is_rounded(seconds, text):
    assert rough_duration(seconds) == text
