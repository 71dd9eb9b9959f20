"""Operators approve a new quorum before their vertex deals, and no approval lets one vertex sign alone."""

from datetime import timedelta

import pytest
from django.db.models import F

from audit.models import Decision, Event
from audit.services import OperatorAnswer
from keys.models import ApiUser, KeyShare, Policy, ProtocolSession
from keys.sessions import replay
from reshare.models import Reshare
from reshare.services.approve_reshare import approve_reshare
from tests.api import error_of
from tests.audit.console import client_of
from tests.keys.policed import bind, rule
from tests.life import Killed
from tests.reshare.console import submit_decision
from tests.reshare.requests import (
    departing_request,
    existing_request,
    joining_request,
    new_parties,
    new_quorum,
    refresh,
    request_fields,
    run_all,
)
from vertex.errors import ApiError

ADMIN = OperatorAnswer("admin")


@pytest.fixture
def users(vertex, new_user):
    return {name: new_user(name) for name in "ab"}


@pytest.fixture
def parties(vertex, users):
    return vertex.keygen("ab", 2, "ed25519")


@pytest.fixture
def quorum(vertex, parties):
    return [*parties, vertex.party("d", "ed25519")]


def ask(vertex, party, quorum, threshold=2, room=None, **more):
    request = existing_request if party in quorum else departing_request
    return request(**request_fields(vertex, party, room), **new_quorum(quorum, threshold), approved=False, **more)


def refusal(*request, **more):
    with pytest.raises(ApiError) as refused:
        ask(*request, **more)
    return refused.value


def approve(party, quorum, threshold=2):
    return approve_reshare(party.key_id, [each.keygen_id for each in quorum], threshold, ADMIN)


def start_all(vertex, quorum):
    room = vertex.room(3)
    rows = [ask(vertex, party, quorum, room=room) for party in quorum[:2]]
    return [*rows, joining_request(**request_fields(vertex, quorum[2], room), **new_quorum(quorum))]


def states():
    return list(Decision.objects.filter(kind="reshare").order_by("created_at").values_list("state", flat=True))


def policy(**grants):
    return Policy.objects.create(name=f"policy {Policy.objects.count()}", **grants)


def evaluate(users, party, request):
    body = {"key_id": str(party.key_id), "action": "reshare", "request": request}
    return users[party.name].call("POST /policies/evaluate", body).json()


ALLOWS, CONFIRMS = {"allows": ["reshare"]}, {"confirms_deletion": True}
# The grants of the key's policy and of its user's default policy, and whether operators must approve.
POLICIES = {
    "no policy": (None, None, True),
    "a policy without rules": ({}, None, True),
    "confirms_deletion": (CONFIRMS, None, True),
    "other actions are allowed": ({"allows": ["export", "backup"]}, None, True),
    "only the key's policy allows": (ALLOWS, {}, True),
    "only the default policy allows": ({}, ALLOWS, True),
    "the key's only policy allows": (ALLOWS, None, False),
    "the only policy is the default, and allows": (None, ALLOWS, False),
    "both allow": (ALLOWS, ALLOWS, False),
}


@pytest.mark.parametrize(("own", "default", "needs_approval"), POLICIES.values(), ids=POLICIES)
def test_operators_approve_unless_every_policy_allows_reshares(vertex, users, quorum, own, default, needs_approval):
    a = quorum[0]
    KeyShare.objects.filter(id=a.key_id).update(policy=None if own is None else policy(**own))
    ApiUser.objects.filter(id=a.user.id).update(default_policy=None if default is None else policy(**default))
    evaluated = evaluate(users, a, {})
    assert (evaluated["passes"], "awaited_approval" in evaluated) == (not needs_approval, needs_approval)
    if not needs_approval:
        assert (ask(vertex, a, quorum).state, states()) == ("waiting", [])
        return
    error = refusal(vertex, a, quorum)
    assert (error.err_type, error.decision_id) == ("policy_validation_failed", Decision.objects.get().id)
    assert "new room" in error.message
    assert not Reshare.objects.exists()


def test_dry_run_passes_for_the_quorum_that_operators_have_approved(users, quorum):
    a = quorum[0]
    bind(a.share, rule("operator_approval", actions=["reshare"]))
    assert (evaluate(users, a, new_quorum(quorum))["passes"], states()) == (False, [])
    approve(a, quorum)
    requests = {
        "approved": (new_quorum(quorum[::-1]), True),
        "without its own id": (new_quorum(quorum[1:]), True),
        "departing": (new_quorum(quorum[1:]) | {"role": "departing"}, False),
        "another threshold": (new_quorum(quorum, 3), False),
        "no keygen ids": ({"keygen_ids": [5], "new_threshold": 2}, False),
    }
    for case, (request, passes) in requests.items():
        assert evaluate(users, a, request)["passes"] == passes, case


def test_leaver_needs_the_approval_too(vertex, parties):
    strangers = [vertex.party(name, "ed25519") for name in "xy"]
    waiting = Decision.objects.get(id=refusal(vertex, parties[0], strangers, room=vertex.room(4)).decision_id)
    assert waiting.statement["request"]["keygen_ids"] == sorted(party.keygen_id for party in strangers)
    assert approve(parties[0], strangers).id == waiting.id
    assert ask(vertex, parties[0], strangers, room=vertex.room(4)).role == "departing"


def test_approval_covers_only_its_share_quorum_and_threshold(vertex, parties, quorum):
    a, b = parties
    approve(a, quorum[::-1])
    other = [a, b, vertex.party("e", "ed25519")]
    for request in ((b, quorum, 2), (a, other, 2), (a, quorum, 3)):
        assert refusal(vertex, *request).err_type == "policy_validation_failed"
    assert ask(vertex, a, quorum, deletions_required=1).state == "waiting"


def test_approval_ends_with_its_generation(vertex, parties, quorum):
    approve(parties[0], quorum)
    refreshed = new_parties(parties, refresh(vertex, parties))
    assert (refreshed[0].state, states()) == ("active", ["taken"]), "a refresh needs no operator"
    assert refusal(vertex, refreshed[0], [*refreshed, quorum[2]]).err_type == "policy_validation_failed"


@pytest.mark.parametrize(("age", "is_valid"), [(timedelta(days=6, hours=23), True), (timedelta(days=7), False)])
def test_approval_lasts_seven_days(vertex, quorum, age, is_valid):
    approve(quorum[0], quorum)
    Decision.objects.update(decided_at=F("decided_at") - age, created_at=F("created_at") - age)
    if is_valid:
        assert ask(vertex, quorum[0], quorum).state == "waiting"
    else:
        assert (refusal(vertex, quorum[0], quorum).err_type, states()[-1]) == ("policy_validation_failed", "proposed")


def test_refused_room_names_the_awaited_party_and_uses_up_nothing(vertex, users, quorum):
    a, b, d = quorum
    approve(a, quorum)
    room = vertex.room(3)
    body = {"room_uuid": room, "key_id": str(b.key_id), **new_quorum(quorum)}
    assert error_of(users["b"].call("POST /ed25519/reshare/existing-party", body)) == (400, "policy_validation_failed")
    for request, party in ((existing_request, a), (joining_request, d)):
        with pytest.raises(ApiError, match="waiting for its operators"):
            request(**request_fields(vertex, party, room), **new_quorum(quorum))
    assert (states(), d.state) == (["taken", "proposed"], "created")

    approve(b, quorum)
    rows = start_all(vertex, quorum)
    assert states() == ["taken", "taken"]
    assert [row.state for row in run_all(vertex, rows)] == ["voting"] * 3, "the deletion is a second decision"
    assert states() == ["used", "used"]


def test_replay_after_the_dealing_needs_no_second_approval(vertex, quorum, monkeypatch):
    for party in quorum[:2]:
        approve(party, quorum)
    rows, run = start_all(vertex, quorum), replay.ReplayedRunner.run

    def die_after_dealing(runner):
        try:
            return run(runner)
        finally:
            if states() == ["used", "used"]:
                monkeypatch.setattr(replay.ReplayedRunner, "run", run)
                raise Killed

    monkeypatch.setattr(replay.ReplayedRunner, "run", die_after_dealing)
    with pytest.raises(Killed):
        vertex.run()
    ProtocolSession.objects.update(lease_until=None)
    assert [row.state for row in run_all(vertex, rows)] == ["voting"] * 3
    assert Event.objects.filter(action="decision.used").count() == 2


def test_revoked_approval_stops_a_reshare_that_has_not_dealt(vertex, admin, quorum):
    approvals = [approve(party, quorum) for party in quorum[:2]]
    rows = start_all(vertex, quorum)
    assert admin.call(f"POST /decisions/{approvals[0].id}/reject", {}).json()["state"] == "rejected"
    run_all(vertex, rows)
    assert "an operator rejected" in str(ProtocolSession.objects.get(id=rows[0].session_id).error)
    assert (states(), quorum[2].share.gid) == (["rejected", "taken"], None)
    assert not [slot for slot in vertex.relay.rooms[rows[0].session.room].slots if slot[1] == 2]


def test_used_approval_cannot_be_revoked(vertex, admin, quorum):
    approvals = [approve(party, quorum) for party in quorum[:2]]
    run_all(vertex, start_all(vertex, quorum))
    assert error_of(admin.call(f"POST /decisions/{approvals[0].id}/reject", {})) == (400, "already_voted")


def test_waiting_reshare_fails_when_its_policy_stops_allowing_it(vertex, admin, quorum):
    allowing = policy(**ALLOWS)
    KeyShare.objects.filter(id=quorum[0].key_id).update(policy=allowing)
    approve(quorum[1], quorum)
    rows = start_all(vertex, quorum)
    Policy.objects.update(allows=[])
    run_all(vertex, rows)
    assert "two operators must now approve" in str(ProtocolSession.objects.get(id=rows[0].session_id).error)
    assert (states(), quorum[2].share.gid) == (["taken"], None)


def test_api_approves_in_advance_once(admin, users, quorum):
    route, body = f"POST /keys/{quorum[0].key_id}/approve-reshare", new_quorum(quorum)
    assert error_of(users["a"].call(route, body)) == (400, "you_have_to_be_admin")
    first, second = (admin.call(route, body).json() for _ in range(2))
    assert (first["state"], second["decision_id"]) == ("taken", first["decision_id"])
    assert error_of(admin.call(route, body | {"new_threshold": 4})) == (400, "bad_n_and_t_params")
    assert error_of(admin.call(route, body | {"keygen_ids": ["a", "b"]})) == (400, "bad_request_params")


def test_two_operators_approve_in_advance_in_the_console(vertex, operators, settings, quorum):
    settings.VERTEX_TWO_PERSON = True
    form = f"/console/keys/keyshare/{quorum[0].key_id}/approve-reshare/"
    assert client_of("viewer").get(form).status_code == 403
    pasted = {"keygen_ids": str([party.keygen_id for party in quorum]), "new_threshold": "2"}
    mistyped = client_of("operator").post(form, pasted | {"keygen_ids": pasted["keygen_ids"][:-3]})
    assert (mistyped.status_code, states()) == (200, [])
    page = client_of("operator").post(form, pasted).url
    assert "not known as a peer" not in client_of("operator").get(page).content.decode(), "all parties are here"
    submit_decision(client_of("operator"), page)
    assert refusal(vertex, quorum[0], quorum).decision_id == Decision.objects.get().id
    submit_decision(client_of("approver"), page)
    assert ask(vertex, quorum[0], quorum).state == "waiting"

    key_page = form.replace("approve-reshare", "change")
    for url in (page, key_page):
        assert "has not been used yet" in client_of("operator").get(url).content.decode()
    submit_decision(client_of("operator"), page, decision="reject")
    assert states() == ["rejected"]
    assert "has not been used yet" not in client_of("operator").get(key_page).content.decode()
