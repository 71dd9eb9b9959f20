"""The tables of the loss matrix, and the trial that applies one loss to a reshare and then signs with what is left.

The old quorum is always 2-of-3, so the key survives the loss of any one vertex, and must survive the reshare too.
"""

import os
import shutil
from collections import defaultdict
from contextlib import closing, suppress
from dataclasses import dataclass, field
from datetime import timedelta
from itertools import combinations
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, utils
from django.conf import settings

from audit.models import Deletion
from keys.models import KeyShare, PairState, Policy
from keys.policies.attaching import key_policy_set
from keys.sessions.runner import Parked
from keys.shares.identities import identity_open
from keys.shares.permissions import require
from keys.shares.storage import ShareUnusable, pairs_open, share_open
from keystore import KeystoreError, keystore, opening
from mpc.frost.signing import FrostRequest
from mpc.identity import Identity
from mpc.shares import Share
from mpc.sign import SignRequest
from reshare.engine.step_runner import StepRunner
from reshare.models import Reshare
from reshare.orders.waivers import waivable
from reshare.possession.status import holders_now, shares_left
from reshare.services.receive_receipts import bundle_of, receive
from reshare.services.reconcile import reconcile
from tests import packages
from tests.decided import abort, confirm, decide
from tests.keystore.providers import Vault
from tests.keystore.vault_proxy import NOTHING
from tests.mpc.simulator import run_sign
from tests.reshare.ledger.checkpoints import Checkpoint
from tests.reshare.ledger.sites import NAMES
from tests.reshare.possession.moves import approve_move, confirm_moves, places
from tests.reshare.possession.scene import age
from tests.tpm.swtpm import Swtpm, rotate
from vertex.errors import ApiError
from vertex.liveness import set_reconciled

OLD = "abc"  # in the order of their votes
QUORUMS = {"2of2": ("ad", 2), "2of3": ("abd", 2), "3of3": ("abd", 3)}
WAYS = ("room", "move")
STEPS = (
    "sealed",  # the holder has sealed its share, and has not signed STORED
    "stored",  # all holders have signed STORED, and nobody has voted
    "voted",  # a has voted, and the next vote would erase the old shares
)
MESSAGE = bytes(range(32))
UNREADABLE = (KeystoreError, ShareUnusable)


class Case(NamedTuple):
    way: str
    quorum: str
    step: str
    holder: str
    loss: str

    def __str__(self):
        return "-".join(self)


# --- losses: each function runs at the holder's vertex --------------------------------------------------------------


def _key_file(ref):
    return Path(settings.VERTEX_KEYSTORE) / "keys" / ref


def _damage(path):
    content = path.read_bytes()
    path.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))


def missing_data_key(trial, share):
    _key_file(share.data_key).unlink()


def damaged_data_key(trial, share):
    _damage(_key_file(share.data_key))


def missing_pair_state(trial, share):
    _key_file(PairState.objects.filter(share=share).first().data_key).unlink()


def damaged_pair_state(trial, share):
    pair = PairState.objects.filter(share=share).first()
    PairState.objects.filter(pk=pair.pk).update(sealed=bytes(pair.sealed)[:-1])


def lost_disk(trial, share):
    """Remove the keystore's directory while the worker has it open."""
    shutil.rmtree(settings.VERTEX_KEYSTORE)


def restored_database(trial, share):
    """Go back to before the reshare. The holder gets its new share back, and a joiner's operators attach a policy."""
    trial.sites.restore_database(trial.case.holder, trial.backups[trial.case.holder])
    for returned in KeyShare.objects.filter(received_policies__contains=[KeyShare.LOST_POLICY]):
        key_policy_set(key_id=returned.id, policy_id=Policy.objects.create(name="restored").id, actor="admin")


def cleared_tpm(trial, share):
    """Turn the TPM on and clear it, so that only the running worker has the root key."""
    packages.need("swtpm", "tpm2-tools")
    tpm = trial.stack.enter_context(closing(Swtpm()))
    settings.VERTEX_TPM = tpm.address  # the other keystores have no root key, so they never call it
    trial.sites.become(trial.case.holder)
    rotate(keystore())
    tpm.tool("clear")


def stale_vault_reads(trial, share):
    """Answer as a standby that knows neither the holder's old share nor its new one, until `Trial.wait`."""
    refs = tuple(KeyShare.objects.exclude(data_key=None).values_list("data_key", flat=True))
    known = [name for name in trial.vault.listed("vertex-transit/keys") if not name.endswith(refs)]

    def lagging(request):
        if request == "GET vertex-transit/keys":
            return 200, {"data": {"keys": known}}
        return NOTHING if request.endswith(refs) and not request.startswith("DELETE") else None

    trial.vault.fault = lagging


# Each loss has the scheme that it needs. Only ECDSA has pair states.
LOSSES = {
    missing_data_key: "ed25519",
    damaged_data_key: "ed25519",
    lost_disk: "ed25519",
    restored_database: "ed25519",
    cleared_tpm: "ed25519",
    stale_vault_reads: "ed25519",
    missing_pair_state: "ecdsa",
    damaged_pair_state: "ecdsa",
}
LOSS_BY_NAME = {loss.__name__: loss for loss in LOSSES}


# --- the oracle: what the vertices have stored ----------------------------------------------------------------------


class Stored(NamedTuple):
    """A share that opens from storage, with the pair states that open."""

    identity: Identity
    share: Share
    pairs: dict
    may_sign: bool

    def can_sign_with(self, parties):
        return self.share.scheme != "ecdsa" or set(parties) - {self.share.identity} <= self.pairs.keys()


def stored_shares(sites):
    """Return the shares that a new process can open, by generation (`gid`) and vertex."""
    opening._open.cache_clear()
    found = defaultdict(dict)
    for name in sorted(set(NAMES) - sites.down):
        sites.become(name)
        for row in KeyShare.objects.exclude(sealed_share=None).select_related("identity"):
            with suppress(*UNREADABLE):
                opened = identity_open(row.identity), share_open(row), dict(pairs_open(row))
                found[bytes(row.gid)][name] = Stored(*opened, _may_sign(row))
    return found


def _may_sign(row):
    try:
        require(row, "sign")
    except ApiError:
        return False
    return True


def signs(shares, public_key):
    """Return whether enough of one generation's shares may sign. If so, sign with them and verify the signature."""
    usable = {stored.share.identity: stored for stored in shares.values() if stored.may_sign}
    threshold = max((stored.share.t for stored in usable.values()), default=1)
    for parties in combinations(usable, threshold):
        if all(usable[party].can_sign_with(parties) for party in parties):
            _sign_and_verify({party: usable[party] for party in parties}, public_key)
            return True
    return False


def _sign_and_verify(signers, public_key):
    is_ecdsa = next(iter(signers.values())).share.scheme == "ecdsa"
    request = (SignRequest if is_ecdsa else FrostRequest)(os.urandom(8).hex(), len(signers), MESSAGE)
    for signature in run_sign(signers, [stored.identity for stored in signers.values()], request).values():
        if is_ecdsa:
            key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), public_key)
            key.verify(signature.der, MESSAGE, ec.ECDSA(utils.Prehashed(hashes.SHA256())))
        else:
            ed25519.Ed25519PublicKey.from_public_bytes(public_key).verify(signature, MESSAGE)


# --- the trial ------------------------------------------------------------------------------------------------------


class Stage:
    """A copy of a trial and its vertices, so that cases with the same beginning run it only once."""

    FIELDS = ("backups", "public_key", "old_gid", "new_gid", "rid")

    def __init__(self, trial):
        self.checkpoint = Checkpoint(trial.sites)
        self.fields = {name: getattr(trial, name) for name in self.FIELDS}

    def load(self, trial):
        self.checkpoint.load(trial.sites)
        vars(trial).update(self.fields)


@dataclass
class Trial:
    """One case of the matrix. `stack` closes what the trial has started, and `vault` is only for stale reads."""

    sites: object
    case: Case
    stack: object
    vault: object = None
    backups: dict = field(default_factory=dict)  # each vertex's database before the reshare
    public_key: bytes = b""
    old_gid: bytes = b""
    new_gid: bytes = b""
    rid: bytes = b""

    def prepare(self, checkpoints):
        """Run the reshare up to the case's step, starting from the latest of `checkpoints` on the way there."""
        way, quorum, step, holder, loss = self.case
        self.sites.scheme = LOSSES[LOSS_BY_NAME[loss]]
        self.stack.enter_context(places(0))  # as in a large move, the key waits for its turn until `vote`
        stages = {(self.sites.scheme,): self._generate}
        dealt = (self.sites.scheme, way, quorum, holder if step == "sealed" else "")
        stages[dealt] = self._deal
        if step == "voted":
            stages[*dealt, step] = lambda: self.vote("a")
        if self.vault is not None:  # Vault's keys can't be copied
            self._use_vault()
        reached = max((key for key in stages if key in checkpoints and self.vault is None), key=len, default=())
        if reached:
            checkpoints[reached].load(self)
        for key in (key for key in stages if len(key) > len(reached)):
            stages[key]()
            if self.vault is None:
                checkpoints[key] = Stage(self)

    def _use_vault(self):
        for name, value in Vault(self.vault).role.items():
            setattr(settings, name, value)
        self.sites.keystore_kinds[self.case.holder] = "vault"
        self.sites.install(self.case.holder)

    def _generate(self):
        self.sites.generate(OLD)
        share = self.sites.at("a").share
        self.public_key, self.old_gid = bytes(share.public_key), bytes(share.gid)
        self.backups = {name: self.sites.copy_database(name) for name in NAMES}

    def _deal(self):
        sites, (new, threshold), prove = self.sites, QUORUMS[self.case.quorum], StepRunner._prove

        def interrupt_the_holder(runner, step):
            if self.case.step == "sealed" and self.case.holder == settings.VERTEX_NAME:
                sites.down.add(self.case.holder)
                raise Parked
            prove(runner, step)

        def approve(parties):
            if self.case.way == "move":
                approve_move(sites, NAMES, [parties], OLD, new, threshold)

        with patch.object(StepRunner, "_prove", interrupt_the_holder):
            rows = sites.deal(new, threshold, before=approve)
        sites.down.clear()
        sites.become(self.case.holder)
        row = Reshare.objects.get(id=rows[self.case.holder])
        assert (row.moved_id is not None) == (self.case.way == "move")
        self.rid, self.new_gid = bytes(row.rid), bytes(row.new_gid)

    def row(self, name):
        """Become this vertex. Return its row of the reshare, or None if it is down or has none."""
        self.sites.become(name)
        return None if name in self.sites.down else Reshare.objects.filter(rid=self.rid).first()

    def deletion(self, name):
        return self.row(name) and Deletion.objects.filter(attempt=self.rid.hex(), own=True).first()

    def run(self):
        """Run all vertices. Only the holder's tasks may fail, and only because of its keystore."""
        for _ in range(20):
            try:
                return self.sites.run()
            except UNREADABLE:
                if self.case.holder != settings.VERTEX_NAME:
                    raise
        raise AssertionError("the holder's tasks keep failing")

    def lose(self):
        """Apply the loss. Older proofs expire, because a loss right after the last proof is an accepted risk."""
        age(self.sites)
        share = self.row(self.case.holder).new_share
        LOSS_BY_NAME[self.case.loss](self, share)
        if self.case.step == "sealed":  # the holder continues with STORED
            self.run()

    def vote(self, names):
        """Confirm at each of these vertices that offers it, without looking at any warning."""
        voters = [name for name in names if (own := self.deletion(name)) and own.state == "pending" and own.ready_at]
        for name in voters:
            if (row := self.row(name)).moved_id is None:
                confirm(row)
            else:
                with places(1):
                    confirm_moves(self.sites, name)
        if voters:
            self.run()

    def wait(self):
        """Let Vault catch up, and let unanswered challenges become overdue."""
        if self.vault is not None:
            self.vault.fault = lambda request: None
        age(self.sites, timedelta(seconds=20))

    def restart(self):
        """Restart every process. A holder that can't start stays down."""
        opening._open.cache_clear()
        for name in NAMES:
            self.sites.become(name)
            try:
                reconcile()
            except UNREADABLE:
                if name != self.case.holder:
                    raise
                self.sites.down.add(name)
        set_reconciled(True)
        self.run()

    def intact_holders(self, stored):
        """Return the vertices whose new share opens with all its pair states."""
        return {name for name, each in stored[self.new_gid].items() if each.can_sign_with(each.share.identities)}

    def follow_advice(self, stored):
        """Waive holders where that is safe, and otherwise reject the reshare.

        Operators waive a silent holder only if it confirms that it has its share, and a lost one or one without a pair
        state if enough remain.
        """
        intact = self.intact_holders(stored)
        self._pass_receipts()
        self.vote(OLD)
        self.wait()
        for name in OLD:
            row, deletion = self.row(name), self.deletion(name)
            if not deletion or row.state not in Reshare.OPEN:
                continue
            holders = holders_now(row)
            waived = waivable(holders)
            silent = {self.sites.owners[each.party] for each in waived if each.is_unresponsive}
            unpaired = [each for each in waived if each.needs_repair]
            if waived and silent <= intact and shares_left(holders) - len(unpaired) >= row.new_threshold:
                assert decide("waive", row.id, "admin", acknowledged=True)
            elif deletion.held == "confirmation" or deletion.state == "pending":
                abort(row)
        self.run()
        self._pass_receipts()

    def _pass_receipts(self):
        """Give the receipts to a holder that has lost its room, as letters or receipt files do."""
        row = self.row(self.case.holder)
        if row is not None and row.session_id is None:
            for source, target in (("c", self.case.holder), (self.case.holder, "c")):
                self.sites.become(source)
                bundle = bundle_of(self.rid)
                self.sites.become(target)
                receive(rid=self.rid, bundle=bundle, actor="admin")
                self.run()
