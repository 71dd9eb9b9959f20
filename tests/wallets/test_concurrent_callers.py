"""Random histories in which two callers pay the same invoices, and follow any advice that either has ever received.

They also resend any request under its old Idempotency-Key: whole, corrected, reordered, renumbered, in part, or behind
another payment. They pay invoices that have a nonce without their key too, and hours pass. Each invoice must be paid at
most once, and exactly once after the faults end. Some seeds leave out moved items or all batches, so that a frequent
fault can't hide a rare one.

For a long run, set PAYMENT_SEEDS=100000 and pass `--session-timeout=1800`.
"""

import os
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from itertools import count
from random import Random
from uuid import uuid4

import pytest
from django.db.models import F
from django.db.models.functions import Now

from keys.models import Operation
from peers.signing.calls import SigningCall
from tests.wallets import concurrent
from tests.wallets.cases import BY_PEER, NO_QUORUM, REFUSED, SEND
from tests.wallets.concurrent import Killed, PausedRequest
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import BUSY, SILENCE, refusing, scene
from vertex.errors import ApiError
from wallets.ethereum.payments import nonces, sending
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.ethereum.payments.states import STUCK_AFTER, unmined
from wallets.models import Payment

__all__ = ["scene"]
SEEDS, IN_CI, STEPS = int(os.environ.get("PAYMENT_SEEDS", "42")), 3, 60
WEIGHTS = {"pay": 4, "follow_advice": 9, "resend": 4, "advance": 6, "disturb": 5, "heal": 2, "end_signing": 3}
WEIGHTS |= {"work": 3, "kill": 1, "kill_worker": 1, "mine": 1, "finalize": 1, "reorganize": 1, "pass_time": 2}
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
    invoice: Invoice
    nonce: int | None = None
    value: int = ETHER
    price: int | None = None
    flaw: str = ""
    gas: int | None = None
    id_offset: int = 0

    def call(self):
        payment = {"from": SENDER, "to": self.invoice.to, "value": self.value, "nonce": self.nonce}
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
    is_calm: bool = False

    def chance(self, part=0.5):
        return self.random.random() < part

    # --- the callers ---

    def new_item(self):
        self.invoices.append(Invoice(f"0x{0x1000 + (number := next(self.numbers)):040}", number))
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
            self.send(Request(None, (item,), is_aside=True))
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

    def was_sent(self, item):
        """Return whether the vertex knows an item's first id, with which its caller retries in the end."""
        known = Payment.objects.filter(idempotency_key=item.invoice.request.key).count()
        return not item.invoice.has_twin or known >= len(item.invoice.request.items)

    def follow_advice(self):
        if self.advice:
            self.random.choice(self.advice[-5:] if self.chance(0.7) else self.advice)()

    def send(self, request):
        if len(self.running) == 2:
            self.run(self.random.choice(self.running))
        calls = [item.call() for item in request.items]
        print("send", request.key, [(x.invoice.to[-4:], x.nonce, x.flaw) for x in request.items], request.is_array)
        paused = PausedRequest(self.scene.api.token, calls if request.is_array else calls[0], request.key)
        self.running.append((request, paused))
        if not request.is_aside:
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
        if paused.response is None or (not self.is_calm and self.chance(0.15)):  # the response is lost
            self.advice.append(lambda: self.send(request))
            return
        for item, reply in zip(request.items, paused.response if request.is_array else [paused.response], strict=True):
            print("  got", request.key, item.invoice.to[-4:], reply.get("result") or reply["error"]["message"])
            self.check_verdict(request, item, reply)
            if "error" in reply:
                self.read_error(request, item, reply["error"]["data"])
            elif item.invoice.request.key == request.key:
                item.invoice.hash = reply["result"]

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

    def heal(self):
        self.scene.lies = {}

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
        """End the faults. The callers retry each invoice, and speed up what is stuck."""
        scene, self.is_calm = self.scene, True
        scene.lies, scene.local_failures = {}, []
        while self.running:
            self.run(self.running[0])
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
                if status.state == "stuck":
                    scene.order("speed-up", str(status.id))
            self.check()
        pytest.fail(f"these invoices stay unpaid: {[invoice.to[-4:] for invoice in unpaid]}")


@pytest.mark.parametrize("seed", [pytest.param(x, marks=() if x < IN_CI else pytest.mark.long) for x in range(SEEDS)])
def test_each_invoice_is_paid_exactly_once(scene, monkeypatch, seed):
    concurrent.install(scene, monkeypatch)
    scene.mines, scene.funds = False, 1_000 * ETHER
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
