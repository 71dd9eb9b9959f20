"""The steps of a key's random history. The history keeps the bytes of every share that was not destroyed."""

import random
from contextlib import suppress
from dataclasses import dataclass, field

from audit.losses import SHARES
from audit.models import Deletion
from audit.services import OperatorAnswer
from keys.exports.backup import parse_content
from keys.models import KeyShare, Receipt
from keys.receipts import signed
from keys.shares.storage import share_open
from keystore import keystore
from mpc.ed25519 import ED25519
from mpc.identity import Identity
from mpc.sharing import lagrange
from reshare.engine.executor import advance
from reshare.evidence.preimages import stored_preimage
from reshare.ledger.decisions import DESTROYED, HOLDER
from reshare.ledger.entries import LedgerEntry
from reshare.ledger.intake import take
from reshare.ledger.losses import LOST
from reshare.models import Reshare
from reshare.orders import attempt_orders
from reshare.orders.decisions import Waive
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import confirm, decide
from tests.reshare.ledger.sites import NAMES
from vertex.errors import ApiError
from vertex.kits.backup_container import Container

WEIGHTS = {"back_up": 4, "destroy_backups": 1, "copy_database": 2, "restore_database": 3, "restore_share": 3}
WEIGHTS |= {"move": 4, "refresh": 1, "abort": 2, "delete_and_leave": 2, "leave_open": 4, "vote": 8}
WEIGHTS |= {"lose_vertex": 2, "record_lost": 3, "replace_card": 2, "come_back": 1, "write_letters": 1}
WEIGHTS |= {"outvote": 3, "forge_erasure": 8, "destroy_originals": 2}
CONFIRMED, REJECTED = "confirmed", "rejected"


def share_in(backup):
    return parse_content(Container.parse(backup).body)[1]


def gives_the_key(shares):
    """Return whether interpolating these shares of one generation gives the private key."""
    values = {share.x: ED25519.decode_scalar(share.secret.reveal()) for share in shares}
    secret = sum(lagrange(ED25519, x, values) * value for x, value in values.items()) % ED25519.order
    return ED25519.base_mul(secret).to_bytes() == shares[0].public_key


@dataclass
class Attempt:
    """A reshare whose new shares are stored, and what the old holders' operators have really done about it.

    `votes` has CONFIRMED or REJECTED by vertex, and lacks those whose operators did nothing. `reasons` has the reason
    for each rejection. `old` has each old holder's party. `outcome` is "open", "complete" or "aborted".
    """

    new: str
    threshold: int
    rid: bytes = field(repr=False)
    gid: bytes = field(repr=False)
    in_room: set
    old: dict = field(repr=False)
    old_gid: bytes = field(repr=False)
    votes: dict = field(default_factory=dict)
    reasons: dict = field(default_factory=dict, repr=False)
    outcome: str = "open"


@dataclass
class Forgery:
    """A DELETED that a backup's reader has signed for `victim`. `witnesses` have seen the victim's vertex sign."""

    attempt: Attempt
    victim: str
    witnesses: set


class History:
    """The steps that can happen to the key. A step that is not possible now returns False."""

    def __init__(self, sites, seed):
        self.sites, self.random = sites, random.Random(seed)
        self.backups, self.copies = {}, {}  # the text of each backup by (party, gid), and the copies of databases
        self.disks = []  # the shares in the keystores of replaced vertices, which could be found
        self.open, self.attempts, self.forgeries = None, [], []
        self.restored_databases = set()
        self.read = {}  # by party, the identity keys that somebody has read in backups
        sites.generate("abc", 2)
        self.storers = {sites.at("a").share.gid: set("abc")}  # the vertices that have each generation's STORED receipts

    @property
    def present(self):
        """The holders that are up."""
        return [name for name in self.sites.holders if name not in self.sites.down]

    def holder(self):
        return self.random.choice(self.present)

    def shares_at(self, name):
        """Return the shares that a vertex's keystore still gives."""
        self.sites.become(name)
        rows = KeyShare.objects.exclude(sealed_share=None).select_related("identity")
        assert len(rows) == len(keystore().journal.list("share/")), "the keystore has no other share"
        return list(map(share_open, rows))

    def real_shares(self):
        """Return all shares that exist, in keystores and in backups."""
        in_keystores = [share for name in NAMES for share in self.shares_at(name)]
        return [*in_keystores, *self.disks, *map(share_in, self.backups.values())]

    def knows_attempt(self, name):
        """Return whether a vertex has the open attempt's receipts. Letters don't bring them to an absent holder."""
        self.sites.become(name)
        return name in self.open.in_room or Reshare.objects.filter(new_gid=self.open.gid).exists()

    def hidden_from(self, name):
        """Return the generation and party of each forged erasure that a vertex can't tell from one of 0.2.0."""
        return {(x.attempt.old_gid, x.attempt.old[x.victim]) for x in self.forgeries if name not in x.witnesses}

    def _forget(self, name):
        for names in (*self.storers.values(), *(forgery.witnesses for forgery in self.forgeries)):
            names.discard(name)

    def back_up(self, name=None):
        if self.open:
            return False
        share = share_in(text := self.sites.back_up(name or self.holder()))
        self.backups[share.identity, share.gid] = text
        self.read[share.identity] = Identity(parse_content(Container.parse(text).body)[0].identity)
        return True

    def destroy_backups(self, names=None):
        for name in names or self.holder():
            self.sites.become(name)
            for row in DESTROYED.candidates().exclude(kind__in=SHARES):
                self.backups.pop((row.party, row.gid), None)
                self.sites.state_destroyed(name, row)

    def destroy_originals(self):
        """Let the operators of restored vertices find the shares in their earlier keystores, and destroy them."""
        before = len(self.disks)
        for name in sorted(set(NAMES) - self.sites.down):
            self.sites.become(name)
            for row in DESTROYED.candidates().filter(kind__in=SHARES):
                self.disks = [share for share in self.disks if (share.identity, share.gid) != (row.party, row.gid)]
                self.sites.state_destroyed(name, row)
        return len(self.disks) < before

    def forge_erasure(self):
        """Let a backup's reader tell the holders that a leaver, which is down, has erased its share."""
        for attempt in (attempt for attempt in self.attempts if attempt.outcome == "complete"):
            witnesses = self.storers[attempt.old_gid] & attempt.in_room & set(self.present)
            forged = {forgery.victim for forgery in self.forgeries if forgery.attempt is attempt}
            for victim in sorted(self.sites.down & attempt.old.keys() - forged):
                has_share = any(share.gid == attempt.old_gid for share in self.shares_at(victim))
                if witnesses and has_share and attempt.old[victim] in self.read:
                    return self._send(Forgery(attempt, victim, witnesses))
        return False

    def _send(self, forgery):
        self.forgeries.append(forgery)
        for name in sorted(forgery.witnesses):
            self.sites.become(name)
            row = Reshare.objects.filter(rid=forgery.attempt.rid).latest("created_at")
            about = {"subject": row.rid, "gid": row.gid, "k": row.k, "digest": row.digest}
            receipt = signed.issue(self.read[forgery.attempt.old[forgery.victim]], kind=signed.DELETED, **about)
            take([LedgerEntry(row.gid, stored_preimage(row.rid), [receipt])], actor="admin")
            advance(row.identity.public, row.gid)

    def _destroy_backup(self, name):
        """Destroy the backup of a present share, because operators state that when they confirm its deletion."""
        party = self.sites.at(name)
        self.backups.pop((party.identity, party.share.gid), None)

    def copy_database(self):
        name = self.holder()
        self.copies[name] = self.sites.copy_database(name)

    def restore_database(self):
        if not (names := sorted(self.copies.keys() & set(self.present))):
            return False
        name = self.random.choice(names)
        self.sites.restore_database(name, self.copies[name])
        self.restored_databases.add(name)
        self._forget(name)
        if self.open:
            self.open.in_room.discard(name)
        return self.sites.write_letters()

    def restore_share(self, name=None):
        """Replace a holder by a new vertex with another card, which restores its backup. The old keystore remains."""
        party = self.sites.at(name or self.random.choice(self.sites.holders))
        if self.open or (backup := self.backups.get((party.identity, party.share.gid))) is None:
            return False
        if Reshare.objects.filter(gid=party.share.gid).exists():
            return False  # its forgotten votes would suspend it in the next reshare (lifecycle.md, step 8)
        self.disks += self.shares_at(party.name)
        self._forget(party.name)
        self.sites.down.discard(party.name)
        self.sites.restore_share(party.name, backup)
        self.copies.clear()  # they have the old card
        return self.sites.write_letters()

    def lose_vertex(self):
        if len(self.present) <= self.sites.threshold:
            return False
        name = self.holder()
        if self.open and name in self.open.new:
            return False  # the new quorum might be unable to go on
        return self.sites.down.add(name)

    def record_lost(self, at=None):
        """Let a holder record a vertex that is down as lost, or else any one holding."""
        self.sites.become(at or self.holder())
        subjects = [f"{HOLDER}{name}" for name in sorted(self.sites.down)]
        holdings = LOST.candidates().order_by("since")
        if self.open and self.open.threshold == len(self.open.new):
            holdings = holdings.exclude(gid=self.open.gid)  # no waiver could release the held erasures
        for subject in [*subjects, *holdings.values_list("id", flat=True)[:1]]:
            with suppress(ApiError):  # it has nothing that is not recorded yet
                return decide(LOST.name, subject, "admin", acknowledged=True)
        return False

    def replace_card(self):
        """Set up a vertex anew that is no holder. Its old keystore is not destroyed."""
        if self.open:
            return False
        name = self.random.choice(sorted(set(NAMES) - set(self.sites.holders)))
        self.disks += self.shares_at(name)
        self._forget(name)
        self.sites.install(name)
        self.sites.down.discard(name)
        return self.copies.clear()

    def come_back(self):
        self.sites.down.clear()
        self.sites.write_letters()
        for forgery in self.forgeries:  # a victim suspends its share, and erases it once its operators agree
            self.sites.become(forgery.victim)
            for row in Reshare.objects.filter(rid=forgery.attempt.rid, alarms__contains=["restored"]):
                assert decide("agree", row.id, "admin")
                advance(row.identity.public, row.gid)
        if self.open:
            self.sites.run()

    def write_letters(self):
        self.sites.write_letters()

    def leave_open(self, new=None, threshold=None):
        """Deal to a quorum, perhaps while a leaver is down. Nobody votes yet."""
        sites, choose = self.sites, self.random
        if self.open:
            return False
        if new is None:
            up = sorted(set(NAMES) - sites.down)
            new = "".join(sorted(choose.sample(up, min(choose.choice([2, 3, 3]), len(up)))))
            leavers = sorted(set(self.present) - set(new))
            if leavers and len(self.present) > sites.threshold and choose.random() < 0.7:
                sites.down.add(choose.choice(leavers))
        for joiner in set(new) - set(sites.holders):
            self.copies.pop(joiner, None)  # it lacks the new party's identity key
        threshold = threshold or choose.choice([2, 2, len(new)])
        self.open = self._record(sites.deal(new, threshold), new, threshold)
        return True

    def _record(self, rows, new, threshold):
        self.sites.become(new[0])
        row = Reshare.objects.get(id=rows[new[0]])
        old = {self.sites.owners[party]: party for party in map(bytes.fromhex, row.old_parties)}
        self.attempts.append(Attempt(new, threshold, row.rid, row.new_gid, set(rows), old, row.gid))
        self.storers[row.new_gid] = set(rows)
        return self.attempts[-1]

    def vote(self, how=None, name=None):
        """Let one more holder vote. A vote can split, and then the attempt stays open."""
        sites, attempt = self.sites, self.open
        if not attempt or not (voters := [x for x in self.present if x not in attempt.votes]):
            return False
        name = name or self.random.choice(voters)
        attempt.votes[name] = how = how or self.random.choice([CONFIRMED, CONFIRMED, REJECTED])
        if how == CONFIRMED:
            self._destroy_backup(name)
        self._carry(attempt)
        sites.become(name)
        row = Reshare.objects.get(rid=attempt.rid)
        if how == CONFIRMED:
            confirm(row)
            attempt.votes[name] = how = self._release_hold(name, row)
        if how == REJECTED:
            attempt.reasons[name] = f"{name} has no ticket for change {len(self.attempts)}"
            attempt_orders.abort(row=row, answer=OperatorAnswer("admin", attempt.reasons[name]))
            self._bring_proofs(name, row)
        sites.run()
        self._carry(attempt)
        cast = list(attempt.votes.values())
        if cast.count(CONFIRMED) > len(sites.holders) - sites.threshold:
            attempt.outcome = "complete"
            sites.holders, sites.threshold, self.open = attempt.new, attempt.threshold, None
            assert {name: sites.at(name).state for name in self.present} == dict.fromkeys(self.present, "active")
        elif cast.count(REJECTED) >= sites.threshold:
            attempt.outcome, self.open = "aborted", None
        return True

    def _release_hold(self, name, row):
        """Waive the proofs that a confirmation waits for. Return the vote, which is REJECTED if no waiver is offered.

        A vertex holds its vote if it has recorded a new share as lost, or if its restored database has no room.
        """
        self.sites.run()
        self.sites.become(name)
        if not Deletion.objects.filter(attempt=row.attempt, own=True, held=Deletion.Held.CONFIRMATION).exists():
            return CONFIRMED
        row.refresh_from_db()
        if Waive().refusal(row):
            return REJECTED
        assert decide(Waive.name, row.id, "admin", acknowledged=True)
        return CONFIRMED

    def _bring_proofs(self, name, row):
        """Exchange letters while a rejection waits for the old holders' proofs, as it does without the room."""
        for _ in range(5):
            self.sites.run()
            self.sites.become(name)
            if Receipt.objects.filter(subject=row.rid, party=row.identity.public, kind=signed.ABORTED).exists():
                return
            self.sites.write_letters(1)

    def _carry(self, attempt):
        """Copy an attempt's receipts between its parties if one is not in its room, as `vertex-client carry` does."""
        sites, up = self.sites, sorted({*self.present, *attempt.new} - self.sites.down)
        bundles = {}
        for _ in range(0 if attempt.in_room >= set(up) else 3):
            for name in up:
                sites.become(name)
                for bundle in [bundles[other] for other in bundles if other != name]:
                    receive(rid=attempt.rid, bundle=bundle, actor="admin")
                sites.run_tasks()
                if Reshare.objects.filter(rid=attempt.rid).exists():
                    bundles[name] = bundle_of(attempt.rid)
            sites.run()

    def _decide(self, how, *quorum):
        if self.leave_open(*quorum) is False:
            return False
        while self.vote(how):
            pass
        assert self.open is None
        return True

    def move(self):
        return self._decide(CONFIRMED)

    def outvote(self):
        """Let one holder reject a change that the others then complete."""
        sites = self.sites
        if sites.down or not self.leave_open("".join(sorted(self.random.sample(NAMES, 3))), 2):
            return False
        self.vote(REJECTED)
        while self.vote(CONFIRMED):
            pass
        assert self.attempts[-1].outcome == "complete"
        return True

    def refresh(self):
        sites = self.sites
        return sites.down.isdisjoint(sites.holders) and self._decide(CONFIRMED, sites.holders, sites.threshold)

    def abort(self):
        if self._decide(REJECTED) is False:
            return False
        if self.random.random() < 0.5:
            self.sites.down |= set(NAMES) - set(self.sites.holders)
        return True

    def delete_and_leave(self):
        """Let a holder delete its share but keep a backup. Its vertex then confirms without any statement."""
        sites = self.sites
        if self.open or len(self.present) <= sites.threshold:
            return False
        leaver, voter, other = self.random.sample(sites.holders, 3)
        self.back_up(leaver)
        sites.delete_share(leaver)
        sites.holders = "".join(sorted([voter, other]))
        rows = sites.deal(sites.holders)
        attempt = self._record(rows, sites.holders, 2)
        attempt.votes[voter], attempt.outcome = CONFIRMED, "complete"
        self._destroy_backup(voter)
        rid = Reshare.objects.get(id=rows[voter]).rid
        for name in (leaver, voter):
            bundle = bundle_of(rid)
            sites.become(name)
            receive(rid=rid, bundle=bundle, actor="admin")
            sites.run_tasks()
        return sites.vote(rows, voter)
