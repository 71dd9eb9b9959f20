"""Vertices at which two operators decide, and the work that docs/run/recovery.md leaves to them."""

import os
import re
from functools import cached_property
from pathlib import Path
from typing import Any

import httpx
import psycopg
import redis

from cluster.cluster import Cluster
from cluster.demo.console import Operator, _Page
from cluster.peers import wait_for_letterboxes, wait_until
from cluster.vertex import Vertex

POLICIES = "POST /admin/policies"


class People:
    """The two operators of a vertex. The first proposes with a token, and the second approves in the console."""

    def __init__(self, vertex: Vertex) -> None:
        self.vertex, self.approver = vertex, Operator(vertex, approver=True)
        self.proposer = console = Operator(vertex)
        form = _Page(console._get("/console/account/")).forms[""]
        wanted = {"csrfmiddlewaretoken": form["csrfmiddlewaretoken"], "scope": "act", "days": "1"}
        shown = console._client.post("/console/account/", data=wanted).text
        [self.token] = re.findall(r'id="token" data-copy="(.*?)"', shown)
        self._api = httpx.Client(base_url=vertex.url, headers={"Authorization": self.token}, timeout=90)

    def send(self, route: str, body: Any = None) -> httpx.Response:
        return self._api.request(*route.split(" "), json=body)

    def call(self, route: str, body: Any = None) -> Any:
        """Call a route as the first operator. The second one approves the call if it needs that."""
        answer = self.send(route, body)
        if answer.status_code != 200 and "decision_id" in answer.json():
            self.approve(self.call(f"GET /decisions/{answer.json()['decision_id']}"))
            answer = answer if answer.is_success else self.send(route, body)
        assert answer.is_success, f"{route}: {answer.text}"
        return answer.json()

    @cached_property
    def api_key(self) -> str:
        """An API key of the user that owns the vertex's shares, or of a new user if it has none."""
        for key in self.call("GET /keys")["results"][:1]:
            return str(self.call(f"GET /admin/generate-api-key?user_id={key['user_id']}")["api_key"])
        made = self.call("GET /admin/create-user?name=treasury")
        self.user_id = made["user_id"]
        return str(made["api_key"])

    def waiting(self) -> list[dict[str, Any]]:
        return list(self.call("GET /decisions?state=proposed")["results"])

    def next_decision(self, kind: str) -> dict[str, Any]:
        """Wait for the only open decision, which must be of this kind."""
        wait_until(lambda: bool(self.waiting()), f"the decision {kind} at {self.vertex.name}", every=0.3, patience=180)
        [decision] = self.waiting()
        assert decision["kind"] == kind
        return decision

    def approve(self, decision: dict[str, Any]) -> None:
        """Approve with default terms if possible. The decision stays open if its facts have just changed."""
        if decision["proposed_by"] is None:
            statement = {"exports_destroyed": True} if decision["kind"] == "backups_destroyed" else {}
            if decision["statement"].get("terms", {}).get("problems"):  # a user with API keys is no default owner
                statement["user_id"] = self.call("GET /keys")["results"][0]["user_id"]
            print(self.send(f"POST /decisions/{decision['decision_id']}/approve", statement).text[:300])
        shown = self.approver._client.get(f"/console/audit/decision/{decision['decision_id']}/change/")
        if (form := _Page(shown.text).forms.get("decide")) is not None:
            entered = {"decision": "confirm", "reason": "recovery", "password": self.vertex.approver_password}
            entered |= {"acknowledged": "on", "may_ask": "nobody"}
            self.approver._client.post(shown.url, data=form | entered).raise_for_status()

    def back_up(self, key: str, file: Path) -> None:
        """Follow the button on the key's page, take its one decision, and download the backup."""
        share_id = self.call(f"GET /keys/{key}")["key_id"]
        [page] = re.findall(r'href="([^"]*)">Back up this share<', self.proposer.key_page(share_id))
        for operator in (self.proposer, self.approver):
            operator.decide(page, reason="a new generation")
        form = _Page(self.proposer._get(page)).forms["download"]
        file.write_bytes(self.proposer._client.post(page, data=form).content)

    def new_policy(self) -> str:
        """Return a policy that signs messages that begin with "hello", also for a and b."""
        name = os.urandom(4).hex()
        rule = {"name": name, "kind": "message_prefix", "parameters": {"prefixes": [b"hello".hex()]}}
        rules = [self.call(f"{POLICIES}/add-built-in-rule", rule)["rule_id"]]
        policy = {"name": name, "rules": rules, "callers": sorted({"a", "b"} - {self.vertex.name})}
        return str(self.call(f"{POLICIES}/create-policy", policy)["policy_id"])

    def set_default_policy(self) -> None:
        assert self.api_key
        self.call(f"{POLICIES}/set-default-user-policy", {"user_id": self.user_id, "policy_id": self.new_policy()})

    def attach_policy(self, key: str) -> None:
        self.call(f"{POLICIES}/attach-policy-to-key", {"key_id": key, "policy_id": self.new_policy()})


class Companies(Cluster):
    """A cluster with two operators at each vertex, as in production."""

    @cached_property
    def _people(self) -> dict[str, People]:
        return {}

    def settings_of(self, name: str) -> dict[str, str]:
        return {"VERTEX_TWO_PERSON": "1"}

    def people(self, name: str) -> People:
        vertex = self.vertex(name)
        if name not in self._people or self._people[name].vertex is not vertex:
            self._people[name] = People(vertex)
        return self._people[name]

    def approve_all(self) -> None:
        for people in [self.people(vertex.name) for vertex in self.vertices]:
            for decision in people.waiting():
                people.approve(decision)

    def column(self, name: str, query: str) -> list[Any]:
        with psycopg.connect(self.owner_url(name)) as connection:
            return [row[0] for row in connection.execute(query)]

    def accept_cards(self, *pairs: str) -> None:
        """Let the first vertex of each pair accept the card of the second."""
        for at, name in pairs:
            self.people(at).call("POST /peers", {"name": name, "card": self.people(name).call("GET /card")["card"]})
        wait_for_letterboxes(self, self.vertices)

    def set_up_again(self, *lost: Vertex) -> None:
        """Start empty vertices with the names and settings of destroyed ones."""
        for old in lost:
            database = self.databases.create(old.name)
            new = Vertex(old.name, old.directory, database, old.redis_url, old.settings, old.checkout)
            self.vertices.append(new)
            new.start()
            new.create_operators()
        self.wait_ready()

    def restore_database(self, name: str, copy: str) -> None:
        """Put a database back without containers. `tests/drill` restores one with Compose."""
        vertex = self.vertex(name)
        vertex.stop()
        self.databases.put_back(name, copy)
        with redis.Redis.from_url(vertex.redis_url) as client:
            client.flushdb()
        vertex.start()
        self.wait_ready()
