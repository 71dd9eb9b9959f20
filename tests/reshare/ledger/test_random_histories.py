"""Random histories of one key. After each step, ledgers, verifier, pages and the real bytes of the shares agree."""

from collections import defaultdict

import pytest

from audit.holdings import old_quorums
from mpc.identity import encode_keygen_id
from reshare.proofs.key_report import KeyReport
from reshare.proofs.reading import read
from reshare.proofs.report import report_of
from tests.reshare.ledger.histories import CONFIRMED, REJECTED, WEIGHTS, History, gives_the_key, share_in
from tests.reshare.ledger.pages import CHECKS, Visit
from tests.reshare.ledger.sites import NAMES

pytestmark = pytest.mark.check
# The seed and the number of random steps. CI runs the beginning `forged_erasure`.
RUNS = [(6, 2), *(pytest.param(seed, 8, marks=pytest.mark.long) for seed in range(60))]


def places(shares):
    return {(share.gid.hex(), encode_keygen_id(share.identity)) for share in shares}


def listed_in(ledger):
    """Return the places of a ledger's holdings, except lost present shares. Those are no part of a proof."""
    return {
        (each["gid"], holding["keygen_id"])
        for each in ledger["generations"]
        for holding in each["holdings"]
        if (each["state"], holding["kind"]) != ("present", "share")
    }


class Auditor:
    """A comparison of each vertex's answers with the bytes. `quorums` has the states in which it has found the key."""

    def __init__(self, history, admin):
        self.history, self.sites, self.admin, self.quorums = history, history.sites, admin, set()

    def get(self, name, path):
        answer = self.admin.call(f"GET {path.format(self.sites.at(name).key_id)}")
        assert answer.status_code == 200, answer.content
        return answer.json()

    def other_generations(self):
        """Return the real shares by generation, without the present one."""
        found = defaultdict(list)
        for share in self.history.real_shares():
            found[share.gid].append(share)
        del found[self.sites.at(self.history.present[0]).share.gid]
        return found

    def check(self):
        history, real = self.history, self.other_generations()
        waiting = {history.open.gid: real.pop(history.open.gid)} if history.open else {}
        joiners = set(history.open.new if history.open else "") - set(self.sites.holders) - self.sites.down
        for name in (*history.present, *sorted(joiners)):
            ledger = self.get(name, "/keys/{}/ledger")
            report = self.get(name, "/report?key_id={}")
            knowable = {} if name in joiners else self.knowable(name, real)  # a joiner learns of them only with the key
            if waiting and history.knows_attempt(name):
                knowable |= waiting
            self.check_ledger(name, ledger, knowable)
            self.check_verifier(name, ledger, report, knowable)
            visit = Visit(history, name, self.sites.visitor(name), knowable, ledger, report)
            for check in CHECKS:
                check(visit)

    def knowable(self, name, real):
        hidden = self.history.hidden_from(name)
        found = {gid: [x for x in shares if (gid, x.identity) not in hidden] for gid, shares in real.items()}
        return {gid: shares for gid, shares in found.items() if shares}

    def check_ledger(self, name, ledger, real):
        waiting = real.keys() & {self.history.open.gid} if self.history.open else set()
        own = [x for x in map(share_in, self.history.backups.values()) if x.identity == self.sites.at(name).identity]
        assert listed_in(ledger) >= places(own).union(*map(places, real.values())), name
        generations = {bytes.fromhex(each["gid"]): each for each in ledger["generations"]}
        for gid in (gid for gid, shares in real.items() if gives_the_key(shares)):
            assert generations[gid]["parties"] >= generations[gid]["threshold"], name
            assert ledger["could_sign"], name
            if gid not in waiting:
                assert ledger["old_quorum"], name
                assert gid.hex() in [each.gid for each in old_quorums()], name
            self.quorums.add(generations[gid]["state"])
        assert {gid for gid, each in generations.items() if each["state"] == "waiting"} == waiting, name
        alarming = (each for each in generations.values() if each["state"] in ("old", "parked"))
        assert ledger["old_quorum"] == any(each["parties"] >= each["threshold"] for each in alarming), name

    def check_verifier(self, name, ledger, report, real):
        evidence = read(report["proof"])
        [key] = evidence.keys.values()
        found = {(each.gid.hex(), encode_keygen_id(each.party)) for each in KeyReport(key, {}).standing}
        # The verifier also finds a forgery by the signatures in a reshare that this vertex has only inherited.
        forged = {(gid.hex(), encode_keygen_id(party)) for gid, party in self.history.hidden_from(name)}
        assert found - forged <= listed_in(ledger) <= found, name
        assert not (real and report_of(evidence, {}).is_settled), name


def old_backups(history):
    for name in "abc":
        history.back_up(name)
    history.delete_and_leave()


def aborted(history):
    history.leave_open("abd", 2)
    history.vote(CONFIRMED, "a")  # or else it would join the abort, which destroys the new shares
    for name in "bc":
        history.vote(REJECTED, name)


def split_vote(history):
    history.sites.down.add("c")
    history.record_lost()
    history.leave_open("bd", 2)
    history.vote(CONFIRMED, "a")
    history.vote(REJECTED, "b")


def move_without(history, absent, new):
    history.sites.down.add(absent)
    history.leave_open(new, 2)
    while history.vote(CONFIRMED):
        pass


def lost_original(history):
    history.back_up("b")
    history.write_letters()
    for name in "bc":
        history.sites.down.add(name)
        history.record_lost("a")
    history.restore_share("b")
    move_without(history, "c", "abd")


def forged_erasure(history):
    history.back_up("a")
    history.destroy_backups("a")
    history.refresh()
    move_without(history, "a", "bc")
    assert history.forge_erasure() is not False


# Chance alone rarely leaves a second quorum. Each beginning has the states in which it leaves one.
BEGINNINGS = [(old_backups, {"old"}), (aborted, {"parked"}), (split_vote, {"waiting"}), *[(lambda _: None, set())] * 2]
BEGINNINGS += [(lost_original, {"old"}), (forged_erasure, set()), (History.outvote, set())]


@pytest.mark.parametrize(("seed", "length"), RUNS)
def test_ledger_and_verifier_list_every_share_that_still_exists(sites, admin, seed, length):
    history, steps = History(sites, seed), []
    auditor, (begin, quorums) = Auditor(history, admin), BEGINNINGS[seed % len(BEGINNINGS)]
    begin(history)
    auditor.check()
    assert auditor.quorums == quorums
    while len(steps) < length:
        [step] = history.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
        if getattr(history, step)() is not False:
            print(step, sites.holders, sites.threshold, sorted(sites.down), history.open)
            steps.append(step)
            auditor.check()
    history.come_back()
    while history.vote():
        auditor.check()
    history.refresh()
    history.destroy_backups(NAMES)
    history.destroy_originals()
    sites.write_letters()
    auditor.check()
    if not {"restore_share", "replace_card"} & set(steps):  # a replaced vertex can't sign the end of what it held
        assert (auditor.other_generations(), sites.ledgers(sites.holders)) == ({}, [])
