"""The oracle for the end of a history: when the faults end, operators who follow the pages get a signature.

Lost files and disks stay lost. The key must be usable if enough shares of a generation and their identity keys aren't.
If only rescue backups give the key, that needs an excuse.
"""

from collections import defaultdict
from contextlib import suppress

from keys.models import KeyShare, Receipt
from keys.shares.identities import identity_open
from keys.shares.storage import pairs_open, share_open
from mpc.identity import encode_keygen_id
from mpc.schemes import group_of
from tests.reshare.ledger.sites import NAMES
from tests.reshare.possession.matrix import UNREADABLE, Stored, _may_sign, signs
from tests.reshare.rescue import recover_key
from tests.reshare.simulator import faults, operators, renewals, requests
from tests.reshare.simulator.advice import follow_pages, rounds
from tests.reshare.simulator.destruction import last_loss
from tests.reshare.simulator.evidence import Risk, excuse_for


def end_faults(world):
    machines = world.machines
    machines.crash_in.clear()
    machines.places.clear()
    machines.locked_out.clear()
    faults.fix_relay(world)
    latest = max(machines.offsets.values())
    for name, offset in machines.offsets.items():
        if offset != latest:
            world.truth.evidence.clock_steps[name].append((world.truth.time, latest - offset))
    machines.offsets = dict.fromkeys(NAMES, latest)
    for name in NAMES:
        world.network.release(name, backwards=False)
        faults.come_back(world, at=name)
        if name in world.truth.damaged:
            world.restart(name)
    world.settle()
    renewals.accept_cards(world, at=NAMES)
    world.wait(61)


def check_recovery(world):
    for number, public_key in enumerate(world.truth.keys, 1):
        if not _usable_quorums(world, public_key) or _recover(world, number, public_key):
            continue
        if rescued := _rescue(world, number, public_key):
            world.truth.rescues += 1
            excuse = _excuse_for_rescue(world, world.truth.attempts[rescued[0].rid])
            world.truth.excuse_or_violate(excuse, "only a rescue saves a key whose reshare could complete", rescued[0])
        elif _usable_quorums(world, public_key):  # or else the product has destroyed it meanwhile, which was judged
            shares = [(name, row.generation, row.state, row.suspended) for name, row in _rows(world, public_key)]
            signature = f"intact shares are out of reach{_circumstances(world.truth)}"
            world.truth.violate(signature, f"key {number}: {shares}")


def _circumstances(truth):
    """Return words that keep different causes apart in a run's summary."""
    lacks_pair = any(file in truth.originals for share in truth.shares.values() for file in share.pair_files)
    is_half_erased = any(0 < len(attempt.accepts) < attempt.needed for attempt in truth.attempts.values())
    return (" after a first erasure" if is_half_erased else "") + (", with a lost pair state" if lacks_pair else "")


def _rows(world, public_key):
    for name in world.online:
        world.enter(name)
        for row in KeyShare.objects.filter(public_key=public_key).exclude(sealed_share=None).select_related("identity"):
            yield name, row


def _open_shares(world, public_key):
    """Return the shares that open together with their identity keys, by generation and party."""
    found = defaultdict(dict)
    for _, row in _rows(world, public_key):
        with suppress(*UNREADABLE):
            stored = Stored(identity_open(row.identity), share_open(row), dict(pairs_open(row)), _may_sign(row))
            found[bytes(row.gid)][stored.share.identity] = stored
    return found


def has_identity(world, share):
    """Return whether no fault has taken the identity key of a share's holder."""
    if share.identity_file in world.truth.destroyed_files:
        return True  # the product has no excuse for that
    return not world.truth.is_gone(share.party) and bool(share.identity_file and share.identity_file.exists())


def is_usable(world, share):
    return world.truth.is_intact(share) and has_identity(world, share)


def _usable_quorums(world, public_key):
    quorums = world.truth.quorums(public_key)
    return [shares for shares in quorums if len([x for x in shares if is_usable(world, x)]) >= shares[0].threshold]


def _recover(world, key, public_key):
    for _ in rounds(world):
        if _signs(world, public_key):
            return True
        _report_failed_signatures(world, public_key)
        _repair_pairs(world, key, public_key)
        follow_pages(world, key)
    return _signs(world, public_key)


def _report_failed_signatures(world, public_key):
    """Let each vertex check the shares that don't open, as it does after a signature has failed for that reason."""
    for name, row in list(_rows(world, public_key)):
        if row.activated_at and not is_usable(world, world.truth.shares[bytes(row.identity.public), bytes(row.gid)]):
            world.machines.tasks[name].append((0, "reshare.check_share", [str(row.id)]))
    world.settle()


def _rescue(world, key, public_key):
    """Record the holders that are gone as lost. Return the shares of a generation whose rescue gives the key, or []."""
    truth = world.truth
    shares = [share for share in truth.shares.values() if share.public_key == public_key]
    for gone in [share for share in shares if not share.is_destroyed and not is_usable(world, share)]:
        operators.record(world, at=NAMES, holder=encode_keygen_id(gone.party), what="vertex_lost")
    for name in world.online:
        for offered in operators.offers(world, name, ["rescue"], rows=20).get("rescue", ()):
            if dict(offered.arguments).get("key", 1) == key:
                offered.run(world)
    for gid, threshold in {share.gid: share.threshold for share in shares}.items():
        files = [file for (of, _), file in world.machines.rescued.items() if of == gid]
        if len(files) >= threshold:
            secret = bytes.fromhex(recover_key(world.sites, files[:threshold])["private_key"])[:32]
            group = group_of("ecdsa" if any(share.pair_files for share in shares) else "ed25519")
            return truth.generation(gid) if group.base_mul(group.decode_scalar(secret)).to_bytes() == public_key else []
    return []


def _excuse_for_rescue(world, attempt):
    """Return why the old holders can't complete an attempt, or None if they can. Votes were judged when cast."""
    truth, new = world.truth, world.truth.new_shares(attempt.rid)
    gone = [share for share in truth.generation(attempt.gid) if not has_identity(world, share)]
    present = set(attempt.old) - {share.party for share in gone}
    confirming, erasing = present | _signers(world, attempt, "CONFIRMED"), present | _signers(world, attempt, "DELETED")
    if min(len(confirming), len(erasing)) < attempt.needed:
        return excuse_for(truth, Risk.GONE, "a rescue", max(gone, key=truth.lost_at))
    later = [each for each in truth.attempts.values() if each.gid == attempt.gid and each.began_at > attempt.began_at]
    outbid = {party for each in later for party in each.dealers | each.carriers}
    willing = confirming - attempt.voters("ABORTED") - (outbid - attempt.voters("CONFIRMED"))
    if len(willing) < attempt.needed or len(_signers(world, attempt, "STORED")) < len(new[0].parties):
        return last_loss(truth, "a rescue", attempt)
    return last_loss(truth, "a rescue", attempt) if truth.is_replaced(attempt.gid) and not attempt.is_complete else None


def _signers(world, attempt, kind):
    """Return the parties whose receipt of this kind is in the database of a vertex that is left."""
    found = set()
    for name in world.online:
        world.enter(name)
        found.update(map(bytes, Receipt.objects.filter(subject=attempt.rid, kind=kind).values_list("party", flat=True)))
    return found


def _signs(world, public_key):
    return any(signs(shares, public_key) for shares in _open_shares(world, public_key).values())


def _repair_pairs(world, key, public_key):
    """Reshare a key among the holders of usable shares that only lack pair states."""
    for shares in _open_shares(world, public_key).values():
        usable = [stored.share for stored in shares.values() if stored.may_sign]
        if usable and len(usable) >= usable[0].t and not signs(shares, public_key):
            requests.repair(world, key, {share.identity for share in usable})
            world.settle()
