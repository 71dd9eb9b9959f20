"""Tests of the list of reshares."""

import re
from copy import copy
from secrets import token_bytes
from uuid import uuid4

import pytest
from django.db import connection
from django.db.models import OuterRef, Subquery
from django.utils import timezone
from django.utils.html import strip_tags

from audit.models import Deletion
from audit.services import OperatorAnswer, reject
from console.pages import changes
from console.pages.plans import progress_url
from console.pages.policy_pages import page_url
from keys.models import KeyShare, Operator
from peers.letters.plan_kinds import End
from peers.models import Plan
from reshare.models import Move, Reshare
from tests.audit.console import PASSWORD, client_of
from tests.console.at_a import operator
from tests.console.pages import visible
from tests.console.reshare_rows import reshare
from tests.node.test_growth import Rows
from tests.peers.plans.scene import scene
from tests.reshare.attempts import Attempt, old_quorum

__all__ = ["operator", "scene"]
pytestmark = pytest.mark.long
LIST, QUORUM = "/console/changes/", "with the quorum 2 of a (this vertex), b, c."
ONLY_C = "The new shares can sign. Waiting for c to erase the old share."


def listed(client, **query):
    lines = client.get(LIST, query).context["lines"]
    texts = (strip_tags(f"{line.heading} [{line.state}] {line.missing}").strip() for line in lines)
    return [re.sub(" since .* UTC", "", text) for text in texts]


def urls(client, **query):
    return [line.url for line in client.get(LIST, query).context["lines"]]


@pytest.mark.parametrize("in_rooms", [False, True])
def test_move_has_one_line_and_is_done_only_after_the_last_erasure(operator, scene, in_rooms):
    key = scene.key(name="Treasury", generation=2)
    plan = scene.asked(scene.content("move", "abc", "abd", [key]))
    heading = "Reshare of the key “Treasury”: c leaves and d joins."
    assert listed(operator) == [f"{heading} [deciding] Missing: the approval of a (this vertex), b, c and d."]
    scene.approve(plan)
    for state in ("aborted", "complete"):
        reshare(key, state, moved=plan.move.keys.get())
    plan.keys.update(done=True)
    Plan.objects.update(ended_at=timezone.now())
    if in_rooms:
        plan.delete()
    [line] = listed(operator)
    assert line.startswith("Reshare of the key “Treasury”: c leaves")
    assert line.endswith(f"[old shares remain] {ONLY_C}")
    Deletion.objects.update(state="erased", erased_at=timezone.now())
    Reshare.objects.filter(state="complete").update(state="clean")
    assert [each.endswith("[done]") for each in listed(operator, q="treas")] == [True]


def test_move_without_this_vertex_stands_for_the_reshare_that_receipts_report(operator, scene):
    key = scene.key(generation=2)
    plan = scene.asked(scene.content("move", "abc", "bcd", [key]))
    scene.deliver("b", End(plan.id, 1, scene.cause("b", "went_on")))
    reshare(key, session=None)
    [line] = listed(operator)
    assert line.endswith("[done without this vertex] Missing: the deletion of old shares at this vertex.")


def test_refresh_stands_for_its_attempts_but_not_for_a_reshare_in_a_room(operator, scene):
    key = scene.key(name="Treasury", generation=2)
    plan = scene.asked(scene.content("refresh", "abc", "abc", [key]))
    _, last = (reshare(key, state, {"actor": "peer:b"}) for state in ("aborted", "complete"))
    plan.keys.update(done=True, room=last.session.room)
    scene.step(plan)
    reshare(key, "waiting", new_parties=[each for each in key.share.parties if each != key.parties["c"].public.hex()])
    refresh = f"Refresh of the key “Treasury” {QUORUM}"
    lines = [
        "Reshare of the key “Treasury”: c leaves. [waiting] Missing: the other holders must join the room.",
        f"{refresh} [old shares remain] {ONLY_C}",
    ]
    assert listed(operator) == lines
    plan.delete()
    assert listed(operator) == [*lines, f"{refresh} [aborted]"]


def test_new_key_has_one_line_before_and_after_its_plan_is_deleted(operator, scene):
    plan = scene.waiting("key", "joining")
    plan.keys.update(share=scene.key(name="new wallet").share, done=True)
    Plan.objects.update(ended_at=timezone.now())
    for _ in range(2):
        assert listed(operator) == [f"New ECDSA key “new wallet” {QUORUM} [done]"]
        Plan.objects.all().delete()


def test_change_with_several_parties_at_this_vertex_has_one_line(vertex, operators):
    old_quorum()
    Attempt("abd").run_until_stored()
    vertex.party("unused")
    assert [line.split()[0] for line in listed(client_of("viewer"))] == ["Reshare", "New"]


def test_search_finds_changes_also_of_keys_that_this_vertex_lacks(operator, scene, monkeypatch):
    cold, foreign = scene.key(name="<b>Cold</b> Trésor"), scene.key("bcd", name="Their fund")
    hot = [page_url(scene.key(name=f"Hot {number}").share) for number in range(2)]
    in_room, joins = reshare(cold), scene.asked(scene.content("move", "bcd", "abc", [foreign]))
    new = scene.waiting("key", "joining")
    for text, wanted in {
        "TRÉSOR": [page_url(in_room), page_url(cold.share)],
        cold.stated.public_key: [page_url(in_room), page_url(cold.share)],
        "their FUND": [progress_url(joins)],
        foreign.stated.public_key: [progress_url(joins)],
        joins.id.hex: [progress_url(joins)],
        "new wallet": [progress_url(new)],
        "[(\\ *": [],
    }.items():
        assert urls(operator, q=text) == wanted, text
    assert urls(operator, kind="move") == [progress_url(joins)]
    assert "“<b>Cold</b> Trésor”" in visible(operator.get(LIST))
    monkeypatch.setattr(changes, "MOST_KEYS", 1)
    assert urls(operator, q="hot") == hot[1:]
    assert "more of the name" in visible(operator.get(LIST, {"q": "hot"}))


def test_pages_skip_and_repeat_no_change_although_times_are_equal(operator, scene, monkeypatch):
    for kind in ("move", "refresh"):
        scene.waiting(kind, "staying")
        reshare(scene.key())
    now = timezone.now()
    for model in (Move, Reshare, KeyShare):
        model.objects.update(created_at=now)
    whole, paged, link = urls(operator), [], "?"
    monkeypatch.setattr(changes, "PAGE", 2)
    while link and len(paged) <= len(whole):
        shown = operator.get(LIST + link).context
        paged, link = paged + [line.url for line in shown["lines"]], shown["older"]
    assert (paged, len(set(whole))) == (whole, 8)


def test_bad_query_and_operator_without_a_group_are_refused(operator):
    for query in ({"kind": "x"}, {"before": "yesterday"}, {"state": "done"}, {"q": "x" * 1001}):
        assert operator.get(LIST, query).status_code == 400
    Operator.objects.create_user(username="new", password=PASSWORD, is_staff=True)
    assert client_of("new").get(LIST).status_code == 403


def copies(row, number, **columns):
    """Store copies of a row with new ids. `columns` has a function of the copy's number for each other difference."""
    made = [copy(row) for _ in range(number)]
    for index, each in enumerate(made):
        each.pk = None if isinstance(row.pk, int) else uuid4()
        for name, value in columns.items():
            setattr(each, name, value(index))
    return type(row).objects.bulk_create(made)


def test_growth_of_all_four_tables_leaves_few_rows_to_read(operator, scene):
    many, key = 3_000, scene.key(name="Busy")
    reshare(scene.key(name="Reserve"))
    plan = scene.asked(scene.content("refresh", "abc", "abc", [key]))
    row, unique = reshare(key, "clean", {"actor": "peer:b"}), lambda _: token_bytes(32)
    parties = copies(key.share.identity, many, public=unique)
    own = {"identity_id": lambda n: parties[n].id}
    shares = copies(key.share, many, gid=unique, public_key=unique, **own)
    sessions = copies(row.session, many, share_id=lambda n: shares[n].id)
    plans = copies(plan, many, ended_at=lambda _: timezone.now())
    copies(plan.keys.get(), many, plan_id=lambda n: plans[n].id, share_id=lambda n: shares[n].id, done=bool)
    copies(row, many, rid=unique, old_share_id=lambda n: shares[n].id, session_id=lambda n: sessions[n].id, **own)
    began = Plan.objects.filter(keys__share=OuterRef("old_share")).values("created_at")
    Reshare.objects.filter(state="clean").update(created_at=Subquery(began))
    moved = scene.waiting("move", "staying").move.keys.get()
    moves = copies(moved.move, many)
    keys = copies(moved, many, move_id=lambda n: moves[n].id, share_id=lambda n: shares[n].id)
    copies(row, many, rid=unique, moved_id=lambda n: keys[n].id, session_id=lambda _: None, **own)
    connection.cursor().execute("ANALYZE; SET LOCAL enable_seqscan = off")
    read = {}
    for query in ("", "q=Reserve", "kind=refresh", "kind=key"):
        rows = Rows()
        assert operator.get(f"{LIST}?{query}").context["lines"]
        read[query] = rows.read
    assert max(read.values()) < many, read


def test_company_finds_its_moves(operator, scene):
    scene.waiting("move", "initiator")
    assert urls(operator, q="D") == urls(operator, kind="move") != []


def test_search_finds_the_reasons_of_requests_and_decisions(operator, scene):
    asked = scene.asked(scene.content("refresh", "abc", "abc", [scene.key()], reason="Laptop stolen"))
    decided = scene.asked(scene.content("move", "abc", "abd", [scene.key()]))
    reject(kind="move", subject=str(decided.id), answer=OperatorAnswer("admin", "Contract unsigned"))
    assert (urls(operator, q="laptop"), urls(operator, q="unsigned")) == (
        [progress_url(asked)],
        [progress_url(decided)],
    )
