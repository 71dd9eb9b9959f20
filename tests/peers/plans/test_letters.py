"""Tests of the plans and answers that this vertex refuses, and of its limit of open plans."""

import time
from collections.abc import Callable
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.utils import timezone
from msgspec.structs import replace

from audit.models import Decision
from keys.models import KeyShare
from peers.letters.plan_kinds import Ask, AttemptRoom, End, Start
from peers.models import Peer, Plan
from peers.plans import answering, orders, pacing, progress, storing
from peers.plans.content import LIFE, PlanContent
from peers.plans.facts import keygen_id
from reshare.models import Move
from tests.audit.logged import refused_calls
from tests.keys.policed import policy_of, rule
from tests.peers.plans.others import new_party
from tests.peers.plans.scene import JUDGING, Scene

pytestmark = pytest.mark.long


def with_text(scene: Scene, plan: PlanContent, old: str, new: str) -> Ask:
    """Return b's question about a plan whose text it has changed and signed."""
    text = plan.encode().replace(old, new)
    assert text != plan.encode()
    return scene.question(plan, text=text, signature=scene.others["b"].signature(text))


def signed(scene: Scene, plan: PlanContent, **changes: Any) -> Ask:
    return scene.question(replace(plan, **changes))


def proofs_of(scene: Scene, name: str, plan: PlanContent, party: Any) -> dict[str, Any]:
    return {scene.ids[name]: {0: scene.others[name].proof(plan, 0, party)}}


def test_plan_that_cannot_be_verified_is_refused_and_not_stored(scene: Scene, subtests: pytest.Subtests) -> None:
    key, move = scene.content("key", "", "abc"), scene.content("move", "abc", "abd")
    ask, ids, now, unknown = scene.question, scene.vertices, int(time.time()), "11" * 32
    taken = Move.objects.create(user=scene.user)
    Peer.objects.filter(name="e").update(suspended_at=timezone.now())
    cases = {
        "no JSON": (with_text(scene, key, "{", "<"), "invalid"),
        "deep nesting": (with_text(scene, key, '"kind"', f'"x":{"[" * 5_000}{"]" * 5_000},"kind"'), "invalid"),
        "33 levels": (with_text(scene, key, '"kind"', f'"x":{"[" * 32}{"]" * 32},"kind"'), "invalid"),
        "unknown kind": (with_text(scene, key, '"key"', '"export"'), "invalid"),
        "unknown scheme": (with_text(scene, key, "ecdsa", "rsa"), "invalid"),
        "threshold as text": (with_text(scene, key, '"new_threshold":2', '"new_threshold":"2"'), "invalid"),
        "name with a NUL": (with_text(scene, key, "wallet", r"\u0000"), "invalid"),
        "half of a surrogate pair": (with_text(scene, key, "wallet", r"\ud800"), "invalid"),
        "long text": (with_text(scene, key, '"kind"', " " * answering.MAX_TEXT + '"kind"'), "invalid"),
        "no keys": (signed(scene, key, keys=[]), "invalid"),
        "threshold 1": (signed(scene, key, new_threshold=1), "invalid"),
        "id of another plan": (ask(key, plan=uuid4()), "invalid"),
        "id of a move with rooms": (signed(scene, key, id=taken.id), "invalid"),
        "no signature": (ask(key, signature=None), "invalid"),
        "changed after signing": (ask(key, text=replace(key, new_threshold=3).encode()), "invalid"),
        "signed by another party": (ask(key, signature=scene.others["c"].signature(key.encode())), "invalid"),
        "new key of another initiator": (signed(scene, key, initiator=scene.ids["c"]), "invalid"),
        "in this vertex's name": (signed(scene, key, initiator=scene.ids["a"]), "invalid"),
        "without this vertex": (signed(scene, key, new=ids("bcd")), "invalid"),
        "with a stranger": (signed(scene, key, new=[*ids("ab"), unknown]), "stranger"),
        "with a suspended peer": (signed(scene, key, new=ids("abe")), "stranger"),
        "after its deadline": (signed(scene, key, not_after=now - 1), "late"),
        "with a far deadline": (signed(scene, key, not_after=now + 2 * int(LIFE.total_seconds())), "late"),
        "staying vertex absent": (ask(move, absent=ids("b")), "invalid"),
        "this vertex absent": (ask(replace(move, new=ids("bcd")), absent=ids("a")), "invalid"),
        "sender without a proof": (ask(move, proofs={}), "invalid"),
        "all keys left out": (ask(move, proofs={}, left_out={0: scene.cause("b", "no_key")}), "invalid"),
        "sender whose party is not the key's": (ask(move, proofs=proofs_of(scene, "b", move, new_party())), "invalid"),
        "sender with another's proof": (ask(move, proofs={scene.ids["b"]: scene.proofs("c", move)}), "invalid"),
    }
    for case, (question, code) in cases.items():
        with subtests.test(case):
            [(to, answer)] = scene.deliver("b", question)
            assert (to, answer.stage, answer.cause.code, answer.proofs) == ("b", "refused", code, {})
            assert (Plan.objects.count(), Move.objects.count(), Decision.objects.count()) == (0, 1, 0)
    assert refused_calls("plan.refused") == len(cases)
    assert scene.deliver("b", ask(key), age=3_600)[0][1].cause.code == "clock"
    assert [scene.deliver("b", ask(plan))[0][1].stage for plan in (key, move)] == ["checked", "checked"]


def test_stored_plan_cannot_be_replaced_under_its_id(scene: Scene) -> None:
    plan = scene.asked(content := scene.content("key", "", "abc"))
    [(_, answer)] = scene.deliver("b", signed(scene, content, new_threshold=3))
    assert (answer.stage, scene.state(plan).content, plan.stop) == ("refused", content, None)


def stated(scene: Scene, **changes: Any) -> PlanContent:
    plan = scene.content("move", "abc", "abd")
    return replace(plan, keys=[replace(plan.keys[0], **changes)])


def refresh_of_moving_key(scene: Scene) -> PlanContent:
    key = scene.key()
    scene.asked(scene.content("move", "abc", "abd", [key]))
    return scene.content("refresh", "abc", "abc", [key])


LEFT_OUT: dict[str, tuple[Callable[[Scene], PlanContent], str]] = {
    "erased share": (lambda scene: scene.content("move", "abc", "abd", [scene.key(state="superseded")]), "no_key"),
    "other public key": (lambda scene: stated(scene, public_key="02" + "11" * 32), "no_key"),
    "other scheme": (lambda scene: stated(scene, scheme="bip340"), "no_key"),
    "other threshold": (lambda scene: scene.content("move", "abc", "abd", old_threshold=3), "no_key"),
    "share in a reshare": (lambda scene: scene.content("move", "abc", "ab", [scene.key(state="retiring")]), "conflict"),
    "joiner with a share": (lambda scene: scene.content("move", "bc", "abc", [scene.key()]), "holds"),
    "refresh of a moving key": (refresh_of_moving_key, "moving"),
}


@pytest.mark.parametrize("case", LEFT_OUT)
def test_key_that_differs_here_is_left_out_before_any_decision(scene: Scene, case: str) -> None:
    plan, code = LEFT_OUT[case][0](scene), LEFT_OUT[case][1]
    [(_, answer)] = scene.deliver("b", scene.question(plan))
    assert (answer.left_out[0].code, answer.proofs) == (code, {})
    assert Plan.objects.get(id=plan.id).ended_at is not None
    assert not Decision.objects.filter(subject=str(plan.id)).exists()


def test_answer_shows_neither_possession_nor_rules_of_a_key_without_the_senders_proof(scene: Scene) -> None:
    answers, stated, policy = [], set(), policy_of(rule("operator_approval", actions=["sign"]))
    for key in (scene.key("abc", policy=policy), scene.key("bcd")):
        plan = scene.content("move", "abe", "abd", [key, scene.key("abe")], by="e")
        [(_, answer)] = scene.deliver("e", scene.question(plan, "e", left_out={0: scene.cause("e", "no_key")}))
        answers.append((answer.stage, answer.left_out, list(answer.proofs), answer.rules.policies[:-1]))
        stated.add(answer.callers.text)
    assert len(stated) == 1
    assert answers == [("checked", {0: scene.cause("a", "no_key")}, [1], [])] * 2


def test_forged_answers_of_the_old_quorum_open_no_decision(scene: Scene, subtests: pytest.Subtests) -> None:
    key, b, c = scene.key("bcd"), scene.others["b"], scene.others["c"]
    c.policies = JUDGING
    plan = scene.content("move", "bcd", "abc", [key])
    scene.deliver("b", scene.question(plan))
    good = scene.opening(plan)
    cases = {
        "proof that the driver has signed": {"proofs": good.proofs | {c.id: {0: b.proof(plan, 0, key.parties["c"])}}},
        "party of another key": {"proofs": good.proofs | proofs_of(scene, "c", plan, new_party())},
        "one party at two vertices": {"proofs": good.proofs | proofs_of(scene, "c", plan, key.parties["b"])},
        "rules withheld": {"rules": {vertex: each for vertex, each in good.rules.items() if vertex != c.id}},
        "rules of the driver for another's": {"rules": good.rules | {c.id: b.rules(plan)}},
        "rules emptied": {"rules": good.rules | {c.id: replace(good.rules[c.id], by_key=[[]])}},
    }
    for case, changes in cases.items():
        with subtests.test(case):
            [(_, answer)] = scene.deliver("b", replace(good, **changes))
            assert (answer.stage, Decision.objects.count()) == ("refused", 0)
    assert scene.deliver("b", good)[0][1].stage == "approval"


def test_vertex_that_stays_cannot_pass_for_a_party_of_no_peer(scene: Scene) -> None:
    plan = scene.asked(scene.content("move", "ab", "abc", [scene.key("abc")]))
    assert (progress.phase_of(scene.state(plan)), Decision.objects.count()) == ("failed", 0)


def test_room_is_joined_only_after_the_approval_and_with_a_signed_party_of_each_vertex(
    scene: Scene, subtests: pytest.Subtests
) -> None:
    plan = scene.asked(content := scene.content("key", "", "abc"))
    (a, b, c), party = map(scene.ids.get, "abc"), new_party()

    def joins(proofs: dict[Any, Any]) -> bool:
        scene.deliver("b", Start(plan.id, 0, [AttemptRoom(0, room := uuid4(), proofs)]))
        joined = str(room) in scene.joined
        assert joined != (str(room) in scene.declined)
        return joined

    def proof(name: str, party: Any = None) -> Any:
        return scene.others[name].proof(content, 0, party or new_party())

    assert not joins({a: proof("b"), b: proof("b"), c: proof("c")})
    scene.approve(plan)
    good = {a: scene.state(plan).proofs[0][a], b: proof("b", party), c: proof("c")}
    cases = {
        "driver's party for another vertex": good | {c: proof("b")},
        "driver's party for this vertex": good | {a: proof("b")},
        "one party at two vertices": good | {c: proof("c", party)},
        "vertex missing": {a: good[a], b: good[b]},
        "further vertex": good | {scene.ids["d"]: proof("d")},
    }
    for case, proofs in cases.items():
        with subtests.test(case):
            assert not joins(proofs)
    assert joins(good)
    assert [set(each) for each in scene.joined.values()] == [{keygen_id(proof.party) for proof in good.values()}]


def test_peer_with_too_many_open_plans_gets_no_answer_until_one_is_over(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(answering, "MAX_OPEN", 1)
    first, further = scene.waiting("key", "joining"), scene.question(scene.content("key", "", "ab"))
    assert scene.deliver("b", further) == []
    assert scene.deliver("c", scene.question(scene.content("key", "", "ac", by="c"), "c"))
    scene.reject(first)
    assert scene.deliver("b", further) == [], "a peer must not fill the database with plans that it ends at once"
    Plan.objects.filter(id=first.id).update(ended_at=timezone.now() - timedelta(minutes=11))
    assert scene.deliver("b", further)


def test_key_is_refreshed_only_so_often_a_day(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storing, "MAX_REFRESHES", 1)
    key = scene.key()

    def causes() -> list[str]:
        [(_, answer)] = scene.deliver("b", scene.question(scene.content("refresh", "abc", "abc", [key])))
        return [cause.code for cause in answer.left_out.values()]

    assert [causes(), causes()] == [[], ["busy"]]
    Plan.objects.update(created_at=timezone.now() - timedelta(hours=25))
    assert causes() == []


def test_peer_whose_plans_have_ended_in_vain_is_refused_for_a_day(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(answering, "MAX_IN_VAIN", 1)
    scene.reject(scene.waiting("move", "joining", keys=2))
    further = scene.question(scene.content("move", "bce", "abe"))
    assert scene.deliver("b", further)[0][1].cause.code == "busy"
    Plan.objects.update(created_at=timezone.now() - timedelta(hours=25))
    assert scene.deliver("b", further)[0][1].stage == "checked"


@pytest.mark.parametrize(("old", "new"), [("abc", "abd"), ("bce", "abe")], ids=["staying", "joining"])
def test_leaver_that_rejects_a_large_move_can_not_block_the_retry_without_it(
    scene: Scene, monkeypatch: pytest.MonkeyPatch, old: str, new: str
) -> None:
    def question(absent: str) -> tuple[PlanContent, Any]:
        content = scene.content("move", old, new, [scene.key(old), scene.key(old)])
        return content, scene.deliver("b", scene.question(content, absent=scene.vertices(absent)))[0][1]

    monkeypatch.setattr(answering, "MAX_IN_VAIN", 1)
    for absent in ("", "c"):
        content, position = question(absent)
        assert position.stage == "checked"
        scene.deliver("b", End(content.id, 0, scene.cause("c", "rejected")))
        assert question(absent)[1].cause.code == "busy", "the limit still holds for each number of absent vertices"
    assert scene.deliver("b", scene.question(scene.content("key", "", "ab")))[0][1].stage == "checked"


def test_total_of_keys_in_vain_covers_all_kinds_but_admits_keys_that_are_counted(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    def answer(content: PlanContent, absent: str = "") -> str:
        position = scene.deliver("b", scene.question(content, absent=scene.vertices(absent)))[0][1]
        return position.cause.code if position.cause else position.stage

    monkeypatch.setattr(answering, "MAX_TOTAL_IN_VAIN", 1)
    keys = [scene.key(), scene.key()]
    first = scene.content("move", "abc", "abd", keys)
    assert answer(first) == "checked"
    scene.deliver("b", End(first.id, 0, scene.cause("c", "rejected")))
    assert answer(scene.content("key", "", "ab")) == "busy"
    assert answer(scene.content("refresh", "abc", "abc")) == "busy"
    assert answer(scene.content("move", "abc", "abd", [keys[0], scene.key()]), absent="c") == "busy"
    assert answer(scene.content("move", "abc", "abd", keys), absent="c") == "checked"
    Plan.objects.update(created_at=timezone.now() - timedelta(hours=25))
    assert answer(scene.content("key", "", "ab")) == "checked"


def test_one_letter_causes_few_refusals_of_rooms(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pacing, "BATCH", 2)
    plan = scene.waiting("move", "joining", keys=3)
    scene.deliver("b", Start(plan.id, 0, [AttemptRoom(index, uuid4(), {}) for index in range(250)]))
    assert (len(scene.declined), refused_calls("plan.refused"), scene.joined) == (2, 1, {})


def test_absent_party_is_named_by_this_vertexs_own_knowledge(scene: Scene) -> None:
    plan = scene.asked(scene.content("move", "abe", "abd", [scene.key("abc")]), absent="e")
    shown = scene.decision(plan).statement["plan"]
    assert (shown["leaving"], shown["absent"]) == (["c"], ["c"])


def test_ended_plans_are_deleted_when_old_unless_operators_have_answered_the_move(scene: Scene, settings: Any) -> None:
    settings.VERTEX_OPERATION_LIFE, now = 60, timezone.now()
    old = {"created_at": now - 2 * LIFE - timedelta(hours=1), "ended_at": now}
    cases: dict[str, tuple[Any, str, dict[str, Any]]] = {
        "new key": ("key", "", old),
        "refresh": ("refresh", "abc", old),
        "move without an answer": ("move", "abc", old),
        "approved move": ("move", "abc", old),
        "rejected move": ("move", "abc", old),
        "went on": (
            "move",
            "abc",
            old | {"stop": {"cause": {"vertex": scene.ids["b"], "code": "went_on"}, "text": ""}},
        ),
        "open": ("key", "", old | {"ended_at": None}),
        "can be sent again": ("key", "", old | {"created_at": now - LIFE - timedelta(minutes=1)}),
    }
    plans = {case: scene.asked(scene.content(kind, quorum, "abc")) for case, (kind, quorum, _) in cases.items()}
    scene.approve(plans["approved move"])
    scene.reject(plans["rejected move"])
    for case, plan in plans.items():
        Plan.objects.filter(id=plan.id).update(**cases[case][2])
    assert orders.delete_old_plans() == 3
    kept = [case for case, plan in plans.items() if Plan.objects.filter(id=plan.id).exists()]
    assert kept == ["approved move", "rejected move", "went on", "open", "can be sent again"]
    assert (Move.objects.count(), Decision.objects.filter(kind="move").count(), KeyShare.objects.count()) == (3, 3, 5)
