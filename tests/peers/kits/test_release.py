"""Tests of a kit's session: what stops the release of this vertex's part, and how often a plan tries."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.utils import timezone
from msgspec.structs import replace

from audit.models import Kit
from console.pages.plans import _live_kits, lines_of
from keys.models import KeyShare, Operation, ProtocolSession
from keys.safeguards import stopping
from keystore import keystore
from mpc.wire import encode
from peers.kits import checks
from peers.kits.custodians import custodian_remove
from peers.models import Custodian, KitFile, Plan, PlannedKey
from peers.plans.orders import plan_cancel
from peers.services.suspending import peer_suspend
from tests.mpc.kits import request_for
from tests.peers.kits.made import Run, approved, driven, start
from vertex.errors import ApiError

pytestmark = pytest.mark.long
PAST = timezone.now() - timedelta(days=1)
CHANGES = {
    "is stopped": lambda run: stopping.stop(actor="admin", reason=""),
    "share is suspended": lambda run: KeyShare.objects.update(suspended="restored"),
    "card of c, or has suspended": lambda run: peer_suspend(name="c", actor="admin"),
    "was exported": lambda run: KeyShare.objects.update(exported_at=PAST),
    "cancelled by admin": lambda run: plan_cancel(plan_id=run.plan.id, actor="admin"),
    "a reshare of this": lambda run: KeyShare.objects.update(state="retiring"),
    "reshare of this key is in progress": lambda run: ProtocolSession.objects.create(
        kind="reshare", share=run.share, deadline=PAST
    ),
    "has removed them": lambda run: custodian_remove(name="safe2", actor="admin"),
    "different owner": lambda run: Custodian.objects.update(owner=None),
    "finish in time": lambda run: Plan.objects.update(deadline=PAST),
    "have not approved": lambda run: Plan.objects.update(approved_at=None),
    "ended the request": lambda run: PlannedKey.objects.update(room="another"),
    "was revoked": lambda run: Plan.objects.update(token="gone"),
}


def test_change_after_the_consent_stops_the_release(scene):
    run = Run(scene, approved(scene))
    run.consent()
    [consent] = keystore().journal.list("kit")
    for error, change in CHANGES.items():
        with transaction.atomic():
            change(run)
            for checkpoint in (run.consent, run.release):
                with pytest.raises(ApiError, match=error):
                    checkpoint()
            assert (keystore().journal.list("kit"), Kit.objects.count(), KitFile.objects.count()) == (
                [consent],
                0,
                0,
            ), error
            transaction.set_rollback(True)
    run.release()
    assert keystore().journal.list("kit/") == [f"kit/{Kit.objects.get().id}"] == [f"kit/{run.header.id.hex()}"]


def test_header_must_equal_the_approved_plan(scene):
    run = Run(scene, approved(scene))
    points = run.header.feldman
    for change in (
        {"threshold": 1},
        {"custodians": request_for(2, "ABB").custodians},
        {"custodians": request_for(2, "ABC-").custodians},
        {"scheme": "bip340"},
        {"gid": bytes(32)},
        {"parties": run.header.parties[:2]},
        {"feldman": points[::-1]},
        {"feldman": (*points, points[1])},
    ):
        with pytest.raises(ApiError, match="header doesn't match"):
            run.consent(**change)


def test_restored_database_allows_two_releases_in_all_and_one_for_each_session(scene):
    plan = approved(scene)
    for _ in range(2):
        with transaction.atomic():
            run = Run(scene, plan).release()
            with pytest.raises(ApiError, match="for one approval"):
                run.release()
            transaction.set_rollback(True)
    with pytest.raises(ApiError, match="for one approval"):
        Run(scene, plan).consent()
    assert len(keystore().journal.list("kit/")) == 2


def next_run(scene, plan):
    PlannedKey.objects.exclude(tried_at=None).update(tried_at=PAST)
    scene.report(plan, "bc", "ready")
    return Run(scene, plan)


def test_retry_succeeds_and_the_result_names_the_kit_of_the_failed_attempt(scene):
    plan = driven(scene)
    next_run(scene, plan).fail()
    (failed := next_run(scene, plan).release()).fail()
    (last := next_run(scene, plan).release()).finish()
    scene.report(plan, "bc", "ready", done=[0])
    assert Operation.objects.get().result == {
        "plan_ids": [str(plan.id)],
        "kits": {last.header.public_key.hex(): last.header.id.hex()},
        "failed": {},
        "unfinished": [failed.header.id.hex()],
    }


def test_plan_ends_after_two_failures_that_follow_a_release(scene):
    plan = driven(scene)
    for _ in range(2):
        next_run(scene, plan).release().fail()
    assert Operation.objects.get().result["err_msg"].endswith("in the ledger: 2")


def test_kit_that_a_peer_has_stored_is_not_made_again(scene):
    next_run(scene, plan := driven(scene)).release().fail()
    scene.report(plan, "c", "ready", done=[0])
    assert "c reports" in Operation.objects.get().result["err_msg"]


def test_key_whose_certificates_would_not_fit_into_a_reshare_gets_no_kit(scene, monkeypatch):
    run = Run(scene, approved(scene))
    monkeypatch.setattr(checks, "MAX_NAMED_BYTES", 2 * len(encode(run.certificate())) - 1)
    checks.record_consent(replace(run.header, sid=bytes(32)))
    run.consent()
    checks.record_consent(replace(run.header, threshold=3))  # another party may have completed its certificate
    with pytest.raises(ApiError, match="number of kits"):
        run.consent()


def replace_share(**changes):
    share = KeyShare.objects.get()
    KeyShare.objects.update(state="superseded")
    vars(share).update(id=None, predecessor_id=share.id, gid=b"n" * 32, generation=2, state="active", **changes)
    share.save(force_insert=True)
    return share


def test_plan_waits_for_a_refresh_at_each_vertex_and_goes_on_with_the_new_share(scene):
    plan = driven(scene)
    KeyShare.objects.update(state="retiring")
    scene.report(plan, "bc", "ready")
    scene.report(plan, "c", "ready", busy=[0])
    new = replace_share()
    assert scene.step(plan).keys[0].row.attempts == 0
    assert next_run(scene, plan).release().share == new


@pytest.mark.parametrize(
    ("here", "at_c", "waits"), [("retiring", [], True), ("active", [0], True), ("active", [], False)]
)
def test_console_says_why_an_approved_kit_waits(scene, here, at_c, waits):
    plan = driven(scene)
    KeyShare.objects.update(state=here)
    scene.report(plan, "b", "ready")
    scene.report(plan, "c", "ready", busy=at_c)
    [line] = lines_of(Plan.objects.all())
    [key] = _live_kits(scene.state(plan))["keys"]
    assert ["no open reshare" in text for text in (line["detail"], key["reason"])] == [waits, waits]


@pytest.mark.parametrize("change", [{"threshold": 3}, {"parties": ["00" * 32] * 3}], ids=["threshold", "parties"])
def test_approval_does_not_pass_to_another_quorum(scene, change):
    plan = approved(scene)
    replace_share(**change)
    assert [start(scene, plan)] == scene.declined
    assert "quorum has changed" in scene.state(plan).keys[0].refusal.text
