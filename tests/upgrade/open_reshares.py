"""Reshares that the upgrade interrupts, most of 2-of-2 keys of a and c. `program.reshares` has a pending one."""

import psycopg

from cluster.vertex import WORKER
from tests.upgrade.checks import same, until
from tests.upgrade.rooms import assert_replaced, begin_reshare, confirm, new_key, reshare_with
from tests.vertices.operators import approval_at
from tests.vertices.outside import approve_reshare, key_state, renewed, reshare_of, reshared, room, sign, vote


class OpenReshares:
    """The reshares. `fill` kills the worker of c, which stays down until c is upgraded."""

    def __init__(self, installation, check):
        self.installation, self.check = installation, check
        self.holds = installation.release.holds_confirmations
        self.asks = installation.release.asks_before_dealing
        self.approve = approval_at(installation) if self.asks else approve_reshare

    def fill(self):
        self.waiting, self.begun, self.held, self.withdrawn = (new_key(self.installation, "ac") for _ in range(4))
        if self.holds:
            self.held_new = reshared(self.held, 2, approve=self.approve)
            self.withdrawn_new = reshared(self.withdrawn, 2, approve=self.approve)
            until(lambda: [reshare_of(old[0])["stored"] for old in (self.held, self.withdrawn)], [2, 2])
            with self.check("a and b reject a reshare of three holders, which sets its new shares aside"):
                self.rejected = new_key(self.installation, "abc")
                self.parked = reshared(self.rejected, 2, approve=self.approve)
                until(lambda: [reshare_of(party)["stored"] for party in self.rejected], [3] * 3)
                for party in self.rejected[:2]:
                    vote(party, "abort")
                state = "discarded" if self.asks else "parked"  # newer releases destroy them without the third vote
                until(lambda: [key_state(party, party.key_id) for party in self.parked], [state] * 3)
        for old in self.waiting, self.begun:
            self.approve(old, old, 2)
        self.installation.vertex("c").kill(WORKER)
        if self.holds:
            with self.check("two confirmations of a are held, because c sends no proofs"):
                self._hold(self.held[0], self.held_new[0])
                self._hold(self.withdrawn[0], self.withdrawn_new[0])
        with self.check("a waits for c in one room, and has sent its hello in another"):
            self.room = room(self.waiting[0], 2)
            self.waiting_at_a = begin_reshare(self.waiting[0], self.waiting, self.room)
            full = room(self.begun[0], 2)
            self.begun_at = [begin_reshare(party, self.begun, full) for party in self.begun]
            parked = "SELECT count(*) FROM keys_protocolsession WHERE room = %s AND params::text LIKE '%%highest_k%%'"
            until(lambda: self._execute(parked, full).fetchone(), (1,))

    def withdraw(self):
        """Withdraw a held confirmation at the upgraded a, while the worker of c is still down."""
        if self.holds:
            with self.check("the confirmations are still held, and one is withdrawn"):
                same([reshare_of(old[0])["held"] for old in (self.held, self.withdrawn)], ["confirmation"] * 2)
                party = self.withdrawn[0]
                party.admin.ok(f"POST /reshares/{reshare_of(party)['reshare_id']}/abort", {})

    def use(self):
        if self.holds:
            with self.check("the held confirmation completes its reshare once c sends its proof"):
                assert_replaced(self.held, self.held_new)
            with self.check("the other reshare aborts when c rejects it too, and its old shares sign"):
                party = self.withdrawn[1]
                party.admin.ok(f"POST /reshares/{reshare_of(party)['reshare_id']}/abort", {})
                until(lambda: [reshare_of(party)["state"] for party in self.withdrawn], ["aborted"] * 2)
                sign(self.withdrawn)
            with self.check("c joins the earlier abort, so the parked shares are destroyed, and the old ones sign"):
                until(lambda: [key_state(party, party.key_id) for party in self.parked], ["discarded"] * 3)
                sign(self.rejected[1:])
        if self.asks:
            self._continue_approved()
        else:
            self._repeat_unapproved()

    def _continue_approved(self):
        with self.check("c enters the room in which a has waited, and the reshare completes"):
            self._complete(self.waiting, [self.waiting_at_a, begin_reshare(self.waiting[1], self.waiting, self.room)])
        with self.check("the reshare that had begun completes"):
            self._complete(self.begun, self.begun_at)

    def _complete(self, old, operations):
        ended = [operation.wait() for operation in operations]
        same([each["error"] for each in ended], [None] * 2)
        new = renewed(old, [each["result"]["key_id"] for each in ended])
        confirm(old[0], new[0])
        assert_replaced(old, new)

    def _repeat_unapproved(self):
        with self.check("c enters the room in which a has waited, but a doesn't deal without its operators"):
            approval_at(self.installation)(self.waiting[1:], self.waiting, 2)
            at_c = begin_reshare(self.waiting[1], self.waiting, self.room)
            same(self.waiting_at_a.wait()["error"]["err_code"], "approval_required")
            same(at_c.wait()["state"], "failed")
            self._repeat(self.waiting)
        with self.check("the reshare that had begun without an approval fails, and the next attempt succeeds"):
            same([operation.wait()["state"] for operation in self.begun_at], ["failed"] * 2)
            self._repeat(self.begun)

    def _hold(self, party, new):
        """Age the receipts of the new shares, so that they don't count as proofs, and confirm."""
        aged = "UPDATE reshare_reshare SET hello_at = hello_at - interval '1 hour' WHERE id = %s"
        self._execute(aged, reshare_with(party, new)["reshare_id"])
        confirm(party, new)
        until(lambda: reshare_of(party)["held"], "confirmation")

    def _repeat(self, old):
        """Wait until a failed reshare has ended, and complete an approved one."""
        until(lambda: {reshare_of(party)["state"] for party in old} - {"failed", "aborted"}, set())
        sign(old)
        new = reshared(old, 2, approve=approval_at(self.installation))
        confirm(old[0], new[0])
        assert_replaced(old, new)

    def _execute(self, query, value):
        with psycopg.connect(self.installation.vertex("a").database_url) as database:
            return database.execute(query, [value])
