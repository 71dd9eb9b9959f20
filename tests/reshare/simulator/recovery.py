"""The oracle for the end of a history: when the faults end, operators who follow the pages get a signature.

Lost files and disks stay lost. The key must be usable if enough shares of a generation and their identity keys aren't.
"""

from collections import defaultdict
from contextlib import suppress

from keys.models import KeyShare, PartyIdentity
from keys.shares.identities import identity_open
from keys.shares.storage import pairs_open, share_open
from mpc.identity import encode_keygen_id
from mpc.schemes import group_of
from tests.reshare.ledger.sites import NAMES
from tests.reshare.possession.matrix import UNREADABLE, Stored, _may_sign, signs
from tests.reshare.simulator import faults, operators, requests

ROUNDS = 8  # each waiver, the completion, a repair and its confirmation can need a round of their own
# What operators do to get a key back, in this order.
_REMEDIES = (
    "start",
    "agree",
    "let_act",
    "carry_file",
    "pass_receipts",
    "move",
    "deletion",
    "waive",
    "carry",
    "lift_bans",
)


def end_faults(world):
    machines = world.machines
    machines.crash_in.clear()
    machines.places.clear()
    machines.offsets = dict.fromkeys(NAMES, max(machines.offsets.values()))
    for name in NAMES:
        world.network.release(name, backwards=False)
        faults.come_back(world, at=name)
        if name in world.truth.damaged:
            world.restart(name)
    world.settle()
    world.wait(61)


def check_recovery(world):
    for number, public_key in enumerate(world.truth.keys, 1):
        if not _should_survive(world, public_key) or _recover(world, number, public_key):
            continue
        if _should_survive(world, public_key):  # or else the product has destroyed it meanwhile, which was judged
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


def _is_usable(world, share):
    """Return whether a share and its identity key are intact."""
    if not world.truth.is_intact(share):
        return False
    world.enter(share.vertex)
    identity = PartyIdentity.objects.filter(public=share.party).first()
    return identity is not None and operators.has_identity(identity)


def _should_survive(world, public_key):
    quorums = world.truth.quorums(public_key)
    return any(sum(1 for share in shares if _is_usable(world, share)) >= shares[0].threshold for shares in quorums)


def _recover(world, key, public_key):
    for _ in range(ROUNDS):
        if _signs(world, public_key):
            return True
        _report_failed_signatures(world, public_key)
        for remedy in _REMEDIES:
            _use(world, remedy, key)
        _repair_pairs(world, key, public_key)
        world.wait(61)
    return _signs(world, public_key) or _rescue(world, key, public_key)


def _use(world, remedy, key):
    for name in world.online:
        for offered in operators.offers(world, name, [remedy], rows=20).get(remedy, ()):
            if dict(offered.arguments).get("key", 1) == key or remedy == "start":
                offered.run(world)


def _report_failed_signatures(world, public_key):
    """Let each vertex check the shares that don't open, as it does after a signature has failed for that reason."""
    for name, row in list(_rows(world, public_key)):
        if row.activated_at and not _is_usable(world, world.truth.shares[bytes(row.identity.public), bytes(row.gid)]):
            world.machines.tasks[name].append((0, "reshare.check_share", [str(row.id)]))
    world.settle()


def _rescue(world, key, public_key):
    """Record the holders that are gone as lost, and return whether rescue backups give the private key."""
    if "rescue" not in operators.OFFERS:
        return False
    truth = world.truth
    shares = [share for share in truth.shares.values() if share.public_key == public_key]
    for gone in [share for share in shares if not share.is_destroyed and not _is_usable(world, share)]:
        operators.record(world, at=NAMES, holder=encode_keygen_id(gone.party), what="vertex_lost")
    _use(world, "rescue", key)
    for gid, threshold in {share.gid: share.threshold for share in shares}.items():
        files = [file for (of, _), file in world.machines.rescued.items() if of == gid]
        if len(files) >= threshold:
            secret = operators.rescuing.recover_key(world.sites, files[:threshold])["private_key"]
            group = group_of("ecdsa" if shares[0].pair_files else "ed25519")
            return group.base_mul(group.decode_scalar(bytes.fromhex(secret))).to_bytes() == public_key
    return False


def _signs(world, public_key):
    return any(signs(shares, public_key) for shares in _open_shares(world, public_key).values())


def _repair_pairs(world, key, public_key):
    """Reshare a key among the holders of usable shares that only lack pair states."""
    for shares in _open_shares(world, public_key).values():
        usable = [stored.share for stored in shares.values() if stored.may_sign]
        if usable and len(usable) >= usable[0].t and not signs(shares, public_key):
            requests.repair(world, key, {share.identity for share in usable})
            world.settle()
