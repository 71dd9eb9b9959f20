"""Tests of attacks by a single person or with a stolen token, on vertices where two people must make each decision."""

import hashlib
import itertools
import secrets
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import psycopg
import pytest
from vertex_client import Quorum, QuorumError, Vertex

from cluster import transfers
from cluster.cluster import Cluster
from cluster.demo.console import Operator
from cluster.embedded import EmbeddedServers
from tests.vertices.operators import approval_at
from tests.vertices.outside import (
    Caller,
    Party,
    keygen,
    new_party,
    reshare_body,
    reshare_of,
    reshared,
    room,
    sign,
    sign_body,
    until,
)

pytestmark = pytest.mark.long

ETHER = 10**18
POLICIES = "POST /admin/policies"
WAITS = (400, "policy_validation_failed")


@dataclass(frozen=True)
class People:
    """The two operators of one vertex. Each has a client with a token, and a session at the console."""

    operator: Caller
    approver: Caller
    first: Operator
    second: Operator

    def approve(self, decision_id: str) -> str:
        return self.second.decide(f"/console/audit/decision/{decision_id}/change/", reason="known")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Four vertices where two people must make each decision, as in production."""
    settings = {"VERTEX_TWO_PERSON": "1", "VERTEX_EXPORT": "1"}
    with (
        EmbeddedServers(tmpfs=True) as servers,
        Cluster(4, tmp_path_factory.mktemp("alone"), servers=servers, settings=settings) as cluster,
    ):
        yield cluster


@pytest.fixture(scope="module")
def people(cluster: Cluster) -> dict[str, People]:
    def token(name: str, username: str) -> str:
        """Create an API token for an operator, directly in the vertex's database."""
        public_id = secrets.token_hex(8)
        made = f"{public_id}_{secrets.token_urlsafe(32)}"
        insert = """INSERT INTO keys_apikey (public_id, digest, operator_id, issued_to, created_at)
                    SELECT %s, %s, id, %s, now() FROM keys_operator WHERE username = %s"""
        with psycopg.connect(cluster.owner_url(name), autocommit=True) as database:
            digest = hashlib.sha256(made.encode()).digest()
            assert database.execute(insert, [public_id, digest, f"operator:{username}", username]).rowcount == 1
        return made

    return {
        vertex.name: People(
            Caller(vertex.url, token(vertex.name, vertex.admin_user)),
            Caller(vertex.url, token(vertex.name, vertex.approver_user)),
            Operator(vertex),
            Operator(vertex, approver=True),
        )
        for vertex in cluster.vertices
    }


@pytest.fixture(scope="module")
def parties(cluster: Cluster) -> list[Party]:
    """The three parties of a 2-of-3 key."""
    made = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in cluster.vertices[:3]]
    keygen(made, 2)
    return made


def test_one_person_can_not_create_an_api_key_for_a_user_with_keys(
    people: dict[str, People], parties: list[Party]
) -> None:
    """Repeat an attack from a security review (finding 1): a single operator, or the admin token, could sign with any
    user's key.
    """
    party, route = parties[0], f"GET /admin/generate-api-key?user_id={parties[0].user_id}"
    assert party.admin.call(route).error == WAITS
    waiting = people["a"].operator.call(route)
    assert waiting.error == WAITS
    assert people["a"].operator.call(route).body["decision_id"] == waiting.body["decision_id"]
    assert people["a"].approver.call(route).status == 400, "two stolen tokens must not suffice"
    people["a"].approve(waiting.body["decision_id"])
    assert people["a"].approver.call(route).status == 400, "only the operator who proposed it gets the API key"
    assert people["a"].operator.ok(route)["api_key"]
    assert people["a"].operator.call(route).error == WAITS, "the approval is valid only once"


def test_user_can_replace_the_api_key_that_an_operator_has_seen(cluster: Cluster) -> None:
    party = new_party(cluster.vertices[0].url, cluster.vertices[0].admin_token)
    fresh = Caller(party.user.url, party.user.ok("POST /api-keys", {})["api_key"])
    [first, _] = fresh.ok("GET /api-keys")["results"]
    assert fresh.ok(f"DELETE /api-keys/{first['api_key']}") == {}
    assert party.user.call("GET /keys").error == (401, "access_denied")
    assert fresh.refused("DELETE /api-keys/0123456789abcdef") == "api_key_not_found"


def test_one_person_can_not_detach_a_policy(people: dict[str, People], parties: list[Party]) -> None:
    party, alone = parties[1], people["b"]
    policy = {
        "key_id": party.key_id,
        "policy_id": party.admin.ok(f"{POLICIES}/create-policy", {"name": "p"})["policy_id"],
    }
    assert party.admin.ok(f"{POLICIES}/attach-policy-to-key", policy) == {}, "one person may add a restriction"
    detach = f"{POLICIES}/detach-policy-from-key"
    assert party.admin.call(detach, {"key_id": party.key_id}).error == WAITS
    waiting = alone.operator.call(detach, {"key_id": party.key_id})
    assert (waiting.status, waiting.headers["Location"]) == (202, f"/decisions/{waiting.body['decision_id']}")
    approve = f"POST /decisions/{waiting.body['decision_id']}"
    statement = alone.approver.ok(f"GET /decisions/{waiting.body['decision_id']}")["statement_hash"]
    assert alone.approver.call(f"{approve}/approve", {"statement_hash": statement}).error == WAITS
    assert party.key["policy_id"] == policy["policy_id"]
    assert alone.approver.ok(f"{approve}/reject", {})["state"] == "rejected", "a token can reject"
    waiting = alone.operator.call(detach, {"key_id": party.key_id})
    alone.approve(waiting.body["decision_id"])
    assert party.key["policy_id"] is None


def test_simultaneous_approvals_are_carried_out_once(people: dict[str, People], parties: list[Party]) -> None:
    party, operators = parties[1], people["b"]
    for name in ("q", "r"):
        made = party.admin.ok(f"{POLICIES}/create-policy", {"name": name, "confirms_deletion": name == "q"})
        attach = {"key_id": party.key_id, "policy_id": made["policy_id"]}
        waiting = operators.operator.call(f"{POLICIES}/attach-policy-to-key", attach).body["decision_id"]
        with ThreadPoolExecutor(2) as pool:
            pages = list(pool.map(operators.approve, [waiting] * 2))
        assert sum("The key has the new policy" in page for page in pages) >= 1
        assert party.key["policy_id"] == made["policy_id"]
        events = party.admin.ok(f"GET /audit/events?action=policy.attached&subject={party.key_id}")["results"]
        assert [event["data"]["policy"] for event in events].count(made["policy_id"]) == 1


def test_api_key_alone_can_neither_delete_nor_export_a_share(parties: list[Party]) -> None:
    party = parties[0]
    assert party.user.call(f"DELETE /ed25519/delete-key-share/{party.key_id}").error == WAITS
    body = {"key_id": party.key_id, "export_to": party.keygen_id, "room_uuid": room(party, 2)}
    assert party.user.call("POST /ed25519/export/full", body).error == WAITS
    assert party.key["state"] == "active"


def test_policy_attached_during_a_reshare_confirms_no_deletion(cluster: Cluster, people: dict[str, People]) -> None:
    """Repeat an attack from a security review (finding 2): with the admin tokens of two vertices, an attacker could
    attach policies that confirmed the deletion of the old quorum's shares.
    """
    old = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in cluster.vertices[:3]]
    keygen(old, 2)
    reshared(old, 2, approve=approval_at(cluster))
    for party, vertex in zip(old, "abc", strict=True):
        policy = party.admin.ok(f"{POLICIES}/create-policy", {"name": party.key_id, "confirms_deletion": True})
        attach = {"key_id": party.key_id, "policy_id": policy["policy_id"]}
        assert party.admin.call(f"{POLICIES}/attach-policy-to-key", attach).error == WAITS
        waiting = people[vertex].operator.call(f"{POLICIES}/attach-policy-to-key", attach).body["decision_id"]
        people[vertex].approve(waiting)
        assert party.key["policy_id"] == policy["policy_id"]
    until(lambda: reshare_of(old[0])["stored"], 3)
    assert old[0].user.refused(f"DELETE /ed25519/delete-key-share/{old[0].key_id}") == "deletion_not_ready"
    assert [reshare_of(party)["confirmed"] for party in old] == [0, 0, 0]
    rid = reshare_of(old[0])["rid"]
    for party in old[:2]:
        party.admin.ok(f"POST /reshares/{rid}/abort", {"reason": "the test is over"})


def test_limit_on_signatures_also_prevents_the_export_of_the_key(cluster: Cluster) -> None:
    """Repeat an attack from a security review (finding 3): the whole private key could be exported although the policy
    allowed no payment.
    """
    parties = [new_party(vertex.url, vertex.admin_token) for vertex in cluster.vertices[:2]]
    keygen(parties, 2)
    for party in parties:
        nothing = {"chain_ids": [1], "max_value": "0", "max_fee": "0", "max_value_per_day": "0"}
        rule = {"name": party.key_id, "kind": "ethereum", "parameters": nothing}
        rules = [party.admin.ok(f"{POLICIES}/add-built-in-rule", rule)["rule_id"]]
        policy = party.admin.ok(f"{POLICIES}/create-policy", {"name": party.key_id, "rules": rules})
        party.admin.ok(f"{POLICIES}/attach-policy-to-key", {"key_id": party.key_id, **policy})
    name = room(parties[0], 2)
    body = {"key_id": parties[0].key_id, "export_to": parties[0].keygen_id, "room_uuid": name}
    refused = parties[0].user.call("POST /ecdsa/export/full", body)
    assert refused.error == WAITS
    assert "doesn't allow export" in refused.body["err_msg"]
    assert "decision_id" not in refused.body, "operators can't approve this export"
    moved = reshare_body(parties[0], parties, 2, name)
    refused = parties[0].user.call("POST /ecdsa/reshare/existing-party", moved)
    assert refused.error == WAITS
    assert "decision_id" in refused.body, "two operators may approve a reshare to parties that they know"


def test_revoked_api_key_gets_no_signature(cluster: Cluster, parties: list[Party]) -> None:
    """Repeat an attack from a security review (finding 8): after an API key was revoked, calls made with it could still
    get a signature for a day.
    """
    thief, accomplice = parties[0], parties[1]
    stolen = Caller(thief.user.url, thief.user.ok("POST /api-keys", {})["api_key"])
    name = room(thief, 2)
    begun = stolen.call("POST /ed25519/sign", sign_body(thief, name), prefer="respond-async")
    assert begun.status == 202
    revoked = thief.user.ok("GET /api-keys")["results"][-1]["api_key"]
    thief.admin.ok("DELETE /admin/revoke-api-key", {"api_key": revoked})
    until(lambda: thief.user.ok(f"GET {begun.headers['Location']}")["state"], "failed")
    assert accomplice.user.call("POST /ed25519/sign", sign_body(accomplice, name), prefer="wait=5").status == 400


def test_one_person_can_stop_a_vertex_but_starting_it_needs_two(
    people: dict[str, People], parties: list[Party]
) -> None:
    party, operators = parties[2], people["c"]
    assert not party.admin.ok("GET /admin/stop")["stopped"]
    name = room(parties[0], 2)
    waits = party.user.call("POST /ed25519/sign", sign_body(party, name), prefer="respond-async").headers["Location"]
    assert operators.approver.ok("POST /admin/stop", {"reason": "a token was stolen"})["stopped"]
    assert party.user.refused("POST /ed25519/sign", sign_body(party, room(party, 2))) == "vertex_stopped"
    assert parties[0].user.call("POST /ed25519/sign", sign_body(parties[0], name), prefer="wait=10").status == 400
    until(lambda: party.user.ok(f"GET {waits}")["error"]["err_type"], "vertex_stopped")
    assert party.admin.call("POST /admin/start", {}).error == WAITS
    assert operators.operator.ok("POST /admin/start", {})["state"] == "proposed"
    assert party.user.refused("POST /ed25519/sign", sign_body(party, room(party, 2))) == "vertex_stopped"
    page = operators.second.decide("/console/audit/decision/about/start/vertex/", reason="it was revoked")
    assert "The vertex is running." in page
    sign(parties[1:])


def test_one_person_can_remove_the_grants_of_a_policy(parties: list[Party]) -> None:
    admin = parties[0].admin
    made = admin.ok(f"{POLICIES}/create-policy", {"name": "g", "confirms_deletion": True, "allows": ["export"]})
    assert admin.ok(f"{POLICIES}/remove-grants-from-policy", made) == {}
    [policy] = [each for each in admin.ok("GET /admin/policies/list-all-policies")["policies"] if each["name"] == "g"]
    assert (policy["confirms_deletion"], policy["allows"]) == (False, [])


def test_single_operator_can_do_what_the_documents_say(people: dict[str, People], parties: list[Party]) -> None:
    """Make the decisions that a single operator may make according to console.md, for example while the other
    operator is on holiday.
    """
    party, alone = parties[1], people["b"].operator
    made = alone.ok("GET /admin/create-user")
    assert alone.ok(f"DELETE /admin/revoke-api-key?api_key={made['api_key']}") == {}
    rule = {"name": "holiday", "kind": "rate", "parameters": {"calls": 1000, "seconds": 60}}
    rule_id = alone.ok(f"{POLICIES}/add-built-in-rule", rule)["rule_id"]
    policy_id = alone.ok(f"{POLICIES}/create-policy", {"name": "holiday", "allows": ["export"]})["policy_id"]
    assert alone.ok(f"{POLICIES}/add-rule-to-policy", {"policy_id": policy_id, "rule_id": rule_id}) == {}
    attach = {"key_id": party.key_id, "policy_id": policy_id}
    waiting = alone.call(f"{POLICIES}/attach-policy-to-key", attach)
    assert waiting.status == 202, "a grant needs the other operator"
    assert alone.ok(f"POST /decisions/{waiting.body['decision_id']}/reject", {})["state"] == "rejected"
    sign(parties[:2])
    assert alone.ok("POST /admin/stop", {"reason": "to be safe"})["stopped"]
    assert alone.ok("POST /admin/start", {})["state"] == "proposed"
    assert alone.ok("GET /admin/stop")["stopped"], "the start needs the other operator"
    people["b"].second.decide("/console/audit/decision/about/start/vertex/", reason="back again")
    sign(parties[:2])


def test_vertex_with_an_older_database_stops_itself(cluster: Cluster, people: dict[str, People]) -> None:
    vertex = cluster.vertex("d")
    party = new_party(vertex.url, vertex.admin_token)
    stolen = party.user.ok("POST /api-keys", {})["api_key"]
    backup = cluster.databases.copy("d", "before")
    party.admin.ok("DELETE /admin/revoke-api-key", {"api_key": stolen})
    vertex.stop()  # the worker marks the revocation before it ends
    cluster.databases.put_back("d", backup)
    vertex.start()
    until(lambda: vertex.ready, True)
    assert Caller(vertex.url, stolen).call("GET /keys").status == 200, (
        "the restored database does not know the revocation"
    )
    until(lambda: party.admin.ok("GET /admin/stop")["stopped_by"], "system")
    people["d"].operator.ok("POST /admin/start", {})
    people["d"].second.decide("/console/audit/decision/about/start/vertex/", reason="it is revoked again")
    assert not party.admin.ok("GET /admin/stop")["stopped"]


# --- a hot wallet that calls each vertex ------------------------------------------------------------------------------


NONCES = itertools.count()


def transfer(ether: float) -> bytes:
    value = int(ether * 1000) * ETHER // 1000
    return transfers.transfer(value, nonce=next(NONCES), to=b"\x11" * 20).encode()


def protect(vertex: Vertex, key_id: str) -> None:
    rules = {
        "ethereum": {"chain_ids": [1], "max_fee": str(ETHER), "max_value_per_day": str(ETHER * 2 // 3)},
        "operator_approval": {"actions": ["sign"], "above": str(ETHER // 2)},
    }
    made = [vertex.add_built_in_rule(name=f"{kind} {key_id}", kind=kind, parameters=rules[kind]) for kind in rules]
    policy = vertex.create_policy(f"wallet {key_id}", [rule.rule_id for rule in made])
    vertex.attach_policy_to_key(policy.policy_id, key_id)


def test_hot_wallet_keeps_its_limits_after_a_quorum_change(cluster: Cluster, people: dict[str, People]) -> None:
    """Each vertex allows two thirds of an ETH a day, and needs an operator's approval above 0.5 ETH."""
    users = {vertex.name: new_party(vertex.url, vertex.admin_token) for vertex in cluster.vertices}
    tokens = {name: people[name].operator._client.headers["Authorization"] for name in users}
    keys = {name: party.user._client.headers["Authorization"] for name, party in users.items()}
    vertices = {vertex.name: Vertex(vertex.url, keys[vertex.name], tokens[vertex.name]) for vertex in cluster.vertices}
    with Quorum(vertices) as quorum:
        key = quorum.keygen("ecdsa", 2, ["a", "b", "c"])
        for share in key.shares:
            protect(vertices[share.vertex], share.key_id)

        def pay(ether: float, by: str) -> bool:
            try:
                return bool(quorum.sign(key, transfer(ether), by=list(by), hash_algo="keccak256"))
            except QuorumError:
                return False

        large = transfer(0.55)
        with pytest.raises(QuorumError):
            quorum.sign(key, large, by=["a", "b"], hash_algo="keccak256")
        for name in "ab":
            until(lambda name=name: bool(waiting(people[name])), True)
            people[name].approve(waiting(people[name])[0])
        assert quorum.sign(key, large, by=["a", "b"], hash_algo="keccak256")
        assert pay(0.1, "ac")
        assert pay(0.1, "bc")
        for by in ("ab", "ac", "bc"):
            assert not pay(0.1, by), "after 0.75 ETH were spent, a and b allow only 0.016 ETH more"
        assert pay(0.016, "ac"), "refused payments must not count"

        with pytest.raises(QuorumError) as refused:
            quorum.reshare(key, ["a", "b", "d"], 2)
        assert list(refused.value.decisions) == ["a", "b", "c"]
        for name, decision_id in refused.value.decisions.items():
            people[name].operator.ok(f"POST /decisions/{decision_id}/approve", {})
            people[name].approve(decision_id)
        moved = quorum.reshare(key, ["a", "b", "d"], 2)
        for name in "ab":
            page = people[name].first.deletion_page(vertices[name].reshare(moved.rid).reshare_id)
            until(lambda name=name, page=page: people[name].first.can_confirm(page), True)
            people[name].first.decide(page, reason="c is replaced")
            people[name].second.decide(page, reason="c is replaced")
        until(lambda: set(quorum.reload(moved.new).states.values()), {"active"})
        key = moved.new
        assert not pay(0.01, "bd"), "d does not apply the policy yet"
        people["d"].operator.ok(f"{POLICIES}/attach-received-policy", {"key_id": key.at("d").key_id})
        assert pay(0.01, "bd")
        for by in ("ab", "ad", "bd"):
            assert not pay(0.1, by), "a and b must still count the earlier payments"


def waiting(here: People) -> list[str]:
    found = here.operator.ok("GET /decisions?limit=1000")["results"]
    return [each["decision_id"] for each in found if (each["kind"], each["state"]) == ("call", "proposed")]
