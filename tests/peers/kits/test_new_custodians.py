"""Tests of requests for kits that bring their custodians."""

from importlib import import_module

import pytest
from django.db import connection
from msgspec.structs import replace

from audit.models import Decision, Event
from peers.kits.custodians import custodian_remove
from peers.letters.plan_kinds import Cause, Position
from peers.models import Custodian, Plan, RemovedCustodian
from peers.plans import driving, progress
from peers.plans.content import parse
from peers.plans.state import read
from tests.peers.kits.made import Run, brought, enrol, enrolment, public, with_new_custodians
from vertex.kits.custodians import fingerprint, public_text

pytestmark = pytest.mark.long

NAMES = ("ann", "bob", "eve")
ANN, BOB, EVE = (
    {"name": name, "owner": owner, "fingerprint": fingerprint(public(number))}
    for number, name, owner in zip((1, 2, 3), NAMES, "abc", strict=True)
)


def approve(admin, scene, plan, *custodians, **fields):
    return admin.call(f"POST /decisions/{scene.decision(plan).id}/approve", {"custodians": custodians, **fields}).json()


def new(number, name, owner):
    return {"name": name, "owner": owner, "public_key": public_text(public(number))}


def test_one_decision_enrols_the_custodians_whose_fingerprints_and_owners_were_typed(scene, admin):
    plan = scene.asked(with_new_custodians(scene))
    assert ANN["fingerprint"] not in str(scene.decision(plan).statement)
    for error, typed in [
        ("this kit enrols ann, bob, eve.", []),
        ("this kit enrols eve.", [ANN, BOB, BOB]),
        ("this kit enrols eve.", [ANN, BOB, EVE | {"name": "other"}]),
        ("eight groups", [ANN, BOB, EVE | {"fingerprint": EVE["fingerprint"][:-1]}]),
        ("eight groups", [ANN, BOB, EVE | {"fingerprint": "-"}]),
        ("no custodian eve", [ANN, BOB, BOB | {"name": "eve"}]),
        ("no custodian dan", [ANN, BOB, EVE, ANN | {"name": "dan", "fingerprint": fingerprint(public(4))}]),
        ("eve belongs to c.", [ANN, BOB, EVE | {"owner": "b"}]),
        ("eve belongs to c.", [ANN, BOB, EVE | {"owner": None}]),
        ("owner", [ANN, BOB, {"name": "eve", "fingerprint": EVE["fingerprint"]}]),
    ]:
        message = approve(admin, scene, plan, *typed, accept_kit_risk=True)["err_msg"]
        assert error in message
        assert EVE["fingerprint"] not in message
    assert not Custodian.objects.exists()
    spoken = {name: value.upper().replace("-", " ") for name, value in EVE.items()}
    assert approve(admin, scene, plan, spoken, ANN, BOB)["state"] == "taken"
    listed = admin.call("GET /custodians").json()["results"]
    assert [{name: row[name] for name in ANN} for row in listed] == [ANN, BOB, EVE]
    assert (Decision.objects.count(), Event.objects.filter(action="custodian.enrolled").count()) == (1, 3)
    Run(scene, plan).release()
    assert Event.objects.filter(action="kit.released").exists()


def test_fingerprints_accept_no_risk_and_a_rejection_enrols_nobody(scene, admin):
    plan = scene.asked(with_new_custodians(scene, kit_threshold=1, few_owners=True))
    assert "accept_kit_risk" in approve(admin, scene, plan, ANN, BOB, EVE)["err_msg"]
    scene.reject(plan)
    assert not Custodian.objects.exists()


def test_enrolled_custodians_keep_their_names_and_need_no_typing(scene, admin):
    enrol(scene, "a")
    first, second, third = (scene.asked(with_new_custodians(scene, scene.key())) for _ in range(3))
    for plan, typed in ((first, [BOB, EVE]), (second, [ANN, BOB, EVE]), (third, [])):
        assert approve(admin, scene, plan, *typed)["state"] == "taken"
    assert sorted(Custodian.objects.values_list("name", flat=True)) == ["bob", "eve", "safe1"]


def test_name_that_is_taken_meanwhile_ends_the_request(scene, admin):
    plan = scene.asked(with_new_custodians(scene))
    admin.call("POST /custodians", enrolment(4) | {"name": "Bob"})
    assert "another custodian named bob:" in approve(admin, scene, plan, ANN, BOB, EVE)["err_msg"]
    assert scene.step(plan).stop.cause.code == "custodian_name"


def test_peers_custodians_are_refused_before_operators_are_asked(scene):
    enrol(scene, "ab")
    custodian_remove(name="safe2", actor="admin")
    (ann, removed, eve), made = brought(scene), scene.key()
    for code, other in [
        ("custodian", removed),
        ("custodian_owner", replace(ann, owner=None)),
        ("custodian_name", replace(ann, key=public(4).hex(), name="SAFE1")),
        ("invalid", replace(ann, name="EVE")),
        ("invalid", replace(ann, name="<b>")),
        ("invalid", replace(ann, name=ANN["fingerprint"].replace("-", ""))),
        ("invalid", replace(ann, key="00" * 32)),
    ]:
        [(_, position)] = scene.deliver("b", scene.question(with_new_custodians(scene, made, custodians=[eve, other])))
        assert (position.stage, position.cause.code) == ("refused", code), other
    assert not Decision.objects.exists()


def test_request_brings_only_custodians_that_this_vertex_could_enrol(scene, alice):
    enrol(scene, "ab")
    custodian_remove(name="safe2", actor="admin")
    body = {"key_ids": [scene.key(user=alice.user).stated.public_key], "custodians": ["safe1", "eve"]}
    eve = new(3, "eve", "c")
    for error, other in [
        ("bob: operators removed", new(2, "bob", "b")),
        ("safe1 with the owner a.", new(1, "ann", "b")),
        ("already has this name", new(4, "Safe1", "b")),
        ("eve is listed twice", new(4, "EVE", "b")),
        ("eve and dan have the same key", new(3, "dan", "b")),
        ("ann and safe1 have the same key", new(1, "ann", "a")),
        ("at most 31 characters", new(4, "n" * 32, "b")),
        ("name: use 1 to 64", new(4, "a b", "b")),
        ('there is no peer "z"', new(4, "dan", "z")),
        ("belongs to d, which holds no share", new(4, "dan", "d")),
        ("accept_kit_risk", new(4, "dan", "c")),
        ("incomplete or mistyped", new(4, "dan", "b") | {"public_key": eve["public_key"][:-1]}),
    ]:
        assert error in alice.call("POST /kits", body | {"new_custodians": [eve, other]}).json()["err_msg"]
    assert alice.call("POST /kits", body | {"new_custodians": [eve, new(4, "notary", None)]}).status_code == 202
    stated = [(custodian.name, custodian.owner) for custodian in parse(Plan.objects.get().text).custodians]
    assert stated == [("eve", scene.ids["c"]), ("notary", None), ("", scene.ids["a"])]
    assert Custodian.objects.count() == 1


def test_refusal_names_the_brought_custodian_and_blames_no_slower_peer(scene, alice):
    body = {"key_ids": [scene.key(user=alice.user).stated.public_key]}
    alice.call("POST /kits", body | {"new_custodians": [new(1, "ann", "a"), new(2, "bob", "b")]})
    for code in ("custodian", "custodian_name", "custodian_owner"):
        state, cause = read(Plan.objects.get()), Cause(scene.ids["c"], code, public(2).hex())
        driving.record(state, scene.ids["c"], Position(state.plan.id, stage="refused", cause=cause))
        assert (" bob" in state.stop.text, BOB["fingerprint"] in state.stop.text) == (True, False)
        assert [vertex["outcome"] for vertex in progress.outcomes_of(state)[1:]] == ["withdrawn", "refused"]


def test_removal_by_fingerprint_needs_no_enrolment(scene, admin):
    enrol(scene, "a")
    for custodian in (BOB, ANN):
        assert admin.call(f"DELETE /custodians/{custodian['fingerprint'].upper()}").json() == {}
        [(_, position)] = scene.deliver("b", scene.question(with_new_custodians(scene, scene.key())))
        assert fingerprint(bytes.fromhex(position.cause.about)) == custodian["fingerprint"]
    assert not Custodian.objects.exists()
    assert admin.call("DELETE /custodians/abcd").status_code == 404


def test_migration_finds_the_custodians_that_were_removed_before(scene):
    for _ in range(2):
        enrol(scene)
        custodian_remove(name="safe2", actor="admin")
    RemovedCustodian.objects.all().delete()
    connection.cursor().execute(import_module("peers.migrations.0011_removed_custodians").EARLIER)
    assert RemovedCustodian.objects.get().fingerprint == BOB["fingerprint"]
