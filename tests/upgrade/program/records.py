"""The things that the program shares with operators: a backup, a webhook, a reshare to decide, the proof of a move."""

import json
from dataclasses import replace
from types import SimpleNamespace

from vertex_client import Vertex

from tests.upgrade.checks import PATIENCE, same, until


def fill(world):
    kept = world.kept
    with world.check("a share is backed up"):
        key = kept.backed_up = world.quorum.keygen("ed25519", 2, ["a", "c"])
        kept.backup = world.dialect.backup(world["a"], key, key.at("a").key_id)
    with world.check("a webhook is created"):
        kept.webhook = world["a"].create_webhook(f"http://{world.setup['webhook_host']}/hooks", ["deletion.erased"])
        world.hand_over("webhook_secret", kept.webhook.secret)
    with world.check("a reshare in which a replaces b waits for the operators of c"):
        kept.proposed = world.reshare(world.quorum.keygen("ed25519", 2, ["b", "c"]), ["a", "c"])
        until(lambda: world["c"].reshare(kept.proposed.rid).stored, 2)
        world.hand_over("reshare_id", world["c"].reshare(kept.proposed.rid).reshare_id)
    if world.dialect.moves:
        with world.check("a key is moved, and the proof is written"):
            _move(world, world.quorum.keygen("ed25519", 2, ["a", "b"]))
            world.hand_over("proof", world.dialect.proof(world.quorum, "a"))


def request_move(world):
    """Request a move of the key that `tests.upgrade.ledgers` has backed up."""
    handed = json.loads((world.folder / "backed-up.json").read_text())
    quorum = world.quorum_of({name: SimpleNamespace(api_key=each) for name, each in handed["api_keys"].items()})
    progress = next(quorum.move([quorum.find(handed["public_key"])], "a", "a", timeout=PATIENCE))
    same(sorted(progress.undecided), ["a", "b", "c"])


def use(world):
    kept = world.kept
    with world.check("the backup is restored at another vertex, and signs"):
        key, backup = kept.backed_up, kept.backup
        restored = world["b"].restore_share(key.scheme, key_share=backup.key_share, export_type=backup.export_type)
        same(world["b"].agree_to_share(restored.key_id, reason="b replaces a").agreed, True)
        share = replace(key.at("a"), vertex="b", key_id=restored.key_id)
        world.sign(replace(key, shares=(share, key.at("c"))), "bc")
    with world.check("the webhook is unchanged, and accepts a test message"):
        found = world["a"].webhook(kept.webhook.webhook_id)
        same((found.url, found.events, found.disabled_at), (kept.webhook.url, kept.webhook.events, None))
        world["a"].test_webhook(found.webhook_id)
    with world.check("the reshare that the operators of c have confirmed completes, and its new shares sign"):
        until(lambda: world.quorum.reload(kept.proposed.new).states, {"a": "active", "c": "active"})
        world.sign(kept.proposed.new, "ac")
    with world.check("a move of a share with a backup is approved without a statement about it, and completes"):
        key = world.quorum.keygen("ed25519", 2, ["a", "b"])
        world.dialect.backup(world["a"], key, key.at("a").key_id)
        _move(world, key)


def _move(world, key):
    """Give a key new shares at the same vertices, with a move."""
    for progress in world.quorum.move([key], "a", "a", timeout=PATIENCE):
        for name in progress.undecided:
            for line in world[name].each(Vertex.moves()):
                if line.state == "waiting":
                    world[name].approve_move(line.move_id, reason="routine refresh")
    same(progress.stages, {"moved": 1})
    key_id = key.at("a").key_id
    until(lambda: [each.state for each in world["a"].each(Vertex.reshares()) if each.old_key_id == key_id], ["clean"])
