"""Tests of the pages that show what a move, a new key or a refresh waits for, and of the orders on them."""

from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from audit.models import Deletion, Event, Holding
from audit.names import names_of
from console.pages.plans import progress_url
from console.pages.policy_pages import page_url
from console.toolkit.lists.deletion_filters import reasons_of
from keys.models import ApiUser, KeyShare
from peers.letters.plan_kinds import End
from peers.models import Plan
from peers.plans import facts
from peers.plans.orders import plan_cancel
from reshare.engine.deletions import open_row
from reshare.models import Move, MovedKey, Reshare
from reshare.services.move_keys import UNSIGNED, move_detail
from tests.audit.console import client_of
from tests.console.at_a import decision_page, operator, progress_text
from tests.console.pages import visible
from tests.peers.plans.scene import Scene, scene

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]
TAKE_OVER, CANCEL, PAUSE = "Continue from this vertex", "Cancel this request", "Pause the reshare"


def order(client: Client, plan: Plan, change: str, **fields: str) -> str:
    return visible(client.post(progress_url(plan), {"change": change, **fields}, follow=True), "body")


def test_driver_names_whose_approval_is_missing(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "initiator", keys=2)
    scene.report(plan, "b", "ready")
    scene.report(plan, "cd", "approval")
    text = progress_text(operator, plan)
    assert text.startswith("Reshare. This vertex stays Reshare of 2 keys: c leaves and d joins.")
    assert "2 of a (this vertex), b, c → 2 of a (this vertex), b, d" in text
    missing = "Missing: the approval of a (this vertex), c and d."
    assert f"{missing} Review this reshare" in text
    assert "b stays approved c leaves operators must approve" in text
    assert "report" not in text
    assert f'href="{decision_page(plan)}"' in operator.get(progress_url(plan)).content.decode()
    overview = visible(operator.get("/console/"))
    assert (overview.count("c leaves and d joins"), overview.count(missing)) == (1, 1)
    assert "2 keys: c leaves and d joins" in visible(operator.get("/console/reshare/move/"))


def test_joiner_marks_reports_and_links_no_key(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "joining")
    assert Move.objects.get().user is None
    text = progress_text(operator, plan)
    assert "as reported by b" in text
    assert "b stays operators must approve c stays operators must approve reported by b" in text
    assert "wallet 1 waiting" in text
    assert "/change/" not in operator.get(progress_url(plan), headers={"X-Vertex-Refresh": "1"}).content.decode()


@pytest.mark.parametrize(
    ("kind", "role", "offered"),
    [
        ("move", "initiator", ["Go on without c", CANCEL]),
        ("move", "staying", [TAKE_OVER, "Go on without c", CANCEL]),
        ("move", "leaving", [TAKE_OVER, CANCEL]),
        ("move", "joining", [CANCEL]),
        ("key", "joining", [CANCEL]),
        ("refresh", "staying", [CANCEL]),
    ],
)
def test_open_request_offers_the_orders_that_can_work(
    operator: Client, scene: Scene, kind: Any, role: Any, offered: list[str]
) -> None:
    plan, viewer = scene.waiting(kind, role), client_of("viewer")
    orders = [TAKE_OVER, *(f"Go on without {name}" for name in "abcd"), CANCEL, PAUSE]
    assert [each for each in orders if each in progress_text(operator, plan)] == offered
    assert not any(each in progress_text(viewer, plan) for each in orders)
    assert viewer.post(progress_url(plan), {"change": "cancel"}).status_code == 403

    live = operator.get(progress_url(plan), headers={"X-Vertex-Refresh": "1"}).content.decode()
    assert ('data-refresh="3"' in live, "<input" in live) == (True, False)
    assert "Cancelled." in order(operator, plan, "cancel", reason="a mistake")
    assert Event.objects.get(action="plan.cancelled").data["reason"] == "a mistake"
    scene.step(plan)
    answer = operator.get(progress_url(plan))
    assert "It has ended: it was cancelled by the operator operator." in visible(answer)
    assert not any(each in visible(answer) for each in (*orders, "Missing", "Review this"))
    assert "data-refresh" not in answer.content.decode()
    assert "already ended" in order(operator, plan, "cancel")


def test_operator_goes_on_without_the_leaver(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "staying")
    assert "Nothing was changed: b is in the new quorum" in order(operator, plan, "continue", absent="b")
    text = order(operator, plan, "continue", absent="c")
    assert "reshare, without c." in text
    assert "Absent: c." in text
    assert (scene.state(plan).drives, plan.absent) == (True, [scene.ids["c"]])


def test_paused_move_leads_to_the_decision_that_continues_it(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "staying")
    scene.approve(plan)
    assert PAUSE in progress_text(operator, plan)
    assert "stop at a (this vertex)" in order(operator, plan, "pause")
    assert "Continue this paused reshare" in progress_text(operator, plan)
    assert "continue the paused reshare" in visible(operator.get(decision_page(plan)))


def reshared(moved: MovedKey, state: str, ledger: dict[str, str]) -> None:
    """Give a key of a move a reshare in this state, and the old vertices' deletions the states in `ledger`."""
    share = moved.share
    assert share is not None
    key = {"rid": share.gid, "gid": share.gid, "k": 1, "public_key": share.public_key, "began_at": timezone.now()}
    quorums = {"old_parties": share.parties, "old_threshold": 2, "new_threshold": 2, "deletions_required": 2}
    own = {"user": share.user, "identity": share.identity, "old_share": share, "role": "existing", "scheme": "ecdsa"}
    row = Reshare.objects.create(**key | quorums | own, new_parties=share.parties[:2], state=state, moved=moved)
    for party in share.parties:
        name = moved.facts["old"]["parties"][facts.keygen_id(party)]
        deletion = open_row(row, bytes.fromhex(party), share if name == "a" else None, [])
        times = {"confirmed_at": timezone.now()} if ledger[name] != "pending" else {}
        times |= {"erased_at": timezone.now()} if ledger[name] == "erased" else {}
        Deletion.objects.filter(pk=deletion.pk).update(state=ledger[name], **times)


def test_move_shows_the_ledger_of_each_key(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "staying", keys=2)
    scene.approve(plan)
    first, second = MovedKey.objects.order_by("id")
    reshared(first, "clean", dict.fromkeys("abc", "erased"))
    reshared(second, "committed", {"a": "erased", "b": "confirmed", "c": "pending"})
    text = progress_text(operator, plan)
    assert "Enough holders have confirmed. Waiting for" in text
    assert text.index("wallet 2 committed") < text.index("wallet 1 moved")
    assert "Old shares: erased at a (this vertex); confirmed at b; pending at c" in text
    assert "Old shares: erased at a (this vertex), b and c" in text
    Deletion.objects.filter(state="confirmed").update(state="erased", erased_at=timezone.now())
    Reshare.objects.filter(moved=second).update(state="complete", lost_at=timezone.now())
    text = progress_text(operator, plan)
    assert "Old shares: erased at a (this vertex) and b; written off at c" in text
    assert "the deletion of old shares" not in text
    assert [key["lost"] for key in move_detail(plan.move)["keys"]] == [False, True]


@pytest.mark.parametrize(
    ("cause", "on_move", "in_list"),
    [
        ("lost", "lost", "lost with its vertex"),
        ("stolen", "stolen", "stolen"),
        ("refused", "erasure refused", "refuses to erase"),
    ],
)
def test_share_that_is_written_off_is_shown_with_its_real_cause(operator, scene, cause, on_move, in_list):
    plan = scene.waiting("move", "staying")
    scene.approve(plan)
    reshared(MovedKey.objects.get(), "complete", {"a": "erased", "b": "erased", "c": "pending"})
    Reshare.objects.update(lost_at=timezone.now())
    left, row = Deletion.objects.get(state="pending"), Reshare.objects.get()
    about = {"key_id": row.identity_id, "party": left.party, "gid": left.gid, "origin": left.gid, "threshold": 2}
    Holding.objects.create(**about, kind="share", is_old=True, since=timezone.now(), **{f"{cause}_at": timezone.now()})
    assert f"and b; {on_move} at c" in progress_text(operator, plan)
    assert list(reasons_of([left]).values()) == [cause]
    assert f"pending {in_list}" in visible(
        operator.get(reverse("admin:audit_deletion_changelist"), {"remaining": cause})
    )


@pytest.mark.parametrize("keys", [1, 2])
def test_overview_names_whom_a_request_waits_for_and_lists_a_single_key_once(operator, scene, keys) -> None:
    plan = scene.waiting("move", "initiator", keys=keys)
    scene.approve(plan)
    scene.report(plan, "bcd", "ready")
    reshared(MovedKey.objects.order_by("id")[0], "committed", dict.fromkeys("abc", "pending"))
    text = visible(operator.get("/console/"))
    assert "Unfinished reshares" in text
    assert (text.count("to erase the old share"), "Requests in progress" in text) == (keys, keys > 1), text


def test_new_keys_and_refreshes_are_listed_with_a_fixed_number_of_queries(operator: Client, scene: Scene) -> None:
    def listed() -> tuple[str, int]:
        with CaptureQueriesContext(connection) as queries:
            text = visible(operator.get("/console/peers/plan/"))
        return text, len(queries)

    scene.reject(scene.waiting("key", "joining"))
    listed()
    before = listed()[1]
    scene.waiting("refresh", "staying")
    scene.waiting("move", "staying")
    text, queries = listed()
    assert "New ECDSA key “new wallet” with the quorum 2 of a (this vertex), b, c. failed the peer b" in text
    assert "Refresh of the key “wallet 1” with the quorum 2 of a (this vertex), b, c. waits" in text
    assert ("Reshare of" in text, queries) == (False, before)


def test_cancelled_request_is_called_cancelled(operator: Client, scene: Scene) -> None:
    lists = {"key": "/console/peers/plan/", "move": "/console/reshare/move/"}
    for plan in (scene.waiting("key", "joining"), scene.waiting("move", "staying")):
        order(operator, plan, "cancel")
        scene.step(plan)
        text, listed = progress_text(operator, plan), visible(operator.get(lists[plan.kind]))
        assert all(each in text for each in ("cancelled cancelled.", "has cancelled it", "no longer asked"))
        assert not any(each in text for each in ("failed", "refused", "must decide"))
        assert " cancelled " in listed
    assert "1 key, “wallet 1”: c leaves and d joins" in listed


def test_leavers_page_does_not_call_a_move_failed_that_others_may_have_finished(operator, scene):
    plan = scene.waiting("move", "leaving")
    scene.deliver("b", End(plan.id, plan.turn, scene.cause("b", "late")))
    text = progress_text(operator, plan)
    assert "It has ended, as b reports: the request did not finish in time. Others may have finished the move" in text
    assert ("no result here" in text, "failed" in text, text.count("Others may")) == (True, False, 1)


def test_list_tells_an_expired_move_from_a_rejected_one(operator, scene):
    expired = scene.waiting("move", "staying")
    scene.deliver("b", End(expired.id, expired.turn, scene.cause("b", "late")))
    assert "rejected" not in (state := state_in_list(operator))
    assert "ended" in state
    scene.reject(scene.waiting("move", "staying"))
    assert "rejected" in state_in_list(operator)


def state_in_list(operator):
    """Return the cell with the state of the newest move."""
    return operator.get("/console/reshare/move/").content.decode().split("field-state_badge")[1].split("</td>")[0]


def test_page_names_the_api_user_who_has_cancelled(operator, scene):
    plan, user = scene.waiting("move", "leaving"), ApiUser.objects.create(name="<i>shop</i>")
    plan_cancel(plan_id=plan.id, actor=f"user:{user.id}")
    scene.step(plan)
    for url in (progress_url(plan), f"/console/audit/decision/about/move/{plan.id}/"):
        page = operator.get(url, follow=True).content.decode()
        assert "it was cancelled by the API user &lt;i&gt;shop&lt;/i&gt;. Others may have finished" in page
        assert str(user.id) not in page


def test_initiator_is_warned_of_a_joiner_that_will_not_sign_for_it(operator: Client, scene: Scene) -> None:
    plan, warning = scene.waiting("move", "initiator"), "settings at d don't let"
    assert warning not in progress_text(operator, plan)
    scene.report(plan, "d", "ready", no_grant=True)
    assert warning in progress_text(operator, plan)


def test_skipped_leaver_is_warned_until_its_share_is_erased(operator: Client, scene: Scene) -> None:
    plan, other = scene.waiting("move", "leaving"), scene.key().share
    share = KeyShare.objects.get(planned__plan=plan)
    assert other is not None
    pages = [progress_url(plan), page_url(share), "/console/", page_url(other)]

    def warned() -> list[bool]:
        return ["probably outdated" in visible(operator.get(page)) for page in pages]

    assert not any(warned())
    scene.deliver("b", End(plan.id, 1, scene.cause("b", "went_on")))
    scene.step(plan)
    assert warned() == [True, True, True, False]
    text = progress_text(operator, plan)
    assert all(each in text for each in ("done without this vertex", "b reports", "POST /reshares/<rid>/receipts"))
    assert not any(each in text for each in ("failed", "left out", "must decide"))
    assert "done without this vertex" in visible(operator.get("/console/reshare/move/"))
    KeyShare.objects.filter(id=share.id).update(state="erased", sealed_share=None, data_key=None)
    assert not any(warned())


def test_joiner_names_an_absent_leaver_as_reported(operator: Client, scene: Scene, admin: Any) -> None:
    key = scene.key("bcd")
    plan = scene.asked(scene.content("move", "bcd", "abc", [key]), absent="d")
    party, claim = key.parties["d"].public, "d (as b reports)"
    assert names_of([party.hex()]) == {}
    scene.approve(plan)
    moved = MovedKey.objects.get()
    moved.share = scene.key("abc").share
    moved.share.parties = key.stated.parties
    reshared(moved, "complete", {"b": "erased", "c": "erased", UNSIGNED: "pending"})
    Reshare.objects.update(new_parties=[key.parties[name].public.hex() for name in "bc"])
    held = {"gid": moved.share.gid, "origin": moved.share.gid, "threshold": 2, "since": timezone.now()}
    Holding.objects.create(**held, key_id=moved.share.identity_id, is_old=True, party=party, kind="share")
    assert f"pending at {claim}" in progress_text(operator, plan)
    for page, times in {"audit/deletion/": 2, "reshare/move/": 1, "reshare/reshare/": 1, "changes/": 0}.items():
        text = visible(operator.get(f"/console/{page}"))
        assert (text.count(claim), "no peer" in text, "unverified vertex" in text) == (times, False, False), page
    [shown] = admin.call(f"GET /keys/{moved.share.id}/ledger").json()["generations"][0]["holdings"]
    assert (shown["holder"], shown["reported_holder"], shown["reported_by"]) == (None, "d", "b")
    assert admin.call("POST /ledger/lost", {"holder": "d"}).status_code == 400


@pytest.mark.parametrize("kind", ["move", "key"])
def test_result_that_a_restore_has_lost_is_not_called_left_out(operator, scene, kind):
    plan = scene.waiting(kind, "joining")
    scene.deliver("b", End(plan.id, 0, scene.cause("b", "finished")))
    scene.step(plan)
    text = progress_text(operator, plan)
    assert [each in text for each in ("reported as done", "doesn't have the result", "left out")] == [True, True, False]
