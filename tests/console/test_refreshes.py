"""Tests of the pages about refreshes and their schedule."""

from uuid import uuid4

import pytest
from django.utils import timezone

from console.pages.policy_pages import page_url
from keys.models import Policy, ProtocolSession
from reshare.engine.deletions import open_row
from reshare.models import Reshare
from tests.audit.console import client_of
from tests.console.at_a import decision_page, error_at, filled, operator, progress_text
from tests.console.pages import visible
from tests.console.reshare_rows import erase_all_but_c
from tests.peers.plans.scene import scene
from tests.peers.plans.test_inherited_schedule import joining
from tests.peers.plans.test_schedule import aged, back_up, refuse, started

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]


def test_refresh_is_done_only_when_all_old_shares_are_erased(operator, scene):
    key, now, room = scene.key(), timezone.now(), str(uuid4())
    share, plan = key.share, scene.asked(scene.content("refresh", "abc", "abc", [key]))
    session = ProtocolSession.objects.create(kind="reshare", share=share, room=room, deadline=now)
    attempt = {
        "rid": share.gid,
        "gid": share.gid,
        "k": 1,
        "digest": bytes(32),
        "public_key": share.public_key,
        "began_at": now,
    }
    quorums = {"old_parties": share.parties, "old_threshold": 2, "new_threshold": 2, "deletions_required": 2}
    own = {"user": share.user, "identity": share.identity, "old_share": share, "new_share": scene.key().share}
    row = Reshare.objects.create(**attempt | quorums | own, scheme="ecdsa", state="complete", session=session)
    for party in share.parties:
        open_row(row, bytes.fromhex(party), None)
    erase_all_but_c(key, row)
    plan.keys.update(done=True, room=room)
    scene.step(plan)
    assert "Waiting for c to erase the old share" in progress_text(operator, plan)
    remain = "old shares remain"
    for state, word in {"committed": remain, "complete": remain, "aborted": "aborted", "clean": "done"}.items():
        Reshare.objects.update(state=state)
        for text in (progress_text(operator, plan), visible(operator.get("/console/peers/plan/"))):
            assert (word in text, "done" in text) == (True, state == "clean")
    Reshare.objects.update(state="complete", lost_at=now)
    for text in (progress_text(operator, plan), visible(operator.get("/console/peers/plan/"))):
        assert ("old share written off" in text, "Waiting" in text) == (True, False)


def test_keys_page_says_when_its_refresh_is_due_or_why_it_is_not_made(operator, scene):
    young, old = aged(scene, 1), aged(scene, name="<b>old")
    assert "Every 30 days. The next refresh is due on" in visible(operator.get(page_url(young.share)))
    [plan] = started()
    assert "Asked by this vertex's schedule." in progress_text(operator, plan)
    refuse(scene, plan)
    assert "overdue. The last attempt failed: a policy at b" in visible(operator.get(page_url(old.share)))
    back_up(old)
    assert "backup at c obsolete" in visible(operator.get(page_url(old.share)))
    assert "Most overdue: <b>old." in visible(operator.get(page_url(old.share.policy)))


def test_form_shortens_a_schedule_and_proposes_its_end(operator, scene, settings):
    settings.VERTEX_TWO_PERSON = True
    operator.post("/console/keys/policy/add/", {"name": "p", "no_rules": "on", "refresh_every_days": "30"})
    url = f"/console/keys/policy/{scene.key(policy=Policy.objects.get()).share.policy_id}/schedule/"
    assert filled(operator.get(url))["refresh_every_days"] == ["30"]
    for wrong in ("0", "1.5", "3651"):
        assert error_at(operator.post(url, {"refresh_every_days": wrong}), "refresh_every_days")
    assert client_of("viewer").post(url, {"refresh_every_days": "1"}).status_code == 403
    assert "refreshed every 7 days" in visible(operator.post(url, {"refresh_every_days": "7"}, follow=True))
    text = visible(operator.post(url, {"confirms_refresh": "on"}, follow=True))
    assert "Fewer refreshes: only on request instead of every 7 days." in text
    assert "New permission: in a refresh" in text
    assert Policy.objects.values_list("refresh_every_days", "confirms_refresh").get() == (7, False)


def test_joiners_operators_read_the_schedule_and_its_grant(operator, scene):
    text = visible(operator.get(decision_page(joining(scene, [(30, True)] * 3))))
    assert "1 key, refreshed every 30 days. A refresh deletes old shares without an operator." in text
