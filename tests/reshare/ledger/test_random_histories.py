"""Random histories of one key, in which the test keeps the bytes of every share that was not destroyed."""

import random
from collections import Counter, defaultdict

import pytest

from audit.holdings import old_quorums
from keys.backup_container import Container
from keys.models import KeyShare
from keys.services.backup import parse_content
from keys.shares.storage import share_open
from keystore import keystore
from mpc.ed25519 import ED25519
from mpc.sharing import lagrange
from reshare.ledger.decisions import DESTROYED
from reshare.ledger.losses import LOST
from reshare.models import Reshare
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import abort, decide
from tests.reshare.ledger.sites import NAMES

pytestmark = pytest.mark.check
STEPS = 10
IN_CI = (0, 1)


def gives_the_key(shares):
    """Return whether interpolating these shares of one generation gives the private key."""
    values = {share.x: ED25519.decode_scalar(share.secret.reveal()) for share in shares}
    secret = sum(lagrange(ED25519, x, values) * value for x, value in values.items()) % ED25519.order
    return ED25519.base_mul(secret).to_bytes() == shares[0].public_key


def share_in(backup):
    return parse_content(Container.parse(backup).body)[1]


class History:
    """The steps that can happen to the key. A step that is not possible now returns False."""

    def __init__(self, sites, seed):
        self.sites, self.random, self.seen = sites, random.Random(seed), Counter()
        self.backups, self.copies = {}, {}  # the text of each backup by (party, gid), and the copies of databases
        sites.generate("abc", 2)

    def holder(self):
        return self.random.choice(self.sites.holders)

    def back_up(self, name=None):
        share = share_in(text := self.sites.back_up(name or self.holder()))
        self.backups[share.identity, share.gid] = text

    def destroy_backups(self, names=None):
        for name in names or self.holder():
            self.sites.become(name)
            for row in DESTROYED.candidates():
                self.backups.pop((row.party, row.gid), None)
                self.sites.state_destroyed(name, row)

    def copy_database(self):
        name = self.holder()
        self.copies[name] = self.sites.copy_database(name)

    def restore_database(self):
        if not (names := sorted(self.copies.keys() & set(self.sites.holders))):
            return False
        name = self.random.choice(names)
        self.sites.restore_database(name, self.copies[name])
        return self.sites.write_letters()

    def lose_vertex(self):
        party = self.sites.at(self.holder())
        if (backup := self.backups.get((party.identity, party.share.gid))) is None:
            return False
        if Reshare.objects.filter(gid=party.share.gid).exists():
            return False  # its forgotten votes would suspend it in the next reshare (lifecycle.md, step 8)
        self.sites.restore_share(party.name, backup)
        self.copies.clear()  # they have the old card
        return self.sites.write_letters()

    def _choose(self, *, is_refresh):
        """Choose the next quorum, and perhaps take a leaver down. Return it with the holders that can vote."""
        sites, choose = self.sites, self.random
        old, t = sites.holders, sites.threshold
        up = sorted(set(NAMES) - sites.down)
        new = old if is_refresh else "".join(sorted(choose.sample(up, min(choose.choice([2, 3, 3]), len(up)))))
        leavers = sorted(set(old) - set(new))
        if leavers and len(old) > t and choose.random() < 0.7:
            sites.down.add(choose.choice(leavers))
        for joiner in set(new) - set(old):
            self.copies.pop(joiner, None)  # it lacks the new party's identity key
        voters = [name for name in old if name not in sites.down]
        choose.shuffle(voters)
        return new, t if is_refresh else choose.choice([2, 2, len(new)]), voters

    def move(self, *, is_refresh=False):
        sites = self.sites
        new, t, voters = self._choose(is_refresh=is_refresh)
        confirming = voters[: len(sites.holders) - sites.threshold + 1]
        for name in confirming:
            party = sites.at(name)
            self.backups.pop((party.identity, party.share.gid), None)  # its operators state that
        sites.reshare(new, t, confirming=confirming)

    def delete_and_leave(self):
        """Let a holder delete its share but keep a backup. Its vertex then confirms without any statement."""
        sites = self.sites
        if len(sites.holders) == sites.threshold:
            return False
        leaver, voter, other = self.random.sample(sites.holders, 3)
        self.back_up(leaver)
        sites.delete_share(leaver)
        sites.holders = "".join(sorted([voter, other]))
        rows, party = sites.deal(sites.holders), sites.at(voter)
        self.backups.pop((party.identity, party.share.gid), None)
        rid = Reshare.objects.get(id=rows[voter]).rid
        for name in (leaver, voter):
            bundle = bundle_of(rid)
            sites.become(name)
            receive(rid=rid, bundle=bundle, actor="admin")
            sites.run_tasks()
        return sites.vote(rows, voter)

    def refresh(self):
        self.move(is_refresh=True)

    def abort(self):
        sites = self.sites
        new, t, voters = self._choose(is_refresh=False)
        sites.vote(sites.deal(new, t), voters[: self.random.randint(sites.threshold, len(voters))], abort)
        if back := sites.down & set(sites.holders):
            sites.down -= back
            sites.write_letters()
        if (joiners := set(new) - set(sites.holders)) and self.random.random() < 0.5:
            sites.down |= joiners

    def record_lost(self):
        self.sites.become(self.holder())
        row = LOST.candidates().first()
        return row is not None and decide(LOST.name, row.id, "admin", acknowledged=True)

    def come_back(self):
        self.sites.down.clear()
        self.sites.write_letters()

    def real_shares(self):
        """Return the shares that keystores and backups still give, by generation, without the present one."""
        shares = list(map(share_in, self.backups.values()))
        for name in NAMES:
            self.sites.become(name)
            rows = KeyShare.objects.exclude(sealed_share=None).select_related("identity")
            shares += map(share_open, rows)
            assert len(rows) == len(keystore().journal.list("share/")), "the keystore has no other share"
        found = defaultdict(list)
        for share in shares:
            found[share.gid].append(share)
        del found[self.sites.at(self.sites.holders[0]).share.gid]
        return found

    def check(self):
        real = self.real_shares()
        for name in self.sites.holders:
            exposure = self.sites.exposure(name)
            counted = {(row.gid, row.party) for row in exposure.holdings if row.is_old}
            assert counted >= {(share.gid, share.identity) for each in real.values() for share in each}, name
            for gid in (gid for gid, shares in real.items() if gives_the_key(shares)):
                [remains] = [each for each in exposure.generations if each.gid == gid.hex()]
                assert (remains.is_quorum, exposure.has_old_quorum, exposure.could_sign) == (True, True, True)
                assert gid.hex() in [each.gid for each in old_quorums()]
                self.seen[remains.state] += 1


WEIGHTS = {"back_up": 5, "move": 4, "refresh": 2, "abort": 2, "copy_database": 2, "restore_database": 3}
WEIGHTS |= {"delete_and_leave": 2, "lose_vertex": 3, "destroy_backups": 1, "record_lost": 1, "come_back": 1}


@pytest.mark.parametrize("seed", [pytest.param(x, marks=() if x in IN_CI else pytest.mark.long) for x in range(60)])
def test_ledger_counts_every_share_that_still_exists(sites, seed):
    history, steps = History(sites, seed), []
    if seed % 4 == 0:  # chance alone rarely leaves an old quorum
        for name in "abc":
            history.back_up(name)
        history.delete_and_leave()
    elif seed % 4 == 1:
        sites.vote(sites.deal("abd"), "ab", abort)
    history.check()
    assert list(history.seen) == [["old"], ["parked"], [], []][seed % 4]
    while len(steps) < STEPS:
        [step] = history.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
        print(step, sites.holders, sites.threshold, sorted(sites.down))
        if getattr(history, step)() is not False:
            steps.append(step)
            history.check()
    history.refresh()
    history.come_back()
    history.destroy_backups(NAMES)
    sites.write_letters()
    history.check()
    if "lose_vertex" not in steps:  # a lost vertex can't sign the end of what it held
        assert (history.real_shares(), sites.ledgers(sites.holders)) == ({}, [])
