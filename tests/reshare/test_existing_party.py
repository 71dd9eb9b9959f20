"""The main flow through its real entry points: the REST API, the Celery task and the Django admin."""

from audit.models import Decision, Deletion, Event
from audit.services import OperatorAnswer
from console.pages.decisions import decision_url
from keys.models import KeyShare
from keys.sessions.services import room_messages
from reshare.models import Reshare
from reshare.services.approve_reshare import approve_reshare
from tests.api import error_of
from tests.audit.console import client_of
from tests.reshare.console import submit_decision
from vertex.celery import app


def run_tasks(vertex, room):
    """Run the queued Celery tasks, and report the room's new messages as `listen` does."""
    messages = vertex.relay.rooms[room].slots
    while vertex.tasks:
        name, args = vertex.tasks.pop(0)
        before = len(messages)
        app.tasks[name].run(*args)
        if len(messages) > before:
            room_messages(rooms=[room])


def test_new_shares_become_active_after_two_of_three_deletions(vertex, new_user, operators, monkeypatch):
    monkeypatch.setattr("keys.sessions.turns.reconciled", lambda: True)
    users = [new_user(name) for name in "abc"]
    parties, room = vertex.keygen("abc", 2), vertex.room(3)
    quorum = {"room_uuid": room, "new_threshold": 3, "keygen_ids": [party.keygen_id for party in parties]}
    vertex.tasks.clear()

    for user, party in zip(users, parties, strict=True):
        body = quorum | {"key_id": str(party.key_id)}
        refused = user.call("POST /ecdsa/reshare/existing-party", body | {"room_uuid": vertex.room(3)})
        assert error_of(refused) == (400, "policy_validation_failed")
        decision = Decision.objects.get(id=refused.json()["decision_id"])
        submit_decision(client_of("operator"), decision_url(decision.kind, decision.subject))
        assert user.call("POST /ecdsa/reshare/existing-party", body, prefer="respond-async").status_code == 202
    assert [name for name, _ in vertex.tasks] == ["protocol.reshare"] * 3
    run_tasks(vertex, room)

    def states():
        deletions = [Deletion.objects.get(key_id=party.key_id).state for party in parties]
        return deletions, {share.state for share in KeyShare.objects.filter(threshold=3)}

    def confirm_in_admin(party):
        deletion = Deletion.objects.get(key_id=party.key_id)
        submit_decision(client_of("operator"), f"/console/audit/deletion/{deletion.pk}/change/")
        run_tasks(vertex, room)

    def audit_events():
        events = Event.objects.filter(action__in=["deletion.confirmed", "reshare.deleted"]).order_by("seq")
        return list(events.values_list("action", "actor", "subject"))

    deletions = [Deletion.objects.get(key_id=party.key_id) for party in parties]
    reshares = [Reshare.objects.get(old_share_id=party.key_id) for party in parties]
    confirmed = [("deletion.confirmed", "operator:operator", str(deletion.id)) for deletion in deletions[:2]]
    deleted = [("reshare.deleted", "system", str(reshare.id)) for reshare in reshares]

    assert states() == (["pending", "pending", "pending"], {"quarantined"})
    assert audit_events() == []
    confirm_in_admin(parties[0])
    assert states() == (["confirmed", "pending", "pending"], {"quarantined"})
    assert audit_events() == confirmed[:1]
    confirm_in_admin(parties[1])
    assert states() == (["erased", "erased", "erased"], {"active"})
    assert audit_events()[:2] == confirmed
    assert sorted(audit_events()[2:]) == sorted(deleted)  # the parties erase their old shares in any order


def test_caller_can_follow_its_reshare_by_link_and_filters(vertex, new_user, monkeypatch):
    monkeypatch.setattr("keys.sessions.turns.reconciled", lambda: True)
    a, b = (new_user(name) for name in "ab")
    keys, links = [vertex.keygen("ab", 2, "ed25519") for _ in range(2)], []
    for parties in keys:
        room = vertex.room(2)
        quorum = {"room_uuid": room, "new_threshold": 2, "keygen_ids": [party.keygen_id for party in parties]}
        bodies = [quorum | {"key_id": str(party.key_id)} for party in parties]
        for party in parties:
            approve_reshare(party.key_id, quorum["keygen_ids"], 2, OperatorAnswer("admin"))
        route = "POST /ed25519/reshare/existing-party"
        links.append(a.call(route, bodies[0], prefer="respond-async", idempotency_key=room).headers["Link"])
        b.call(route, bodies[1], prefer="respond-async")
        run_tasks(vertex, room)
        replayed = a.call(route, bodies[0], idempotency_key=room)
        assert (list(replayed.json()), replayed.headers["Link"]) == (["key_id"], links[-1])
    first, second = (a.call(f"GET {link[1:].partition('>')[0]}").json() for link in links)
    assert (second["old_key_id"], second["key_id"]) == (str(keys[1][0].key_id), replayed.json()["key_id"])

    def listed(query, user=a):
        return [line["reshare_id"] for line in user.call(f"GET /reshares?{query}").json()["results"]]

    for query in (*(f"key_id={first[name]}" for name in ("key_id", "old_key_id", "public_key")), f"rid={first['rid']}"):
        assert listed(query) == [first["reshare_id"]]
    assert (len(listed("state=voting")), listed("state=clean")) == (2, [])
    assert listed(f"key_id={first['key_id']}", b) == []
    assert "state=voting" in a.call("GET /reshares?state=voting&limit=1").json()["next"]
    for query in ("state=done", "key_id=first", "rid=xyz"):
        assert a.call(f"GET /reshares?{query}").status_code == 400
