"""Signatures that need an operator of vertex a: one is still open, one is approved, and one is denied."""

from tests.upgrade.checks import same
from tests.upgrade.program.policies import assert_refused_by, policy_with

OPEN, APPROVED, DENIED = MESSAGES = (b"open", b"approved", b"denied")


def fill(world):
    kept, dialect = world.kept, world.dialect
    with world.check("three calls wait for an operator, who approves one and denies one"):
        kept.guarded = world.quorum.keygen("ed25519", 2, ["a", "b"])
        policy_id = policy_with(world, "operator_approval", {"actions": ["sign"]})
        world["a"].attach_policy_to_key(policy_id, kept.guarded.at("a").key_id)
        for message in MESSAGES:
            _assert_refused(world, message)
        kept.call_ids = {message: call_id for message, (call_id, _) in dialect.waiting_calls(world["a"]).items()}
        same(dialect.approve(world["a"], kept.call_ids[APPROVED]), dialect.STATES["approved"])
        same(dialect.deny(world["a"], kept.call_ids[DENIED]), dialect.STATES["denied"])


def use(world):
    kept, dialect = world.kept, world.dialect
    with world.check("the three calls are listed with their ids and states"):
        expected = {message: (kept.call_ids[message], dialect.STATES[message.decode()]) for message in MESSAGES}
        listed = dialect.waiting_calls(world["a"])
        same({message: listed[message] for message in MESSAGES}, expected)
    with world.check("the approved call passes, and no other"):
        world.sign(kept.guarded, "ab", APPROVED)
        _assert_refused(world, b"another")
    with world.check("the denied call stays denied, and no operator is asked again"):
        _assert_refused(world, DENIED)
        same(dialect.waiting_calls(world["a"])[DENIED], (kept.call_ids[DENIED], dialect.STATES["denied"]))
    with world.check("the open call is approved under its old id, and passes"):
        _assert_refused(world, OPEN)
        same(dialect.approve(world["a"], kept.call_ids[OPEN]), dialect.STATES["approved"])
        world.sign(kept.guarded, "ab", OPEN)


def _assert_refused(world, message):
    assert_refused_by("operator_approval", world.refusals(world.kept.guarded, "ab", message))
