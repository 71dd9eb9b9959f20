"""Tests of the enrolment of custodians, of requests for kits and their decision, and of who can download a kit."""

import pytest

from audit.models import Decision, Event
from keys.models import Operation, Policy
from peers.kits.custodians import custodian_remove
from peers.kits.requests import kit_request
from peers.models import Custodian, Plan
from peers.plans.content import KitCustodian, parse
from tests.api import error_of
from tests.peers.kits.made import Run, approved, content, enrol, enrolment, public, real_key, start
from vertex.kits.custodians import fingerprint, public_text
from vertex.kits.files import KIT, blocks_in


def test_enrolment_needs_the_fingerprint_and_the_decrypted_code(scene, admin, alice):
    other, body = enrolment(2), enrolment()
    assert admin.call("POST /custodians", other | {"owner": None}).json()["owner"] is None
    for error, change in {
        "code: it is incorrect": {"code": other["code"]},
        "fingerprint: it doesn't match": {"fingerprint": other["fingerprint"]},
        "eight groups": {"fingerprint": body["fingerprint"][:-5]},
        "no pending challenge": {"public_key": public_text(public(3)), "fingerprint": fingerprint(public(3))},
        "incomplete or mistyped": {"public_key": body["public_key"][:-1]},
        "enrolled as safe2": other | {"name": "again"},
        "name: another custodian": {"name": "SAFE2"},
        "name: use 1 to 64": {"name": "a/b"},
        'there is no peer "z"': {"owner": "z"},
    }.items():
        assert error in admin.call("POST /custodians", body | change).json()["err_msg"]
    assert "owner" in admin.call("POST /custodians", {k: v for k, v in body.items() if k != "owner"}).json()["err_msg"]
    assert error_of(alice.call("POST /custodians", body)) == (400, "you_have_to_be_admin")
    made = admin.call("POST /custodians", body | {"code": body["code"].upper().replace("-", " ")}).json()
    assert admin.call("DELETE /custodians/safe2").json() == {}
    assert alice.call("GET /custodians").json() == {"results": [made]}
    assert "no pending challenge" in admin.call("POST /custodians", other).json()["err_msg"]


def test_request_that_cannot_work_is_refused_at_once(scene, alice):
    enrol(scene, "abcb--d")
    named = {"key_ids": [scene.key(user=alice.user).stated.public_key]}
    for error, change in [
        ("b has several custodians", {}),
        ("no custodian of e is enrolled", {"key_ids": [scene.key("ace", user=alice.user).stated.public_key]}),
        ("belongs to no peer", {"key_ids": [scene.key("ac?", user=alice.user).stated.public_key]}),
        ("no such key", {"key_ids": [scene.key().stated.public_key]}),
        ("set `all_keys`", {"all_keys": True}),
        ('"x" is not enrolled here', {"custodians": ["safe1", "x"]}),
        ("listed twice", {"custodians": ["safe1", "SAFE1"]}),
        ("2 of 1 custodians", {"custodians": ["safe1"]}),
        ("belongs to d, which holds no share", {"custodians": ["safe1", "safe7"]}),
        ("accept_kit_risk", {"custodians": ["safe1", "safe2", "safe4"]}),
        ("accept_kit_risk", {"custodians": ["safe5", "safe6"]}),
        ("accept_kit_risk", {"custodians": ["safe1", "safe2"], "threshold": 1}),
        ("threshold", {"custodians": ["safe1", "safe2", "safe3"], "treshold": 3}),
    ]:
        assert error in alice.call("POST /kits", named | change).json()["err_msg"]
    assert not Plan.objects.exists()


def test_each_quorum_gets_its_threshold_and_its_companies_custodians(scene):
    enrol(scene, "abcd-")
    keys = [scene.key(), scene.key("abd", 3), scene.key(), scene.key("abe")]
    plans, left_out = kit_request(scene.caller("kit"), shares=[each.share for each in keys], every=True)
    found = [(len(x.keys), x.kit_threshold, [c.owner for c in x.custodians]) for x in (parse(p.text) for p in plans)]
    assert found == [(2, 2, [*map(scene.ids.get, "abc")]), (1, 3, [*map(scene.ids.get, "abd")])]
    assert list(left_out) == [keys[3].stated.public_key]


def test_peers_plan_is_refused_before_operators_are_asked(scene):
    first, second, third = enrol(scene)
    made = scene.key()
    for code, change in [
        ("custodian", {"custodians": [first, KitCustodian(public(4).hex(), second.owner)]}),
        ("custodian_owner", {"custodians": [first, KitCustodian(second.key, None)]}),
        ("invalid", {"custodians": [first, KitCustodian(second.key, scene.ids["d"])]}),
        ("invalid", {"custodians": [first, second, third, third], "kit_threshold": 4}),
        ("invalid", {"kit_threshold": 1}),
        ("invalid", {"kit_threshold": 0, "few_owners": True}),
        ("invalid", {"kit_threshold": 4}),
        ("invalid", {"new": scene.vertices("ab")}),
    ]:
        [(_, position)] = scene.deliver("b", scene.question(content(scene, made, **change)))
        assert (position.stage, position.cause.code) == ("refused", code), change
    assert not Decision.objects.exists()


def test_peer_that_cannot_read_the_plan_is_named(scene):
    enrol(scene)
    [plan], _ = kit_request(scene.caller("kit"), shares=[scene.key().share])
    scene.report(plan, "b", "refused", cause=scene.cause("b", "invalid"))
    assert "b can't verify" in Operation.objects.get().result["err_msg"]


@pytest.mark.check
def test_no_grant_replaces_two_operators(scene, operators, settings):
    settings.VERTEX_TWO_PERSON = True
    policy = Policy.objects.create(name="all", allows=Policy.GRANTED, confirms_deletion=True, confirms_refresh=True)
    plan = scene.asked(content(scene, scene.key(policy=policy)))
    for actor in ("operator:operator", "operator:approver"):
        assert start(scene, plan) in scene.declined
        scene.approve(plan, actor)
    assert start(scene, plan) in scene.joined


@pytest.mark.check
def test_kit_of_few_owners_needs_the_approvers_acceptance(scene, admin):
    plan = scene.asked(content(scene, scene.key(), kit_threshold=1, few_owners=True))
    route = f"POST /decisions/{scene.decision(plan).id}/approve"
    assert "accept_kit_risk" in admin.call(route, {}).json()["err_msg"]
    assert admin.call(route, {"accept_kit_risk": True}).json()["state"] == "taken"


@pytest.mark.check
def test_removal_ends_only_the_plans_with_that_custodian_even_if_it_returns(scene):
    plan, other = approved(scene), scene.asked(content(scene, scene.key(), custodians=enrol(scene)[:2]))
    custodian_remove(name="safe3", actor="admin")
    assert Custodian.objects.count() == 2
    enrol(scene)
    assert fingerprint(public(3)) in scene.step(plan).stop.text
    assert scene.step(other).stop is None


@pytest.mark.check
def test_only_the_owner_and_operators_download_a_finished_kit(scene, alice, bob, admin, new_operator):
    scene.approve(plan := scene.asked(content(scene, real_key(scene, user=alice.user))))
    run = Run(scene, plan).release()
    queries = [f"plan_id={plan.id}", f"key_id={run.header.public_key.hex()}", f"kit_id={run.header.id.hex()}"]
    assert error_of(alice.call(f"GET /kit-files/download?{queries[0]}")) == (404, "not_found")
    data, viewer = run.finish(), new_operator("v", "viewer", "auditor")[1]
    for route in (f"GET /kit-files/download?{each}" for each in queries):
        for allowed in (alice, admin):
            assert list(blocks_in(allowed.call(route).getvalue().decode(), KIT, "it")) == [data]
        assert error_of(bob.call(route))[1] in ("not_found", "key_id_not_exists")
        assert error_of(viewer.call(route))[1] == "you_have_to_be_admin"
    for query in ("", "key_id=", "kit_id=%00" + "0" * 63, f"plan={plan.id}"):
        assert error_of(admin.call(f"GET /kit-files/download?{query}")) == (400, "bad_request_params")
    assert [len(each.call("GET /kit-files").json()["results"]) for each in (alice, bob)] == [1, 0]
    actors = Event.objects.filter(action="kit.downloaded").values_list("actor", flat=True)
    assert sorted(actors) == ["admin"] * 3 + [f"user:{alice.user.id}"] * 3
