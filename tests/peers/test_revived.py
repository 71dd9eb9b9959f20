"""Tests of the decisions that a restored database brings back: peers are asked about them before operators are."""

from datetime import timedelta
from unittest.mock import Mock, patch
from uuid import uuid4

import pytest
from django.utils import timezone

from audit.models import Decision
from audit.services import revived as decisions
from keys import clock
from keys.models import Message, Operation
from keys.safeguards import host_changes
from peers import delivery, revived
from peers.letters.kinds import Decided, Settled
from peers.letters.plan_kinds import Ask, End
from peers.models import Peer, Plan
from tests.audit.console import client_of
from tests.console.pages import visible
from tests.keys.notifications.messages.outbox import person, queued
from tests.keys.policed import bind, rule
from tests.keys.policies.called import denial
from tests.keys.safeguards.test_lost_periods import lose
from tests.peers.made import new_peer
from tests.peers.plans.scene import scene
from tests.peers.waiting import new_key, waiting_call
from vertex.celery import app

pytestmark = pytest.mark.long

__all__ = ["scene"]


@pytest.fixture(autouse=True)
def own_keystore(db, settings, tmp_path):
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")


@pytest.fixture
def key(alice):
    return new_key(alice.user)


def restore():
    lose()
    host_changes.check_rules()


def asked_by(key, actor, text=b"pay"):
    """Return an open decision about a signature."""
    if key.policy_id is None:
        bind(key, rule("operator_approval"))
    decision_id = denial(key, msg=text, hash_algo="sha256").decision_id
    Decision.objects.filter(id=decision_id).update(asked_by=actor)
    return Decision.objects.get(id=decision_id)


def questions():
    """Sweep, and return the letters by their recipients."""
    sent = {}
    with (
        patch.object(app, "send_task", lambda task, args, queue: app.tasks[task].run(*args)),
        patch.object(revived, "send_if_possible", sent.__setitem__),
        patch.object(revived, "_is_due", lambda age: True),
    ):
        revived.sweep()
    return sent


def deliver(sender, content):
    """Handle a peer's letter, and return the answer."""
    received = Mock(peer=Peer.objects.get(name=sender), content=content, now=clock.now())
    delivery._handle(received)
    return received.answer.call_args.args[0] if received.answer.called else None


def state_of(decision):
    """Return a decision's state, whether it is held, and whether it has a warning."""
    found = Decision.objects.get(id=decision.id)
    return found.state, decisions.held().filter(id=found.id).exists(), bool(found.restore_warning)


def test_operators_are_asked_only_about_the_calls_for_which_the_peer_still_waits(key, operators, admin):
    browser, _ = client_of("approver"), person("ann", "approver")
    ended, waiting = (asked_by(key, "peer:beta", text) for text in (b"ended", b"waiting"))

    def asked_for():
        mailed, overview = list(Message.objects.values_list("page", flat=True)), browser.get("/console/").text
        return [(x.subject in overview or str(x.id) in overview, str(x.id) in str(mailed)) for x in (ended, waiting)]

    queued()
    assert asked_for() == [(True, True)] * 2
    restore()
    queued()
    assert asked_for() == [(False, False)] * 2
    assert "has no answer yet" in visible(browser.get(f"/console/audit/decision/{ended.id}/change/", follow=True))
    assert "has no answer yet" in admin.call(f"GET /decisions/{ended.id}").json()["restore_warning"]

    question = questions()["beta"]
    waiting_call(key, decisions={"beta": waiting.id})  # this process also plays the initiator
    deliver("beta", deliver("beta", question))
    queued()
    assert asked_for() == [(False, False), (True, True)]
    assert [state_of(ended), state_of(waiting), questions()] == [("void", False, False), ("proposed", False, False), {}]
    assert "had already ended" in visible(browser.get(f"/console/audit/decision/{ended.id}/change/", follow=True))


def test_silent_older_or_other_peer_holds_a_decision_only_for_a_while(key, operators):
    person("ann", "approver"), new_peer("gamma")
    decision = asked_by(key, "peer:beta")
    restore()
    assert list(questions()) == ["beta"]
    deliver("beta", Settled([], is_receipt=True))  # an answer that ignores the question
    deliver("gamma", Settled([decision.id], awaited=[decision.id]))
    assert state_of(decision) == ("proposed", True, True)
    assert Decision.objects.get().held_until < timezone.now() + timedelta(minutes=2)
    Decision.objects.update(held_until=timezone.now() - timedelta(seconds=1))
    assert any("No peer has confirmed" in sentence for _, sentence in queued())
    assert "No peer has confirmed" in visible(client_of("approver").get("/console/"))
    assert questions() == {"beta": Decided([], revived=[decision.id])}


def test_approval_of_an_ended_payment_is_withdrawn_if_the_peer_answers_late(key):
    decision = asked_by(key, "peer:beta")
    restore()
    arguments = decision.arguments | {"request": {"payment": {}}}
    Decision.objects.update(state="taken", decided_by="admin", decided_at=timezone.now(), arguments=arguments)
    deliver("beta", deliver("beta", questions()["beta"]))
    assert Decision.objects.get().state == "void"


def test_decision_that_no_peer_knows_is_not_held_but_has_a_warning(key):
    decision = asked_by(key, f"user:{key.user_id}")
    restore()
    assert (state_of(decision), questions()) == (("proposed", False, True), {})


@pytest.mark.parametrize(("sender", "is_revived", "ends"), [("beta", 1, True), ("gamma", 1, False), ("beta", 0, False)])
def test_own_request_ends_if_a_holder_has_signed_it_in_the_lost_period(key, sender, is_revived, ends):
    new_peer("gamma")
    decision = asked_by(key, f"user:{key.user_id}")
    call, other = (waiting_call(key, decision=each) for each in (decision.id, asked_by(key, "user:x", b"other").id))
    restore()
    question = questions()[sender]
    signed = {"caller": f"peer:{sender}", "idempotency_key": str(call.id), "state": "done", "status": 200, "result": {}}
    Operation.objects.create(**signed, action="ecdsa.sign", deadline=call.deadline, finished_at=timezone.now())
    if not is_revived:
        Decision.objects.update(revived_at=None)
    deliver(sender, deliver(sender, question))
    errors = [(Operation.objects.get(id=each.id).result or {}).get("err_type") for each in (call, other)]
    assert (errors, state_of(decision)[0]) == (
        ["may_be_signed" if ends else None, None],
        "void" if ends else "proposed",
    )


def test_question_reveals_no_call_of_another_peer(key):
    new_peer("gamma")
    waiting_call(key, decisions={"beta": (decision := uuid4())})
    assert deliver("gamma", Decided([], revived=[decision])) == Settled([decision])


@pytest.mark.parametrize(("kind", "role"), [("move", "staying"), ("key", "joining")])
@pytest.mark.parametrize("has_ended", [True, False])
def test_plan_is_reported_to_its_driver_whose_answer_closes_or_confirms_it(scene, kind, role, has_ended):
    decision = scene.decision(plan := scene.waiting(kind, role))
    restore()
    scene.sent.clear()
    assert questions() == {}
    scene.step(plan)
    assert [(name, letter.stage) for name, letter in scene.sent] == [("b", "approval")]
    assert state_of(decision) == ("proposed", True, True)
    scene.deliver("b", End(plan.id, 0, scene.cause("b", "finished")) if has_ended else Ask(plan.id, 0))
    assert state_of(decision) == ("void" if has_ended else "proposed", False, False)


def test_driver_holds_its_decision_until_all_vertices_have_answered(scene):
    decision = scene.decision(plan := scene.waiting("move", "initiator"))
    restore()
    for name, is_held in (("b", True), ("c", True), ("d", False)):
        scene.report(plan, name, "approval")
        assert state_of(decision) == ("proposed", is_held, is_held)


def test_decision_about_an_ended_refresh_is_closed(scene):
    plan = scene.waiting("refresh", "staying")
    decision = Decision.objects.create(kind="call", statement={}, statement_hash=bytes(32), asked_by=plan.asked_by)
    Plan.objects.update(decision=decision.id)
    restore()
    scene.deliver("b", End(plan.id, 0, scene.cause("b", "ended")))
    assert (questions(), state_of(decision)) == ({}, ("void", False, False))
