"""The faults that strike the callers' node, peers, workers and database, and the calm with which a history ends."""

from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from uuid import uuid4

import pytest
from django.conf import settings
from django.db.models import F
from django.db.models.functions import Now

from keys.models import Operation, Stop
from keys.safeguards.host_changes import check_restore, check_rules
from peers.signing.calls import SigningCall
from tests.wallets.cases import BY_PEER, NO_QUORUM, REFUSED, SEND
from tests.wallets.concurrent import Killed
from tests.wallets.invoices.callers import Callers
from tests.wallets.invoices.oracle import check_no_double_payment
from tests.wallets.invoices.requests import Request
from tests.wallets.pool import ETHER
from tests.wallets.restores import Backup
from tests.wallets.scene import BUSY, SILENCE, refusing
from vertex.errors import ApiError
from wallets.ethereum.payments import nonces, sending
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.ethereum.payments.states import STUCK_AFTER, unmined
from wallets.models import Payment

NODE_FAULTS = [
    {"*": lambda truth: SILENCE},
    {SEND: lambda truth: BUSY},
    {SEND: refusing("txpool is full")},
    {SEND: lambda truth: truth() and SILENCE, "eth_getTransactionByHash": lambda truth: BUSY},
    {"eth_estimateGas": refusing("execution reverted")},
    {"eth_getBalance": lambda truth: hex(ETHER * 3 // 2)},
    {"eth_getBalance": lambda truth: "0x0"},
]
APPROVAL = ApiError(REFUSED, "b waits", peers=[{"name": "beta", "outcome": "approval", "decision_id": str(uuid4())}])
FAILURES = [BY_PEER, NO_QUORUM, APPROVAL, ApiError("not_ready", "the worker was lost")]


@dataclass
class History(Callers):
    nodes: dict = field(default_factory=lambda: settings.VERTEX_ETHEREUM_NODES)
    backups: list[Backup] = field(default_factory=list)

    def disturb(self):
        if self.chance():
            self.scene.lies = self.random.choice(NODE_FAULTS)
        else:
            self.scene.local_failures += self.random.choices(["slow"] * 4 + ["withheld", None, *FAILURES], k=2)

    def pass_time(self):
        if not self.running:
            Payment.objects.update(asked_at=F("asked_at") - timedelta(hours=2))
            delete_old_payments()

    def pass_weeks(self):
        """Let more than a key's lifetime pass. Halfway, callers use the keys of unpaid invoices, and some others."""
        self.end_requests()
        self.scene.finalize()
        self.scene.work()
        final = {signed.hash for signed in self.scene.mined}
        paid = {f"0x{signed.transaction.to.hex()}": signed.hash for signed in self.scene.mined}
        for invoice in [invoice for invoice in self.bare if invoice.to in paid]:  # so late, a retry is a new payment
            invoice.hash = paid[invoice.to]
            self.bare.remove(invoice)
        keyed = [invoice for invoice in self.invoices if invoice.request.key]
        used = [invoice.request for invoice in keyed if invoice.hash not in final or self.chance(0.7)]
        self.age()
        self.expired |= {request.key for request in self.sent} - {request.key for request in used}
        self.sent = [request for request in self.sent if request.key not in self.expired]
        for request in {request.key: request for request in used}.values():
            self.send(request)
        self.end_requests()
        self.age()
        for request in {request.key: request for request in self.sent}.values():
            self.send(request.corrected())
        self.end_requests()

    def age(self):
        later = timedelta(seconds=0.6 * settings.VERTEX_OPERATION_LIFE)
        Payment.objects.update(created_at=F("created_at") - later)
        self.scene.work(later=later)
        delete_old_payments()

    def end_requests(self):
        while self.running:
            self.run(self.running[0])

    def remove_node(self):
        self.end_requests()
        settings.VERTEX_ETHEREUM_NODES = {}
        self.resend()
        if self.chance(0.7):
            self.end_requests()
            settings.VERTEX_ETHEREUM_NODES = self.nodes

    def heal(self):
        self.scene.lies, settings.VERTEX_ETHEREUM_NODES = {}, self.nodes

    def end_signing(self):
        if self.scene.slow:
            self.scene.finish_slow(self.random.choice([None, *FAILURES]))
            self.scene.work(int(self.chance(0.7)))

    def work(self):
        self.scene.work()

    def kill(self):
        if self.running:
            (running := self.random.choice(self.running))[1].kill()
            self.run(running)
            Operation.objects.update(created_at=Now() - timedelta(minutes=1))

    def kill_worker(self):
        def die(*arguments):
            raise Killed

        with self.monkeypatch.context() as patch, suppress(Killed):
            patch.setattr(*self.random.choice([(SigningCall, "start"), (nonces, "collect"), (sending, "send")]), die)
            self.work()

    def back_up(self):
        self.backups.append(Backup.of(self.scene))

    def restore(self):
        """Restore a backup while the workers are down."""
        if self.backups:
            self.kill_requests()
            backup, newest = self.random.choice(self.backups), Backup.of(self.scene)
            backup.load()
            check_restore()
            if backup.signatures < newest.signatures:
                self.retry_after_loss()
            self.recover(newest)

    def fail_over(self):
        """Promote a replica that lacks the last commits, whose responses are lost too. No worker has checked since."""
        check_rules()
        replica, self.loses_responses = Backup.of(self.scene), True
        for step in self.random.choices(["pay", "pay_bare", "retry_bare", "advance", "end_signing", "work"], k=2):
            getattr(self, step)()
        self.kill_requests()
        newest, self.loses_responses = Backup.of(self.scene), False
        replica.load()
        if replica.signatures < newest.signatures:
            self.retry_after_loss()
            self.recover(newest)
        else:
            check_rules()
            assert not Stop.objects.exists(), "the vertex has stopped although it lost no signature"

    def kill_requests(self):
        while self.running:
            self.kill()

    def retry_after_loss(self):
        """Let libraries retry the latest requests before anybody has noticed that signatures were lost."""
        signatures, self.loses_responses = len(self.scene.signed), True
        for request in dict.fromkeys([*self.sent[-2:], *(invoice.request for invoice in self.bare[-2:])]):
            self.send(request)
        self.end_requests()
        self.end_signing()
        self.work()
        self.check()
        assert len(self.scene.signed) == signatures, "the vertex signs although it has lost a signature"
        check_rules()
        assert Stop.objects.exists(), "the vertex runs although it has lost a signature"
        self.loses_responses = False

    def recover(self, newest):
        """Let operators go back to the lost database, and start the vertex."""
        newest.load()
        Operation.objects.update(created_at=Now() - timedelta(minutes=1))
        check_restore()
        Stop.objects.all().delete()

    def mine(self):
        """Mine the node's pool, or any signed version, as a withholding peer can."""
        versions = [signed for signed in self.scene.signed if signed.transaction.nonce == len(self.scene.mined)]
        self.scene.include(self.random.choice(versions)) if versions and self.chance() else self.scene.mine()

    def finalize(self):
        self.scene.finalize()

    def reorganize(self):
        del self.scene.mined[self.random.randint(self.scene.final, len(self.scene.mined)) :]

    def check(self):
        check_no_double_payment(self.scene, self.invoices)

    def come_to_rest(self):
        """End the faults, except for the peers' limits, and pay one more invoice.

        The callers retry each invoice, and speed up what is signed and stuck. The vertex must cancel the rest itself.
        """
        scene, self.is_calm = self.scene, True
        self.heal()
        scene.local_failures = []
        self.end_requests()
        last = replace(self.new_item(), nonce=None)
        self.begin(Request("last", (last,)), [last])
        for _ in range(20):
            while scene.slow:
                scene.finish_slow()
            Operation.objects.update(created_at=Now() - timedelta(minutes=1))
            scene.work()
            scene.finalize()
            mined = {signed.hash for signed in scene.mined}
            if not (unpaid := [invoice for invoice in self.invoices if invoice.hash not in mined]):
                return
            for request in dict.fromkeys(invoice.request for invoice in unpaid):
                self.send(request)
            scene.finalize()
            scene.work()
            Payment.objects.update(began_at=F("began_at") - STUCK_AFTER)
            for status in unmined():
                if status.state == "stuck" and status.versions.leader.signed:
                    scene.order("speed-up", str(status.id))
            self.check()
        pytest.fail(f"these invoices stay unpaid: {[invoice.to[-4:] for invoice in unpaid]}")
