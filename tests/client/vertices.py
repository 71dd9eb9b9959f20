"""Fake vertices in memory. They return prepared answers and record the requests."""

import asyncio
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

import httpx
from vertex_client import AsyncQuorum, AsyncVertex, Vertex

URL = "https://vertex.example"
API_KEY = "the-api-key"
ADMIN_TOKEN = "the-admin-token"

DECISION = {
    "decision_id": "own",
    "kind": "move",
    "subject": "m",
    "statement": {"keys": 2, "new_parties": ["vtx1d"], "name": "[bold]Cold\x1b\nkeys: 1"},
    "statement_hash": "ab12",
    "party_names": {"vtx1d": "d"},
    "state": "proposed",
    "asked_by": "peer:a",
    "proposed_by": None,
    "decided_by": None,
    "decided_at": None,
    "created_at": "2026-11-25T12:00:00Z",
}

Answer = httpx.Response | Exception


def ok(data: Any) -> httpx.Response:
    return httpx.Response(200, json=data)


def refusal(status: int, err_type: str, **headers: str) -> httpx.Response:
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    return httpx.Response(status, json={"err_type": err_type, "err_msg": f"it is {err_type}"}, headers=sent)


def accepted() -> httpx.Response:
    return httpx.Response(202, json={"operation_id": "O"})


def operation(**fields: Any) -> httpx.Response:
    """Return a vertex's answer about the operation of `accepted`, by default a pending one."""
    time = "2026-11-25T12:00:00Z"
    pending = {"operation_id": "O", "action": "sign", "state": "pending", "status": None, "result": None, "error": None}
    return ok(pending | {"created_at": time, "finished_at": time if "state" in fields else None} | fields)


@dataclass
class Memory:
    """A vertex in memory that records its requests.

    `answers`: the answers in order (the last one is repeated), or a function that answers a request.
    """

    answers: list[Answer] | Callable[[httpx.Request], Answer]
    requests: list[httpx.Request] = field(default_factory=list)

    def __call__(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        if callable(self.answers):
            answer = self.answers(request)
        else:
            answer = self.answers[min(len(self.requests), len(self.answers)) - 1]
        if isinstance(answer, Exception):
            raise answer
        return httpx.Response(
            answer.status_code, headers=answer.headers, content=answer.content
        )  # a copy, because httpx lets a response be read only once

    def client(self, **options: Any) -> Vertex:
        return Vertex(URL, API_KEY, ADMIN_TOKEN, transport=httpx.MockTransport(self), **options)

    def async_client(self, **options: Any) -> AsyncVertex:
        return AsyncVertex(URL, API_KEY, ADMIN_TOKEN, transport=httpx.MockTransport(self), **options)

    @property
    def bodies(self) -> list[Any]:
        return [json.loads(request.content) for request in self.requests if request.content]


def party(keygen_id: str, role: str, **fields: Any) -> dict[str, Any]:
    """Return the description of one party, as it occurs in a vertex's answer about a reshare."""
    new, old = role != "departing", role != "joining"
    blank = {
        "here": False,
        "stored": False if new else None,
        "failed": False if new else None,
        "vote": None,
        "deleted": False if old else None,
        "completed": False if new else None,
    }
    return {"keygen_id": keygen_id, "role": role, **blank, **fields}


def reshare(parties: list[dict[str, Any]], **fields: Any) -> dict[str, Any]:
    """Return a vertex's answer about a reshare."""
    line = {
        "reshare_id": "here",
        "rid": "ab" * 32,
        "state": "voting",
        "role": "existing",
        "scheme": "ecdsa",
        "key_id": "new",
        "old_key_id": "old",
        "public_key": "02" + "11" * 32,
        "created_at": "2026-11-25T12:00:00Z",
        "completed_at": None,
        "alarms": [],
    }
    detail = {
        "k": 1,
        "gid": None,
        "digest": None,
        "old_quorum": {"threshold": 2, "parties": [p["keygen_id"] for p in parties if p["role"] != "joining"]},
        "new_quorum": {"threshold": 2, "parties": [p["keygen_id"] for p in parties if p["role"] != "departing"]},
        "deletions_required": 2,
        "parties": parties,
        "stored": 0,
        "confirmed": sum(p["vote"] == "confirmed" for p in parties),
        "deleted": sum(bool(p["deleted"]) for p in parties),
        "confirmations_needed": 2,
        "deletions_needed": 2,
        "complete": False,
        "clean": False,
        "old_shares_left": 3,
        "known_by_all": False,
        "ways_on": None,
        "decisions": [],
        "pause_seconds": None,
        "conflicts": [],
        "waiting": None,
        "error": None,
    }
    return line | detail | fields


def key_share(**fields: Any) -> dict[str, Any]:
    """Return a vertex's answer about a key share."""
    return {
        "key_id": "k",
        "keygen_id": "id",
        "user_id": "u",
        "scheme": "ecdsa",
        "state": "active",
        "generation": 1,
        "gid": "aa",
        "public_key": "02" + "11" * 32,
        "threshold": 2,
        "num_parties": 3,
        "parties": ["id-a", "id-b", "id-c"],
        "old_key_id": None,
        "new_key_ids": [],
        "policy_id": None,
        "created_at": "2026-11-25T12:00:00Z",
        "activated_at": None,
        "erased_at": None,
        **fields,
    }


def outcomes(**by_name: str) -> list[dict[str, str]]:
    """Return the `peers` of an operation or an error, or the `vertices` of a plan."""
    return [{"name": name, "outcome": outcome} for name, outcome in by_name.items()]


def planned_move(state: str, *stages: str, here: str = "approved", **plan: Any) -> dict[str, Any]:
    """Return a vertex's answer about a move through one vertex, with a key in each of these stages."""
    time = "2026-11-25T12:00:00Z"
    keys = [
        {"key_id": f"k{number}", "public_key": f"0{number}", "keygen_ids": [], "facts": {"policies": []}}
        | {"stage": stage, "rid": None if stage in ("waiting", "refused") else "ab"}
        | {"waits_for": ["c"], "reason": "it has changed" if stage in ("refused", "failed") else None}
        for number, stage in enumerate(stages, 2)
    ]
    blank = {"initiator": "a", "driver": "a", "staying": ["a", "b"], "leaving": ["c"], "joining": ["d"], "absent": []}
    blank |= {"old_threshold": 2, "new_threshold": 2, "until": time, "reason": None, "operation_id": None}
    return {
        "move_id": "m",
        "state": here,
        "decision_id": None if state == "checking" else "own",
        "vertices": {"a": "1", "gamma": "2"},
        "peer_names": {"gamma": "c"},
        "created_at": time,
        "approved_at": time if here == "approved" else None,
        "stages": {stage: stages.count(stage) for stage in stages},
        "keys": keys,
        "plan": blank | {"state": state, "vertices": []} | plan,
    }


Answers = Mapping[str, Any]


class Cluster:
    """Several vertices in memory. For each path, every vertex has one answer or a list of answers."""

    def __init__(self, **answers: Answers) -> None:
        self.memories = {name: Memory(self._by_path(paths)) for name, paths in answers.items()}

    @staticmethod
    def _by_path(answers: Answers) -> Callable[[httpx.Request], Any]:
        def answer(request: httpx.Request) -> Any:
            found = answers[request.url.path]
            if isinstance(found, list):
                found = found.pop(0) if len(found) > 1 else found[0]
            return ok(found) if isinstance(found, dict | list) else found

        return answer

    def run(self, work: Callable[[AsyncQuorum], Any]) -> Any:
        async def inside() -> Any:
            vertices = {name: memory.async_client(retries=0) for name, memory in self.memories.items()}
            async with AsyncQuorum(vertices) as quorum:
                return await work(quorum)

        return asyncio.run(inside())

    def requests(self, name: str) -> dict[str, Any]:
        """Return the body of the last request to each path of this vertex."""
        requests = self.memories[name].requests
        return {request.url.path: json.loads(request.content) if request.content else None for request in requests}
