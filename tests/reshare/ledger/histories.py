"""The steps of a key's random history. The history keeps the bytes of every share that was not destroyed."""

import random
from contextlib import suppress
from dataclasses import dataclass, field

from keys.exports.backup import parse_content
from keys.kits.backup_container import Container
from keys.models import KeyShare
from keys.shares.storage import share_open
from keystore import keystore
from reshare.ledger.decisions import DESTROYED, HOLDER
from reshare.ledger.losses import LOST
from reshare.models import Reshare
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import abort, confirm, decide
from tests.reshare.ledger.sites import NAMES
from vertex.errors import ApiError

WEIGHTS = {"back_up": 4, "destroy_backups": 1, "copy_database": 2, "restore_database": 3, "restore_share": 3}
WEIGHTS |= {"move": 4, "refresh": 1, "abort": 2, "delete_and_leave": 2, "leave_open": 4, "vote": 8}
WEIGHTS |= {"lose_vertex": 2, "record_lost": 3, "replace_card": 2, "come_back": 1, "write_letters": 1}


def share_in(backup):
    return parse_content(Container.parse(backup).body)[1]


@dataclass
class Attempt:
    """A reshare whose new shares are stored. `votes` has each voter's function."""

    new: str
    threshold: int
    rid: bytes = field(repr=False)
    gid: bytes = field(repr=False)
    in_room: set
    votes: dict = field(default_factory=dict)


class History:
    """The steps that can happen to the key. A step that is not possible now returns False."""

    def __init__(self, sites, seed):
        self.sites, self.random = sites, random.Random(seed)
        self.backups, self.copies = {}, {}  # the text of each backup by (party, gid), and the copies of databases
        self.disks = []  # the shares in the keystores of replaced vertices, which could be found
        self.open = None
        sites.generate("abc", 2)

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

    def back_up(self, name=None):
        if self.open:
            return False
        share = share_in(text := self.sites.back_up(name or self.holder()))
        self.backups[share.identity, share.gid] = text
        return True

    def destroy_backups(self, names=None):
        for name in names or self.holder():
            self.sites.become(name)
            for row in DESTROYED.candidates():
                self.backups.pop((row.party, row.gid), None)
                self.sites.state_destroyed(name, row)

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
        if self.open:
            self.open.in_room.discard(name)
        return self.sites.write_letters()

    def restore_share(self):
        """Replace a holder by a new vertex with another card, which gets the share from its backup."""
        party = self.sites.at(self.random.choice(self.sites.holders))
        if self.open or (backup := self.backups.get((party.identity, party.share.gid))) is None:
            return False
        if Reshare.objects.filter(gid=party.share.gid).exists():
            return False  # its forgotten votes would suspend it in the next reshare (lifecycle.md, step 8)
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

    def record_lost(self):
        """Let a holder record a vertex that is down as lost, or else any one holding."""
        self.sites.become(self.holder())
        subjects = [f"{HOLDER}{name}" for name in sorted(self.sites.down)]
        for subject in [*subjects, *LOST.candidates().order_by("since").values_list("id", flat=True)[:1]]:
            with suppress(ApiError):  # it has nothing that is not recorded yet
                return decide(LOST.name, subject, "admin", acknowledged=True)
        return False

    def replace_card(self):
        """Set up a vertex anew that is no holder. Its old keystore is not destroyed."""
        if self.open:
            return False
        name = self.random.choice(sorted(set(NAMES) - set(self.sites.holders)))
        self.disks += self.shares_at(name)
        self.sites.install(name)
        self.sites.down.discard(name)
        return self.copies.clear()

    def come_back(self):
        self.sites.down.clear()
        self.sites.write_letters()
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
        rows = sites.deal(new, threshold)
        sites.become(new[0])
        row = Reshare.objects.get(id=rows[new[0]])
        self.open = Attempt(new, threshold, bytes(row.rid), bytes(row.new_gid), set(rows))
        return True

    def vote(self, how=None, name=None):
        """Let one more holder vote. A vote can split, and then the attempt stays open."""
        sites, attempt = self.sites, self.open
        if not attempt or not (voters := [x for x in self.present if x not in attempt.votes]):
            return False
        name = name or self.random.choice(voters)
        attempt.votes[name] = how = how or self.random.choice([confirm, confirm, abort])
        if how is confirm:
            self._destroy_backup(name)
        self._carry(attempt)
        sites.become(name)
        how(Reshare.objects.get(rid=attempt.rid))
        sites.run()
        self._carry(attempt)
        cast = list(attempt.votes.values())
        if cast.count(confirm) > len(sites.holders) - sites.threshold:
            sites.holders, sites.threshold, self.open = attempt.new, attempt.threshold, None
            assert {name: sites.at(name).state for name in self.present} == dict.fromkeys(self.present, "active")
        elif cast.count(abort) >= sites.threshold:
            self.open = None
        return True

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
        return self._decide(confirm)

    def refresh(self):
        sites = self.sites
        return sites.down.isdisjoint(sites.holders) and self._decide(confirm, sites.holders, sites.threshold)

    def abort(self):
        if self._decide(abort) is False:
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
        self._destroy_backup(voter)
        rid = Reshare.objects.get(id=rows[voter]).rid
        for name in (leaver, voter):
            bundle = bundle_of(rid)
            sites.become(name)
            receive(rid=rid, bundle=bundle, actor="admin")
            sites.run_tasks()
        return sites.vote(rows, voter)
