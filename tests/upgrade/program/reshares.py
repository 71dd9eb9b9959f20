"""Reshares in which vertex a leaves a 2-of-3 key: one is complete, and one has only the first of its two votes."""

from tests.upgrade.checks import PATIENCE, contains, same, until


def fill(world):
    kept = world.kept
    with world.check("a reshare completes"):
        kept.completed = _reshare(world, "bip340")
        _confirm(world, kept.completed, "ab")
        _wait_until_clean(world, kept.completed)
    with world.check("a reshare gets one vote, and waits for the second"):
        kept.waiting = _reshare(world, "ecdsa")
        _confirm(world, kept.waiting, "a")
        until(lambda: [view.confirmed for view in world.quorum.progress(kept.waiting.rid).views.values()], [1, 1, 1])


def use(world):
    kept = world.kept
    with world.check("the completed reshare: only its new quorum signs, and its receipts are accepted"):
        _assert_only_new_quorum_signs(world, kept.completed)
        copied = world.quorum.copy_receipts(kept.completed.rid).all("receipts")
        same(set(copied), {"a", "b", "c"})
    with world.check("the waiting reshare still lacks a vote, and only its old quorum signs"):
        progress = world.quorum.progress(kept.waiting.rid)
        same((progress.state, progress.confirmed), ("voting", 1))
        same((progress.new_vertices, progress.informed), ({"b", "c"}, set()))
        contains(progress.waiting_for, "1 more")
        contains(world.quorum.unfinished_reshares(), kept.waiting.rid)
        world.sign(kept.waiting.old, "ab")
        same({error.err_type for error in world.refusals(kept.waiting.new, "bc").values()}, {"reshare_not_complete"})
    with world.check("the second vote completes it: the new quorum signs, and the old one can't"):
        _confirm(world, kept.waiting, "b")
        _wait_until_clean(world, kept.waiting)
        _assert_only_new_quorum_signs(world, kept.waiting)
    for scheme, key in kept.keys.items():
        with world.check(f"{scheme}: the release's key is reshared, and only its new quorum signs"):
            reshared = world.reshare(key, ["b", "c"])
            _confirm(world, reshared, "ab")
            _wait_until_clean(world, reshared)
            _assert_only_new_quorum_signs(world, reshared)


def _reshare(world, scheme):
    key = world.quorum.keygen(scheme, 2, ["a", "b", "c"])
    return world.reshare(key, ["b", "c"])


def _confirm(world, reshared, at):
    world.quorum.confirm(reshared.rid, list(at), reason="a leaves", patience=PATIENCE).all("confirm")


def _wait_until_clean(world, reshared):
    *_, last = world.quorum.watch(reshared.rid, timeout=PATIENCE, clean=True)
    same((last.complete, last.clean, last.deleted), (True, True, 3))
    until(lambda: world.dialect.reload(world.quorum, reshared.new).states, {"b": "active", "c": "active"})


def _assert_only_new_quorum_signs(world, reshared):
    world.sign(reshared.new, "bc", public_key=reshared.old.public_key)
    refusals = {name: error.err_type for name, error in world.refusals(reshared.old, "ab").items()}
    same(refusals, {"a": "share_erased", "b": "share_erased"})
