"""Tests of who may drive a plan, end it, and mark vertices as absent."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.utils import timezone

from audit.models import Decision
from keys.models import ApiKey, KeyShare
from peers.letters.plan_kinds import Ask, End, Position, Start
from peers.models import Peer, Plan
from peers.plans import ending, orders, own_part, progress
from reshare.models import MovedKey
from reshare.orders.moves import CHANGED
from tests.api import Api, error_of
from tests.peers.plans.scene import Scene

pytestmark = pytest.mark.check


def test_only_an_old_party_takes_a_move_over_and_only_leavers_become_absent(
    scene: Scene, subtests: pytest.Subtests
) -> None:
    move, key = scene.waiting("move", "leaving"), scene.waiting("key", "joining")
    staying = scene.waiting("move", "staying")
    two_leave = scene.asked(scene.content("move", "abcd", "ab", [scene.key("abcd")]))
    # In this order: the plan, the sender, its turn and the absent vertices. Then the driver and the absent ones here.
    cases = {
        "joining vertex": (staying, "d", 1, "", ("b", [])),
        "vertex outside the plan": (staying, "e", 1, "", ("b", [])),
        "party of a new key": (key, "c", 1, "", ("b", [])),
        "this vertex marked absent": (move, "c", 1, "a", ("b", [])),
        "staying vertex marked absent": (staying, "c", 1, "b", ("b", [])),
        "joining vertex marked absent": (staying, "c", 1, "d", ("b", [])),
        "sender marked absent": (staying, "c", 1, "c", ("b", [])),
        "leaver marked absent by another leaver": (two_leave, "c", 1, "d", ("b", [])),
        "leaver": (staying, "c", 1, "", ("c", [])),
        "driver of an earlier turn": (staying, "b", 0, "c", ("c", [])),
        "later turn": (staying, "b", 2, "c", ("b", ["c"])),
        "absent vertex": (staying, "c", 3, "", ("b", ["c"])),
        "absence withdrawn": (staying, "b", 3, "", ("b", ["c"])),
    }
    for case, (plan, sender, turn, absent, expected) in cases.items():
        with subtests.test(case):
            scene.deliver(sender, Ask(plan.id, turn, absent=scene.vertices(absent)))
            plan.refresh_from_db()
            assert (*scene.names([plan.driver]), scene.names(plan.absent), plan.stop) == (*expected, None)


# The old and the new quorum of a move that b asks for, the sender of the letter, and whether it has an effect.
ENDERS = {
    "initiator": ("abc", "abd", "b", True),
    "initiator that leaves": ("abc", "acd", "b", True),
    "staying vertex": ("abc", "acd", "c", True),
    "leaver that has taken over": ("abc", "abd", "c", True),
    "joining vertex": ("abc", "abd", "d", False),
    "vertex outside the plan": ("abc", "abd", "e", False),
}


@pytest.mark.parametrize("case", ENDERS)
def test_only_old_parties_leave_keys_out_or_end_a_move(scene: Scene, case: str) -> None:
    old, new, sender, counts = ENDERS[case]
    plan, cause = scene.asked(scene.content("move", old, new, [scene.key(), scene.key()])), scene.cause(sender, "ended")
    scene.deliver(sender, Ask(plan.id, 0, left_out={0: cause}))
    assert [key.stage for key in scene.state(plan).keys] == ["left_out" if counts else "idle", "idle"]
    assert scene.decision(plan).statement["keys"] == 2 - counts
    scene.deliver(sender, End(plan.id, 0, cause))
    assert progress.phase_of(scene.state(plan)) == ("failed" if counts else "deciding")
    assert Decision.objects.filter(state="proposed").exists() != counts


def test_earlier_driver_absent_vertex_and_old_letter_end_nothing(scene: Scene) -> None:
    plan = scene.asked(scene.content("move", "abc", "acd"))
    scene.deliver("b", End(plan.id, 0, scene.cause("b", "ended")), age=3_600)
    scene.deliver("c", Ask(plan.id, 1))
    scene.deliver("b", End(plan.id, 0, scene.cause("b", "ended")))
    scene.deliver("c", Ask(plan.id, 1, absent=scene.vertices("b")))
    scene.deliver("b", End(plan.id, 2, scene.cause("b", "ended")))
    assert scene.state(plan).stop is None


def test_silent_driver_gets_one_report(scene: Scene) -> None:
    plan = scene.waiting("move", "staying")
    Plan.objects.update(heard_at=timezone.now() - timedelta(days=1))
    scene.sent.clear()
    for _ in range(3):
        scene.step(plan)
    assert [(name, letter.stage) for name, letter in scene.sent] == [("b", "approval")]


def test_absent_vertex_is_told_that_the_keys_have_moved_without_it(scene: Scene) -> None:
    plan = scene.waiting("move", "initiator")
    orders.plan_continue(plan_id=plan.id, absent=["c"], actor="admin")
    plan.keys.update(done=True)
    codes = [ending.end_letter(scene.state(plan), scene.ids[name]).cause.code for name in "bc"]
    assert codes == ["finished", "went_on"]


def test_restored_driver_ends_a_move_once_a_peer_reports_all_its_keys_as_done(scene: Scene) -> None:
    plan = scene.waiting("move", "initiator", keys=2)
    scene.report(plan, "b", "ready", done=[0])
    assert ([key.stage for key in scene.state(plan).keys], plan.ended_at) == (["left_out", "idle"], None)
    scene.report(plan, "b", "ready", done=[0, 1])
    assert (plan.ended_at is not None, plan.stop["cause"]["code"]) == (True, "finished")
    assert "reports it as done" in plan.stop["text"]


def test_absent_initiators_call_says_that_the_keys_have_moved_without_it(scene: Scene, alice: Api) -> None:
    first, _ = scene.key(user=alice.user), scene.key(user=alice.user)
    call = alice.call("POST /moves", {"from": "a", "to": "d"}).json()
    MovedKey.objects.filter(share=first.share).update(refused=CHANGED)
    scene.deliver("b", End(scene.checked(Plan.objects.get()).id, 1, scene.cause("b", "went_on")))
    error = alice.call(f"GET /operations/{call['operation_id']}").json()["error"]
    assert error["err_msg"].startswith("b has gone on without this vertex")
    assert error["err_code"] == "done_elsewhere"


UNKNOWN, NONE = "this vertex can't confirm that any key has moved: ", "no key has moved: "
# The leaver, the old threshold, the vertex that ends the move, the state of this vertex's share, and the answer.
FAILURES = {
    "a leaver has learned of the reshare from a ledger": ("a", 2, "a", "erased", UNKNOWN),
    "a leaver ends it": ("a", 2, "a", "active", UNKNOWN),
    "a restored vertex has no old share": ("c", 2, "a", "erased", UNKNOWN),
    "a leaver that is needed ends it": ("a", 3, "a", "active", NONE),
    "another vertex ends it, but its attempts may go on": ("a", 2, "b", "active", UNKNOWN),
    "a vertex that stays ends it": ("c", 2, "a", "active", NONE),
}


@pytest.mark.parametrize("case", FAILURES)
def test_call_says_that_no_key_has_moved_only_if_that_is_certain(scene: Scene, alice: Api, case: str) -> None:
    leaver, threshold, ender, share_state, answer = FAILURES[case]
    scene.key(user=alice.user, threshold=threshold)
    call = alice.call("POST /moves", {"from": leaver, "to": "d"}).json()
    plan = scene.checked(Plan.objects.get())
    if share_state == "erased":
        KeyShare.objects.update(state="erased", sealed_share=None, data_key=None, erased_at=timezone.now())
        MovedKey.objects.update(refused=CHANGED)
        scene.step(plan)
    elif ender == "a":
        scene.reject(plan)
    else:
        scene.deliver(ender, End(plan.id, 1, scene.cause(ender, "cancelled")))
    body = alice.call(f"GET /operations/{call['operation_id']}").json()["error"]
    assert (body.get("err_code") == "may_be_done_elsewhere") == (answer == UNKNOWN)
    error = body["err_msg"]
    assert (error.startswith(answer), error.count("Others may")) == (True, answer == UNKNOWN)
    move = alice.call(f"GET /moves/{plan.id}").json()
    for text in (error, move["plan"]["reason"], move["keys"][0]["reason"]):
        assert (may_be_done_elsewhere(text), "ask again" in text) == (answer == UNKNOWN, False)


@pytest.mark.parametrize(("leaver", "is_uncertain"), [("a", True), ("c", False)])
def test_partly_done_move_names_the_keys_that_others_may_have_moved(scene, alice, leaver, is_uncertain):
    first, second = scene.key(user=alice.user), scene.key(user=alice.user)
    call = alice.call("POST /moves", {"from": leaver, "to": "d"}, idempotency_key="k").json()
    plan = scene.checked(Plan.objects.get())
    plan.keys.filter(share=first.share).update(done=True)
    MovedKey.objects.filter(share=second.share).update(refused=CHANGED)
    scene.report(plan, "bcd", "ready", done=[0])
    [reason] = alice.call(f"GET /operations/{call['operation_id']}").json()["result"]["failed"].values()
    assert (may_be_done_elsewhere(reason), "ask again" in reason) == (is_uncertain, not is_uncertain)
    assert ("new Idempotency-Key" in reason) == (not is_uncertain)


@pytest.mark.parametrize("role", ["leaving", "staying", "joining"])
def test_only_a_leaver_doubts_that_its_rejection_has_ended_the_move(scene, role):
    plan = scene.waiting("move", role)
    scene.reject(plan)
    assert may_be_done_elsewhere(progress.plan_detail(plan)["reason"]) == (role == "leaving")
    assert own_part.position(scene.state(plan), with_proofs=False).left_out == {}


def test_driver_starts_only_when_all_present_vertices_are_ready(scene: Scene) -> None:
    plan = scene.waiting("move", "initiator")
    scene.report(plan, "bd", "ready")
    scene.report(plan, "e", "refused")
    scene.approve(plan)
    assert (plan.stop, scene.joined) == (None, {})
    scene.report(plan, "c", "ready")
    assert sorted(name for name, letter in scene.sent if isinstance(letter, Start)) == ["b", "c", "d"]
    assert len(scene.joined) == 1


def test_vertex_cannot_refuse_in_anothers_name(scene: Scene, admin: Api) -> None:
    plan = scene.waiting("move", "initiator")
    scene.deliver("c", Position(plan.id, "rejected", cause=scene.cause("b", "rejected")))
    error = admin.call(f"GET /operations/{plan.operation_id}").json()["error"]["err_msg"]
    assert all(part in error for part in ("c rejected", "without c", "`absent`"))


def test_old_party_continues_without_the_initiator_and_keeps_its_approval(scene: Scene, alice: Api) -> None:
    plan = scene.asked(scene.content("move", "abc", "acd", [scene.key(user=alice.user)]))
    scene.approve(plan)
    Peer.objects.filter(name="b").update(suspended_at=timezone.now())
    shown = alice.call(f"POST /moves/{plan.id}/continue", {"absent": ["B"]}).json()["plan"]
    assert (shown["driver"], shown["absent"]) == ("a", ["b"])
    scene.sent.clear()
    scene.step(plan)
    assert {(name, letter.turn, letter.text) for name, letter in scene.sent} == {(name, 1, plan.text) for name in "cd"}
    scene.report(plan, "cd", "ready", turn=1)
    assert (len(scene.joined), Decision.objects.count()) == (1, 1)


def test_move_is_not_continued_if_that_cannot_work(
    scene: Scene, admin: Api, alice: Api, new_operator: Any, subtests: pytest.Subtests
) -> None:
    staying, joining, ended = (scene.waiting("move", role) for role in ("staying", "joining", "staying"))
    needs_all, key = scene.asked(scene.content("move", "abc", "abd", [scene.key(threshold=3)])), uuid4()
    leaving = scene.asked(scene.content("move", "abcd", "bc", [scene.key("abcd")]))
    scene.reject(ended)
    cases = {
        "other user": (alice, staying.id, [], "not_found"),
        "viewer": (new_operator("vi", "viewer")[1], staying.id, [], "you_have_to_be_admin"),
        "unknown move": (admin, key, [], "not_found"),
        "joining vertex": (admin, joining.id, [], "bad_request_params"),
        "ended move": (admin, ended.id, [], "already_voted"),
        "unknown peer absent": (admin, staying.id, ["x"], "bad_request_params"),
        "staying vertex absent": (admin, staying.id, ["b"], "bad_request_params"),
        "leaver that marks another one absent": (admin, leaving.id, ["d"], "bad_request_params"),
        "needed leaver absent": (admin, needs_all.id, ["c"], "bad_n_and_t_params"),
    }
    for case, (api, move_id, absent, err_type) in cases.items():
        with subtests.test(case):
            assert error_of(api.call(f"POST /moves/{move_id}/continue", {"absent": absent}))[1] == err_type
    assert set(Plan.objects.values_list("driver", "turn")) == {(scene.ids["b"], 0)}


ENDS: dict[str, tuple[Callable[[Api, Plan], object], str]] = {
    "cancelled": (lambda api, plan: api.call(f"POST /operations/{plan.operation_id}/cancel", {}), "cancelled"),
    "deadline passed": (lambda *_: Plan.objects.update(deadline=timezone.now() - timedelta(seconds=1)), "late"),
    "API key revoked": (lambda *_: ApiKey.objects.update(revoked_at=timezone.now()), "revoked"),
    "joiner suspended": (lambda *_: Peer.objects.filter(name="d").update(suspended_at=timezone.now()), "stranger"),
}


@pytest.mark.parametrize("case", ENDS)
def test_plan_that_may_not_go_on_ends_its_call_its_decision_and_the_peers_part(
    scene: Scene, alice: Api, admin: Api, case: str
) -> None:
    scene.key(user=alice.user)
    alice.call("POST /moves", {"from": "c", "to": "d"})
    plan, (change, code) = scene.checked(Plan.objects.get()), ENDS[case]
    change(alice, plan)
    scene.step(plan)
    assert admin.call(f"GET /operations/{plan.operation_id}").json()["state"] == "failed"
    assert (Decision.objects.get().state, admin.call(f"GET /moves/{plan.id}").json()["state"]) == ("void", "rejected")
    ends = {name: letter.cause.code for name, letter in scene.sent if isinstance(letter, End)}
    assert ends == dict.fromkeys("bc" if code == "stranger" else "bcd", code)


def test_cancelled_plan_asks_nobody_any_more(scene: Scene, alice: Api) -> None:
    scene.key(user=alice.user)
    alice.call("POST /moves", {"from": "c", "to": "d"})
    plan = scene.checked(Plan.objects.get())
    scene.report(plan, "b", "approval")
    scene.report(plan, "d", "ready")
    alice.call(f"POST /operations/{plan.operation_id}/cancel", {})
    scene.step(plan)
    outcomes = [each["outcome"] for each in progress.outcomes_of(scene.state(plan))]
    assert outcomes == ["cancelled", "withdrawn", "checked", "ready"]


@pytest.mark.parametrize("waiver", [False, True])
def test_joiner_reports_whether_the_initiator_may_ask_it_to_sign(scene: Scene, admin: Api, waiver: bool) -> None:
    plan = scene.waiting("move", "joining")
    admin.call(f"POST /decisions/{scene.decision(plan).id}/approve", {"callers_sign_anything": waiver})
    scene.step(plan)
    assert (scene.sent[-1][1].stage, scene.sent[-1][1].no_grant) == ("ready", not waiver)


def test_initiator_names_the_joiner_that_will_not_sign_for_it(scene: Scene) -> None:
    plan = scene.waiting("move", "initiator")
    scene.report(plan, "d", "ready", no_grant=True)
    assert progress.plan_detail(plan)["without_grant"] == ["d"]


def test_operation_names_the_decision_about_backups_at_a_peer(scene: Scene) -> None:
    plan, decision = scene.waiting("move", "initiator"), uuid4()
    scene.approve(plan)
    scene.report(plan, "cd", "ready")
    scene.report(plan, "b", "ready", decision=decision, until=2_000_000_000)
    expected = {"name": "b", "outcome": "ready", "decision_id": str(decision), "until": "2033-05-18T03:33:20Z"}
    assert expected in progress.progress_of(plan.operation_id)["peers"]


def may_be_done_elsewhere(text):
    """Return whether a reason says that other vertices have, or may have, finished the move."""
    return any(words in text for words in ("reports it as done", "has gone on without", "Others may have finished"))
