"""The changes of plans for tests/reshare/test_events_fail.py. Each function prepares one call, and returns it."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from django.test import override_settings

from keys.shares.kits import record_kit
from mpc.wire import encode
from peers.kits import custodians, files
from peers.models import Plan, RefreshTry, StandingApproval
from peers.plans import orders, standing
from peers.plans.decisions import terms_set
from peers.plans.state import PlanState, changing
from peers.schedule.starting import record_outcome
from peers.schedule.status import Cause, Obstacle
from tests.peers.kits import made
from tests.peers.plans.scene import OWN, Scene
from tests.reshare.full_disk import Act


@contextmanager
def _captured(scene: Scene | None = None) -> Iterator[Scene]:
    with override_settings(VERTEX_NAME=OWN, VERTEX_TWO_PERSON=False), pytest.MonkeyPatch.context() as patching:
        yield (scene or Scene()).capture(patching)


def _in_scene(prepare: Callable[[Scene], Act]) -> Callable[[], Act]:
    def prepared() -> Act:
        with _captured() as scene:
            return _captured(scene)(prepare(scene))

    return prepared


def _in_step(plan: Plan, change: Callable[[PlanState], object]) -> Act:
    def call() -> None:
        with changing(plan.id) as state:
            assert state is not None
            change(state)

    return call


def _asked(scene: Scene) -> Act:
    question = scene.question(scene.content("move", "abc", "abd"))
    return lambda: scene.deliver("b", question)


def _refused(scene: Scene) -> Act:
    question = scene.question(scene.content("key", "", "abc"), signature=None)
    return lambda: scene.deliver("b", question)


def _cancelled(scene: Scene) -> Act:
    plan = scene.waiting("key", "initiator")
    return lambda: orders.plan_cancel(plan_id=plan.id, actor="admin")


def _ended(scene: Scene) -> Act:
    plan = scene.waiting("key", "joining")
    orders.plan_cancel(plan_id=plan.id, actor="admin")
    return lambda: scene.step(plan)


def _continued(scene: Scene) -> Act:
    plan = scene.waiting("move", "staying")
    return lambda: orders.plan_continue(plan_id=plan.id, absent=["c"], actor="admin")


def _standing_created(scene: Scene) -> Act:
    plan = scene.waiting("key", "joining")
    scene.approve(plan)
    return _in_step(plan, lambda state: standing.standing_create(state, keys_a_day=5, actor="admin"))


def _with_standing(scene: Scene) -> StandingApproval:
    plan = scene.waiting("key", "joining")
    terms_set(subject=str(plan.id), actor="admin", keys_a_day=5)
    scene.approve(plan)
    return StandingApproval.objects.get()


def _standing_used(scene: Scene) -> Act:
    plan = scene.waiting("key", "joining")
    _with_standing(scene)
    return _in_step(plan, standing.use_standing)


def _standing_ended(scene: Scene) -> Act:
    row = _with_standing(scene)
    return lambda: standing.standing_end(standing_id=row.id, actor="admin")


def _skipped(scene: Scene) -> Act:
    share = scene.key().share
    last = RefreshTry.objects.create(key_id=share.identity_id, share_id=share.id, again_at=share.created_at)
    return lambda: record_outcome(share, last, Obstacle(Cause.MOVE, "a move of this key is open"))


def _enrolled(scene: Scene) -> Act:
    fields = made.enrolment()
    return lambda: custodians.custodian_enrol(**fields, actor="admin")


def _removed(scene: Scene) -> Act:
    made.approved(scene)
    return lambda: custodians.custodian_remove(name="safe1", actor="admin")


def _released(scene: Scene) -> Act:
    run = made.Run(scene, made.approved(scene))
    record_kit(encode(run.certificate()))  # which has an event of its own
    return run.release


def _downloaded(scene: Scene) -> Act:
    made.Run(scene, made.approved(scene)).release().finish()
    return lambda: files.download(files.stored_kits(), actor="admin")


PLAN_CHANGES: dict[str, Callable[[], Act]] = {
    "custodian.enrolled": _in_scene(_enrolled),
    "custodian.removed": _in_scene(_removed),
    "kit.released": _in_scene(_released),
    "kit.stored": _in_scene(lambda scene: made.Run(scene, made.approved(scene)).release().finish),
    "kit.downloaded": _in_scene(_downloaded),
    "plan.asked": _in_scene(_asked),
    "plan.refused": _in_scene(_refused),
    "plan.cancelled": _in_scene(_cancelled),
    "plan.ended": _in_scene(_ended),
    "refresh.skipped": _in_scene(_skipped),
    "move.continued": _in_scene(_continued),
    "standing_approval.created": _in_scene(_standing_created),
    "standing_approval.used": _in_scene(_standing_used),
    "standing_approval.ended": _in_scene(_standing_ended),
}
