"""Tests of signed requests between vertices. Only b and c have the rule `signed_by`."""

import time
from functools import partial

import pytest

from cluster.caller import new_room
from cluster.transfers import ETHER, transfer
from console.pages.callers import signed_requests_of
from keys.models import KeyShare
from keys.policies import editing
from keys.signing import handler
from tests.keys.callers import ALICE, CAROL, STRANGER, TWO_OF_THREE, signed
from tests.keys.policed import rule
from tests.outside_calls.calls import Call, Payment, admin, ok, wait_until

pytestmark = [pytest.mark.long, pytest.mark.django_db, pytest.mark.usefixtures("heartbeats")]


def ecdsa_share():
    return KeyShare.objects.get(scheme="ecdsa")


def add_rule(vertex, kind="signed_by", parameters=TWO_OF_THREE):
    def add():
        editing.policy_rule_add(policy_id=ecdsa_share().policy_id, rule_id=rule(kind, **parameters).id, actor="admin")

    vertex.run("web", add)


@pytest.fixture
def call(installed):
    world, users = installed
    with world.running("abc"):
        for name in "bc":
            add_rule(world.vertices[name])
        yield Call(world, users, "ecdsa")


def ask(call, body, **headers):
    return call.ask(call.a, "POST /ecdsa/sign", body, **headers)


def counts(call):
    return [len(vertex.rows("SELECT FROM keys_rulecount")) for vertex in call.vertices]


def test_refusals_name_their_cause_to_the_caller_and_count_nothing(call):
    body = call.signing_body()
    refused = {
        "b refused (the request is not signed": body,
        "has expired": signed("ecdsa", body, valid_for=1),
        "unlisted key": signed("ecdsa", body, [ALICE, STRANGER]),
        "too few": signed("ecdsa", body, [ALICE]),
        "different request": signed("ecdsa", body) | {"derivation_path": [0]},
        "at most 5000 characters": body | {"request_signatures": ["x" * 5001]},
    }
    time.sleep(2)
    for text, sent in refused.items():
        error = ask(call, sent).json()
        assert text in error["err_msg"]
        is_malformed = error["err_type"] == "bad_request_params"
        assert error.get("err_code") == (None if is_malformed else "request_signatures_required")
    assert "POST /ecdsa/sign" in Payment(call.world, call.users, "ecdsa").request(None)["error"]["message"]
    assert counts(call) == [0, 0, 0]


def test_signed_request_passes_alone_in_a_batch_and_in_a_room_and_counts_once(call):
    body, (a, b, _) = signed("ecdsa", call.signing_body()), call.vertices
    call.verify(ok(ask(call, body | {"signers": ["b"]})))
    other = body | {"msg": transfer(ETHER, chain_id=1, nonce=1).encode().hex()}
    first, second = ok(call.ask(a, "POST /ecdsa/batch-sign", {"sign_requests": [body, other], "signers": ["b"]}))
    call.verify(first["Signature"])
    assert "different request" in second["Error"]["err_msg"]
    for sent, status in (body | new_room(2), 200), (other | new_room(2), 400):
        users = [call.world.scheduler.start(partial(call.ask, vertex, "POST /ecdsa/sign", sent)) for vertex in (a, b)]
        assert [answer.status_code for answer in call.world.scheduler.join(*users)] == [status] * 2
    call.check_counted_once()
    assert (
        b.values("SELECT data->'signed_by' FROM audit_event WHERE action = 'sign.released'") == [["Alice", "Bob"]] * 3
    )


def test_signature_that_expires_before_the_release_gets_no_signature_share(call, monkeypatch):
    release, b = handler.release, call.vertices[1]

    def late_release(*arguments):
        time.sleep(max(0, expires - time.time()))
        release(*arguments)

    monkeypatch.setattr(handler, "release", late_release)
    time.sleep(1.1 - time.time() % 1)
    expires = time.time() + 1
    assert ask(call, signed("ecdsa", call.signing_body(), valid_for=1) | {"signers": ["b"]}).status_code >= 400
    assert (call.events(b, "sign.requested"), call.events(b, "sign.released"), counts(call)[1]) == (1, 0, 0)


def test_signed_request_waits_for_an_approver_who_reads_its_callers_but_not_their_signatures(call):
    a, b, _ = call.vertices
    add_rule(a)
    add_rule(b, "operator_approval", {"actions": ["sign"]})
    body = signed("ecdsa", call.signing_body(), [CAROL, ALICE]) | {"signers": ["b"]}
    operation = ask(call, body, prefer="respond-async").json()["operation_id"]
    waiting = partial(b.rows, "SELECT id, statement FROM audit_decision WHERE state = 'proposed'")
    wait_until(waiting)
    [(decision, statement)] = waiting()
    assert statement["signed_by"] == ["Alice", "Carol"]
    admin(b, f"POST /decisions/{decision}/approve", {})
    call.settle()
    call.verify(ok(call.ask(a, f"GET /operations/{operation}"))["result"])
    for vertex in a, b:
        for table in vertex.values("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"):
            query = f"SELECT FROM {table} AS stored WHERE strpos(stored::text, %s) > 0"
            assert not vertex.rows(query, body["request_signatures"][0]), table


def test_holders_learn_whether_enough_of_them_have_the_rule(call):
    def seen_by_a():
        found = call.a.run("web", lambda: signed_requests_of(ecdsa_share()))
        return found and (found.holders, found.protects)

    def remove():
        policy = ecdsa_share().policy
        editing.policy_rule_remove(policy_id=policy.id, rule_id=policy.rules.get(kind="signed_by").id, actor="admin")

    wait_until(lambda: seen_by_a() == (["b", "c"], True), seen_by_a)
    call.vertices[2].run("web", remove)
    wait_until(lambda: seen_by_a() == (["b"], False), seen_by_a)
