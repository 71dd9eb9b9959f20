"""API users that ask one vertex for keys, moves and refreshes, and the plans that their calls begin."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import pytest

from tests.vertices.outside import Caller, Party, until
from tests.vertices.peers.companies import NAMES, Companies
from tests.vertices.peers.wallets import Body, Wallet, outcomes


@dataclass
class Plan:
    """A plan, as the vertices have stored it and as their operators decide about it."""

    cluster: Companies
    id: str

    def decisions(self, name: str, state: str | None = None) -> list[str]:
        """Return the ids of a vertex's decisions about the plan, or of those in this state."""
        rows = self.cluster.sql(name, "SELECT id::text, state FROM audit_decision WHERE subject = %s", self.id)
        return [decision_id for decision_id, found in rows if state in (None, found)]

    def decision(self, name: str) -> str:
        """Wait until a vertex asks its operators, and return the decision's id."""
        until(lambda: len(self.decisions(name, "proposed")), 1)
        return self.decisions(name, "proposed")[0]

    def decide(self, names: str, verb: str = "approve", **terms: Any) -> None:
        """Let the operators of these vertices `approve` or `reject`, as soon as they are asked."""
        for name in names:
            self.cluster.admins[name].ok(f"POST /decisions/{self.decision(name)}/{verb}", terms)

    def asked_operators(self) -> str:
        """Return the vertices that have ever asked their operators."""
        return "".join(name for name in NAMES if self.decisions(name))

    def move(self, name: str) -> Body:
        """Return a vertex's description of the plan's move."""
        return dict(self.cluster.admins[name].ok(f"GET /moves/{self.id}"))

    def attempts(self, names: str = NAMES) -> int:
        """Return the number of attempts that these vertices have accepted."""
        query = "SELECT attempts FROM peers_plannedkey WHERE plan_id = %s"
        return sum(attempts for name in names for (attempts,) in self.cluster.sql(name, query, self.id))

    def shares(self, name: str) -> list[str]:
        """Return the state of the share with which a vertex takes part, for each key that has one."""
        query = """SELECT state FROM keys_keyshare AS share JOIN peers_plannedkey ON share_id = share.id
                    WHERE plan_id = %s ORDER BY index"""
        return [state for (state,) in self.cluster.sql(name, query, self.id)]

    def until_ended(self, names: str = NAMES) -> None:
        """Wait until the plan is open at none of these vertices."""
        query = "SELECT FROM peers_plan WHERE id = %s AND ended_at IS NULL"
        until(lambda: [name for name in names if self.cluster.sql(name, query, self.id)], [])


@dataclass
class Call(Plan):
    """A user's asynchronous call, with its first plan. `accepted` is the body of the answer."""

    user: Caller
    accepted: Body

    @property
    def operation(self) -> Body:
        return dict(self.user.ok(f"GET /operations/{self.accepted['operation_id']}"))

    def until_peers_are(self, **wanted: str) -> None:
        """Wait until the pending call shows this outcome for each other vertex."""
        until(lambda: outcomes({"peers": []} | self.operation), wanted)

    def cancel(self) -> None:
        self.user.ok(f"POST /operations/{self.accepted['operation_id']}/cancel", {})

    def result(self) -> Body:
        """Wait for the end of the call, which must succeed, and return its result."""
        return self._end("done", "result")

    def error(self) -> Body:
        """Wait for the end of the call, which must fail, and return its error."""
        return self._end("failed", "error")

    def _end(self, state: str, part: str) -> Body:
        until(lambda: self.operation["state"] == "pending", False)
        operation = self.operation
        assert operation["state"] == state, operation
        return dict(operation[part])


@dataclass
class Users:
    """A new API user at each vertex. `users["a"]` is a client with the API key of the user at a."""

    cluster: Companies
    calls: list[Call] = field(default_factory=list)

    def __post_init__(self) -> None:
        made = {name: admin.ok("GET /admin/create-user") for name, admin in self.cluster.admins.items()}
        self.ids: dict[str, str] = {name: user["user_id"] for name, user in made.items()}
        self.api_keys: dict[str, str] = {name: user["api_key"] for name, user in made.items()}
        self._clients = {name: Caller(self.cluster.vertex(name).url, key) for name, key in self.api_keys.items()}

    def __getitem__(self, name: str) -> Caller:
        return self._clients[name]

    def begin(self, route: str, body: Body, at: str = "a", **headers: str) -> Call:
        """Make an asynchronous call, which must be accepted."""
        answer = self[at].call(route, body, prefer="respond-async", **headers)
        assert answer.status == 202, answer.body
        query = "SELECT id::text FROM peers_plan WHERE operation_id = %s ORDER BY created_at"
        (plan_id,), *_ = self.cluster.sql(at, query, answer.body["operation_id"])
        self.calls.append(Call(self.cluster, plan_id, self[at], answer.body))
        return self.calls[-1]

    def keygen(self, names: str = "abc", threshold: int = 2, scheme: str = "ed25519", **more: Any) -> Call:
        """Ask the first of these vertices for a key."""
        return self.begin(f"POST /{scheme}/keygen", {"parties": list(names), "threshold": threshold, **more}, names[0])

    def reshare(self, key: Wallet, names: str, threshold: int = 2, at: str = "a", **more: Any) -> Call:
        """Ask one vertex to give a key this quorum."""
        body = {"key_id": key.public_key, "parties": list(names), "new_threshold": threshold, **more}
        return self.begin(f"POST /{key.scheme}/reshare", body, at)

    def accept(self, plan: Plan, names: str, **terms: Any) -> None:
        """Approve where a first share is made. The user there gets the key, and its peers may have anything signed."""
        for name in names:
            plan.decide(name, **{"user_id": self.ids[name], "callers_sign_anything": True} | terms)

    def make_key(self, names: str = "abc", threshold: int = 2, scheme: str = "ed25519", **more: Any) -> Wallet:
        """Return a new key. It has no policy at the first vertex, and signs anything for its peers at the others."""
        call = self.keygen(names, threshold, scheme, **more)
        self.accept(call, names[1:])
        return self.wallet(call.result()["public_key"], names)

    def shares(self, name: str, public_key: str) -> list[Body]:
        """Return the shares of a key that the user at a vertex has or had, the oldest first."""
        found = [key for key in self[name].ok("GET /keys")["results"] if key["public_key"] == public_key]
        return sorted(found, key=lambda key: key["generation"])

    def states(self, public_key: str) -> dict[str, list[str]]:
        """Return the states of all shares of a key, by vertex."""
        found = {name: [key["state"] for key in self.shares(name, public_key)] for name in NAMES}
        return {name: states for name, states in found.items() if states}

    def wallet(self, public_key: str, names: str) -> Wallet:
        """Wait until the newest shares of a key are active at these vertices, and return them."""
        parties = {}
        for name in names:
            until(lambda name=name: [key["state"] for key in self.shares(name, public_key)][-1:], ["active"])
            key = self.shares(name, public_key)[-1]
            clients = self.cluster.admins[name], self[name]
            parties[name] = Party(*clients, key["user_id"], key["key_id"], key["keygen_id"], key["scheme"])
        return Wallet(parties, public_key)


@pytest.fixture
def users(cluster: Companies) -> Iterator[Users]:
    """New users. Afterwards their calls are cancelled, and each plan must then end at all vertices."""
    cluster.forget_failures()
    made = Users(cluster)
    yield made
    for call in made.calls:
        if call.operation["state"] == "pending":
            call.cancel()
        call.until_ended()


def policy_of(party: Party) -> Body:
    """Return the policy of a party's key."""
    policies, policy_id = party.admin.ok("GET /admin/policies/list-all-policies")["policies"], party.key["policy_id"]
    [policy] = [each for each in policies if each["policy_id"] == policy_id]
    return dict(policy)
