"""Two callers who pay the same invoices, resend their requests, and follow any advice that either has received."""

from dataclasses import dataclass, field, replace
from itertools import count
from random import Random

from tests.wallets.cases import DEAR, SEND
from tests.wallets.concurrent import PausedRequest
from tests.wallets.invoices.requests import Invoice, Item, Request
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import BUSY, OTHER
from wallets.models import Payment

STEPS = 70  # of one history. Each can add three recipients.
RECIPIENTS = [f"0x{0x1000 + number:040}" for number in range(STEPS * 3 + 1)]


@dataclass
class Callers:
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
    bare: list[Invoice] = field(default_factory=list)  # the invoices without key and nonce that callers still retry
    loses_responses: bool = False
    is_calm: bool = False

    def chance(self, part=0.5):
        return self.random.random() < part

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

    def check_verdict(self, request, item, reply):
        """One key never gives an invoice both a hash and the advice to use a new key, even if nobody follows it."""
        is_paid = "result" in reply
        if (request.key, item.invoice) in self.nonces:
            assert "use eth_signTransaction" not in str(reply), "advice to sign a signed payment with another nonce"
        if (is_paid or reply["error"]["data"].get("advice") == "new_key") and item.nonce is None and not item.id_offset:
            assert self.verdicts.setdefault((request.key, item.invoice), is_paid) == is_paid, "contradictory advice"
