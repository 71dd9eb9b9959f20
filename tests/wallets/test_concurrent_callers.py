"""Random histories in which two callers pay the same invoices, and follow any advice that either has ever received.

They also resend any request under its old Idempotency-Key: whole, corrected, reordered, renumbered, in part, behind
another payment, or beside its own speed-up or cancellation. They pay invoices that have a nonce without their key too,
and send transactions that the peers refuse only after the response. Hours and weeks pass, and the node is removed.

Some invoices are paid by bare requests, which have neither key nor nonce, and are retried even after a response. The
database is restored, or fails over to a replica that lags behind. If that loses a signature, the vertex must sign
nothing until operators have recovered the lost rows.

Each invoice must be paid at most once, and exactly once after the faults end. Some seeds leave out moved items or all
batches, so that a frequent fault can't hide a rare one. Odd seeds have an `ethereum` rule with `recipients`.

Set PAYMENT_MINUTES=20 to play new seeds for that long, and PAYMENT_SEEDS=17:18 to replay one.
"""

import os
import secrets
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from itertools import count
from random import Random
from uuid import uuid4

import pytest
from django.conf import settings
from django.db.models import F
from django.db.models.functions import Now

from keys.models import Operation, Stop
from keys.safeguards.host_changes import check_restore, check_rules
from peers.signing.calls import SigningCall
from tests.keys.policed import bind, rule
from tests.wallets import concurrent, restores
from tests.wallets.cases import BY_PEER, DEAR, NO_QUORUM, REFUSED, SEND, peer_limits
from tests.wallets.concurrent import Killed, PausedRequest
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.restores import Backup
from tests.wallets.scene import BUSY, OTHER, SILENCE, refusing, scene
from vertex.errors import ApiError
from wallets.ethereum.payments import nonces, sending
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.ethereum.payments.states import STUCK_AFTER, unmined
from wallets.models import Payment

__all__ = ["scene"]
SEEDS, IN_CI, STEPS = range(*map(int, os.environ.get("PAYMENT_SEEDS", "42").split(":"))), 3, 70
MINUTES = float(os.environ.get("PAYMENT_MINUTES", "0"))
if MINUTES:
    SEEDS = range(first := IN_CI + secrets.randbelow(10**9), first + int(120 * MINUTES))  # more than there is time for
WEIGHTS = {"pay": 4, "follow_advice": 9, "resend": 4, "advance": 6, "disturb": 5, "heal": 2, "end_signing": 3}
WEIGHTS |= {"work": 3, "kill": 1, "kill_worker": 1, "mine": 1, "finalize": 1, "reorganize": 1, "pass_time": 2}
WEIGHTS |= {"resend_with_version": 3, "overpay": 1, "overbid": 2, "pass_weeks": 1, "remove_node": 1}
WEIGHTS |= {"pay_bare": 3, "retry_bare": 4, "back_up": 1, "restore": 1, "fail_over": 2}
RECIPIENTS = [f"0x{0x1000 + number:040}" for number in range(STEPS * 3 + 1)]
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


@dataclass(eq=False)
class Invoice:
    """One debt. Its recipient identifies it on the chain, unless it has a twin. `request` is its latest whole one."""

    to: str
    number: int
    has_twin: bool = False
    request: "Request | None" = None
    hash: str | None = None


@dataclass(frozen=True)
class Item:
    """One call. If it has `other_to`, it doesn't pay its invoice. The callers ignore its reply if it `is_aside`."""

    invoice: Invoice
    nonce: int | None = None
    value: int = ETHER
    price: int | None = None
    flaw: str = ""
    gas: int | None = None
    id_offset: int = 0
    other_to: str | None = None
    is_aside: bool = False

    def call(self):
        payment = {"from": SENDER, "to": self.other_to or self.invoice.to, "value": self.value, "nonce": self.nonce}
        payment |= {"maxFeePerGas": self.price, "maxPriorityFeePerGas": self.price and self.price // 4}
        payment |= {"gas": "many" if self.flaw == "field" else self.gas}
        call_id = None if self.flaw == "id" else self.invoice.number + self.id_offset
        return {"id": call_id, "method": "eth_sendTransaction", "params": [payment]}


@dataclass(frozen=True)
class Request:
    """The callers ignore the response to a request that `is_aside`, such as a speed-up from a wallet."""

    key: str | None
    items: tuple[Item, ...]
    is_array: bool = False
    is_aside: bool = False

    def corrected(self):
        return replace(self, items=tuple(replace(item, flaw="") for item in self.items))


@dataclass
class History:
    scene: object
    monkeypatch: object
    random: Random
    has_batches: bool
    moves_items: bool  # whether an item's position can change between requests
    invoices: list[Invoice] = field(default_factory=list)
    sent: list[Request] = field(default_factory=list)
    advice: list = field(default_factory=list)  # functions that each follow one piece of advice
    running: list[tuple[Request, PausedRequest]] = field(default_factory=list)
    numbers: count = field(default_factory=lambda: count(1))
    verdicts: dict = field(default_factory=dict)  # by key and invoice: whether it was paid, or needs a new key
    nonces: dict = field(default_factory=dict)  # by key and invoice: the nonce that a response has shown
    movable: set = field(default_factory=set)  # the invoices for which an error has advised a new key
    expired: set = field(default_factory=set)  # the keys that callers no longer use
    nodes: dict = field(default_factory=lambda: settings.VERTEX_ETHEREUM_NODES)
    bare: list[Invoice] = field(default_factory=list)  # the invoices without key and nonce that callers still retry
    backups: list[Backup] = field(default_factory=list)
    loses_responses: bool = False
    is_calm: bool = False

    def chance(self, part=0.5):
        return self.random.random() < part

    # --- the callers ---

    def new_item(self):
        self.invoices.append(Invoice(RECIPIENTS[len({invoice.to for invoice in self.invoices})], next(self.numbers)))
        pending = int(self.scene.truth("eth_getTransactionCount", [SENDER, "pending"]), 16)
        return Item(self.invoices[-1], nonce=pending if self.chance(0.2) else None)

    def pay(self):
        items = [self.new_item() for _ in range(self.random.choice([1, 2, 2, 3]) if self.has_batches else 1)]
        if self.has_batches and items[0].nonce is None and self.chance(0.4):
            items[0].invoice.has_twin = True
            self.invoices.append(replace(items[0].invoice, number=next(self.numbers)))
            items.append(Item(self.invoices[-1], gas=self.random.choice([None, 100, 30_000])))  # 100 is refused
        flaws = ["id" if self.moves_items else "", "field", *[""] * 8]
        items = [replace(item, flaw=self.random.choice(flaws)) for item in items]
        self.scene.local_failures += ["slow"] if self.chance(0.3) else []
        is_array = len(items) > 1 or (self.has_batches and self.chance(0.2))
        self.begin(Request(f"key {next(self.numbers)}", tuple(items), is_array), items)

    def pay_bare(self):
        items = [replace(self.new_item(), nonce=None) for _ in range(self.random.randint(1, 1 + self.has_batches))]
        for item in items:
            item.invoice.request = Request(None, (item,))
            self.bare.append(item.invoice)
        self.send(Request(None, tuple(items), is_array=len(items) > 1))

    def retry_bare(self):
        if self.bare:
            self.send(self.random.choice(self.bare[-3:] if self.chance() else self.bare).request)

    def begin(self, request, new_items):
        for item in new_items:
            item.invoice.request, item.invoice.hash = request.corrected(), None
        self.send(request)

    def resend(self):
        if not self.sent:
            return
        request = self.random.choice(self.sent[-6:] if self.chance() else self.sent)
        item = replace(self.random.choice(request.items), flaw="")
        if item.nonce is not None and item.value == ETHER and self.chance():
            self.send_without_key(item)
        ways = ["whole", "alone", "behind another", "reordered", "renumbered"]
        match self.random.choice(ways) if self.moves_items else "whole":
            case "reordered":
                self.send(replace(request, items=request.items[::-1]))
            case "renumbered" if all(each.invoice.hash or self.was_sent(each) for each in request.items):
                offset = 1000 * next(self.numbers)
                self.send(replace(request, items=tuple(replace(x, id_offset=offset) for x in request.items[::-1])))
            case "alone" if not item.invoice.has_twin:
                self.send(Request(request.key, (item,)))
            case "behind another" if not item.invoice.has_twin:
                other = self.new_item()
                self.begin(Request(request.key, (other, item), is_array=True), [other])
            case _:
                self.send(request)

    def send_without_key(self, item):
        """Pay with the nonce alone, unless the invoice may move to a new key, which would be a second payment."""
        self.end_requests()
        if item.invoice not in self.movable:
            self.send(Request(None, (item,), is_aside=True))
            self.end_requests()

    def resend_with_version(self):
        """Resend a request together with a speed-up or cancellation of one of its payments."""
        pairs = [(sent, item) for sent in self.sent for item in sent.items if (sent.key, item.invoice) in self.nonces]
        if not (pairs and self.has_batches):
            return
        request, item = self.random.choice(pairs[-6:])
        nonce, price = self.nonces[request.key, item.invoice], self.random.choice([None, 40 * GWEI, 60 * GWEI])
        offset = self.random.choice([0, 1000 * next(self.numbers)])
        version = Item(item.invoice, nonce, price=price, id_offset=offset, is_aside=True)
        items = list(request.items)
        if self.moves_items and not any(each.invoice.has_twin for each in items) and self.chance(0.3):
            items = [replace(each, id_offset=1000 * next(self.numbers)) for each in items]
        version = replace(version, other_to=SENDER, value=0) if self.chance(0.3) else version
        items.insert(self.random.randint(0, len(items)) if self.moves_items else len(items), version)
        self.send(Request(request.key, tuple(items), is_array=True))

    def overpay(self):
        """Send nearly the whole balance, which is above the peers' limit."""
        reserved = sum(row.unsigned.value for row in Payment.objects.filter(used_at=None).exclude(message=None))
        if (value := self.scene.balance - reserved - ETHER // 2) > 5 * ETHER:
            self.send_refused(Item(Invoice(OTHER, 0), value=value))

    def overbid(self):
        """Speed up, cancel or replace a payment that the node lacks, at a price above the peers' limit."""
        if self.chance():
            lies, self.scene.lies = self.scene.lies, {SEND: lambda truth: BUSY}
            self.pay()
            self.scene.lies = lies
        if known := [(nonce, invoice) for (_, invoice), nonce in self.nonces.items() if nonce >= len(self.scene.mined)]:
            nonce, invoice = known[-1]
            self.scene.pool.pop(nonce, None)
            changed = self.random.choice([{}, {"other_to": SENDER, "value": 0}, {"other_to": OTHER}])
            self.send_refused(Item(invoice, nonce, price=DEAR, **changed))

    def send_refused(self, item):
        self.scene.local_failures.insert(0, "slow")
        self.send(Request(f"key {next(self.numbers)}", (item,), is_aside=True))

    def was_sent(self, item):
        """Return whether the vertex knows an item's first id, with which its caller retries in the end."""
        known = Payment.objects.filter(idempotency_key=item.invoice.request.key, names_nonce=False).count()
        return not item.invoice.has_twin or known >= len(item.invoice.request.items)

    def follow_advice(self):
        if self.advice:
            self.random.choice(self.advice[-5:] if self.chance(0.7) else self.advice)()

    def send(self, request):
        if request.key in self.expired:
            return
        if len(self.running) == 2:
            self.run(self.random.choice(self.running))
        calls = [item.call() for item in request.items]
        print("send", request.key, [(x.invoice.to[-4:], x.nonce, x.flaw) for x in request.items], request.is_array)
        paused = PausedRequest(self.scene.api.token, calls if request.is_array else calls[0], request.key)
        self.running.append((request, paused))
        if request.key and not (request.is_aside or any(item.is_aside for item in request.items)):
            self.sent.append(request)
        self.run(self.running[-1], *([] if self.is_calm or self.chance(0.6) else [self.random.randint(1, 12)]))

    def advance(self):
        if self.running:
            self.run(self.random.choice(self.running), self.random.choice([1, 2, 4, 100]))

    def run(self, running, *pauses):
        request, paused = running
        paused.advance(*pauses)
        if not paused.has_ended:
            return
        self.running.remove(running)
        assert "internal_problem" not in str(paused.response), paused.response
        if request.is_aside:
            return
        if paused.response is None or self.loses_responses or (not self.is_calm and self.chance(0.15)):
            self.advice.append((lambda: self.send(request)) if request.key else self.retry_bare)
            return
        for item, reply in zip(request.items, paused.response if request.is_array else [paused.response], strict=True):
            print("  got", request.key, item.invoice.to[-4:], reply.get("result") or reply["error"]["message"])
            if item.is_aside:
                continue
            if request.key is None:
                self.read_bare_reply(item.invoice, reply)
                continue
            self.check_verdict(request, item, reply)
            self.note_nonce(request, item, reply)
            if "error" in reply:
                self.read_error(request, item, reply["error"]["data"])
            elif item.invoice.request.key == request.key:
                item.invoice.hash = reply["result"]

    def read_bare_reply(self, invoice, reply):
        if "result" in reply:
            invoice.hash = reply["result"]
        elif (error := reply["error"]["data"]).get("err_code") == "duplicate_payment":
            invoice.hash = error.get("mined_hash") or error["transaction_hash"]

    def note_nonce(self, request, item, reply):
        if "result" in reply:
            signed = next(signed for signed in self.scene.signed if signed.hash == reply["result"])
            self.nonces[request.key, item.invoice] = signed.transaction.nonce
        elif reply["error"]["data"]["err_type"] == "may_be_signed":
            self.nonces[request.key, item.invoice] = reply["error"]["data"]["nonce"]

    def read_error(self, request, item, error):
        """Remember all that an error advises. When calm, follow the advice that leads to a new key at once."""
        invoice, nonce = item.invoice, error.get("nonce", item.nonce)

        def use_new_key():
            if invoice.request.key == request.key:  # the callers share their records, so they choose one new key
                renewed = Item(invoice)
                self.begin(Request(f"key {next(self.numbers)}", (renewed,)), [renewed])
            elif self.moves_items:
                self.send(Request(request.key, (item,), is_aside=True))

        def check_chain():
            if nonce < self.scene.final and invoice.request.key == request.key:
                if f"0x{self.scene.mined[nonce].transaction.to.hex()}" == invoice.to:
                    invoice.hash = self.scene.mined[nonce].hash
                else:
                    use_new_key()

        def speed_up():
            faster = Item(invoice, nonce, price=self.random.randint(25, 60) * GWEI)
            self.send(Request(f"key {next(self.numbers)}" if self.chance() else None, (faster,), is_aside=True))

        def change_amount():
            self.send(Request(request.key, (replace(item, value=ETHER + 1),)))

        if error.get("advice") == "check" or error.get("err_code") == "nonce_too_low":
            decisive = check_chain
        elif error.get("advice") == "replace":
            verb = self.random.choice(["speed-up", "cancel"])
            self.advice.append(lambda: self.scene.order(verb, error["payment_id"]))
            decisive = None
        elif item.value != ETHER:  # the amount was changed, so this is no separate payment
            decisive = use_new_key if error.get("advice") == "new_key" else None
        else:
            decisive = use_new_key if "new Idempotency-Key" in error["err_msg"] else None
        if decisive is use_new_key:
            self.movable.add(invoice)
        if decisive and self.is_calm:
            decisive()
        elif decisive:
            self.advice.append(decisive)
        elif item.value == ETHER:
            self.advice.append(lambda: self.send(request.corrected()))
        if error["err_type"] == "may_be_signed" and "nonce" in error:
            self.advice.append(speed_up)
        is_unsigned = error.get("err_code") == "nothing_signed" or error["err_type"] == "not_ready"
        if is_unsigned and item.value == ETHER and not request.is_array:
            self.advice.append(change_amount)

    # --- the faults ---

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

    # --- the verdict ---

    def check_verdict(self, request, item, reply):
        """One key never gives an invoice both a hash and the advice to use a new key, even if nobody follows it."""
        is_paid = "result" in reply
        if (request.key, item.invoice) in self.nonces:
            assert "use eth_signTransaction" not in str(reply), "advice to sign a signed payment with another nonce"
        if (is_paid or reply["error"]["data"].get("advice") == "new_key") and item.nonce is None and not item.id_offset:
            assert self.verdicts.setdefault((request.key, item.invoice), is_paid) == is_paid, "contradictory advice"

    def check(self):
        """No invoice has two nonces with which it could still be paid."""
        scene, owed = self.scene, Counter(invoice.to for invoice in self.invoices)
        possible = [signed for signed in scene.signed if signed.transaction.nonce >= scene.final] + scene.mined
        slots = {(f"0x{signed.transaction.to.hex()}", signed.transaction.nonce) for signed in possible}
        for to in Counter(to for to, _ in slots if to in owed) - owed:
            rows = [row for row in Payment.objects.exclude(message=None) if f"0x{row.unsigned.to.hex()}" == to]
            paid = sorted((row.nonce, row.idempotency_key or "", row.names_nonce) for row in rows)
            pytest.fail(f"invoice {to[-4:]} can be paid too often. Nonce, key, and whether it was named: {paid}")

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


@pytest.fixture(scope="module")
def ends_at():
    return time.monotonic() + 60 * MINUTES


@pytest.fixture(autouse=True)
def _end_of_long_run(request, ends_at):
    if MINUTES and time.monotonic() > ends_at:
        pytest.exit(f"played seeds from {SEEDS[0]} for {MINUTES:g} minutes", int(request.session.testsfailed > 0))


@pytest.mark.parametrize("seed", [pytest.param(x, marks=() if x < IN_CI else pytest.mark.long) for x in SEEDS])
def test_each_invoice_is_paid_exactly_once(scene, monkeypatch, tmp_path, seed):
    concurrent.install(scene, monkeypatch)
    restores.install(scene, monkeypatch, tmp_path)
    scene.mines, scene.funds, scene.peer_rule = False, 1_000 * ETHER, peer_limits
    if seed % 2:
        bind(scene.key, rule("ethereum", chain_ids=[1], recipients=[OTHER, *RECIPIENTS]))
    history = History(scene, monkeypatch, Random(seed), has_batches=seed % 3 != 1, moves_items=seed % 3 == 0)
    try:
        for step in history.random.choices([*WEIGHTS], [*WEIGHTS.values()], k=STEPS):
            print(step, len(scene.mined), scene.final, sorted(scene.pool))
            getattr(history, step)()
            history.check()
        history.come_to_rest()
    finally:
        for _, paused in history.running:
            paused.kill()
    paid = Counter(f"0x{signed.transaction.to.hex()}" for signed in scene.mined if signed.transaction.value)
    assert paid == Counter(invoice.to for invoice in history.invoices)
