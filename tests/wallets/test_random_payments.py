"""Random histories of one account. A caller that follows each error's advice pays once, or learns that it has not.

Any signed version can be mined at any time, and any block that is not finalized can be undone, even hours later.
The seeds take turns among the nodes.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from random import Random

import pytest
from django.db.models import F
from django.db.models.functions import Now

from keys.models import Operation
from peers.signing.calls import SigningCall
from tests.wallets.cases import HOUR, NO_QUORUM, SEND
from tests.wallets.pool import GWEI, NODES, SENDER
from tests.wallets.scene import BUSY, SILENCE, refusing, scene
from wallets.ethereum.payments import nonces, outcomes, sending
from wallets.ethereum.payments.finding import Payer
from wallets.ethereum.payments.states import STUCK_AFTER, UNMINED_STATES
from wallets.models import Payment

pytestmark = pytest.mark.long
__all__ = ["scene"]
STEPS, IN_CI = 32, 2
WEIGHTS = {"pay": 5, "repeat": 6, "speed_up": 4, "cancel": 3, "drop": 2, "raise_base_fee": 2, "undo_block": 3}
WEIGHTS |= {
    "disturb": 5,
    "restart": 2,
    "mine": 2,
    "mine_any_version": 3,
    "finalize": 1,
    "work": 2,
    "wait": 1,
    "give_up": 2,
}
FAULTS = [
    {"*": lambda truth: BUSY},
    {SEND: lambda truth: BUSY},
    {SEND: refusing("txpool is full")},
    {SEND: lambda truth: truth() and SILENCE, "eth_getTransactionByHash": lambda truth: BUSY},
    {"eth_getTransactionReceipt": lambda truth: None},
    {SEND: refusing("already known"), "eth_getTransactionByHash": lambda truth: None},
]
DEATHS = [
    (SigningCall, "start"),
    (nonces, "collect"),
    (sending, "send"),
    (outcomes, "_store"),
    (Payer, "claim_answer"),
]


class Killed(BaseException):
    """The death of a process, which no handler sees."""


def die(*arguments, **more):
    raise Killed


@dataclass
class Invoice:
    """One debt, which its `value` identifies on the chain. `tries` counts the payments that were begun for it."""

    value: int
    has_key: bool
    pays_anew: bool
    tries: int = 1
    hash: str | None = None
    is_given_up: bool = False
    nonce_to_check: int | None = None


class History:
    def __init__(self, scene, seed, monkeypatch):
        self.scene, self.random, self.monkeypatch, self.invoices = scene, Random(seed), monkeypatch, []
        scene.become([*NODES][seed % len(NODES)], mines=False)
        self.mine, self.work = scene.mine, scene.work

    def chance(self, part=0.5):
        return self.random.random() < part

    def pay(self):
        self.invoices.append(Invoice(len(self.invoices) + 1, self.chance(), self.chance(0.8)))
        self.follow(self.invoices[-1])

    def repeat(self):
        for invoice in self.random.sample(self.invoices, min(2, len(self.invoices))):
            self.follow(invoice)

    def follow(self, invoice):
        """Ask about an invoice, and do what the answer advises."""
        scene = self.scene
        if invoice.is_given_up:
            return
        if invoice.nonce_to_check is not None:
            is_unpaid = self.look_on_chain(invoice)
        elif invoice.hash and not invoice.has_key:  # a late retry would be a new payment
            shown = scene.shown(invoice.hash)
            is_unpaid = shown["is_final"] and shown["state"] in ("cancelled", "reverted")
            if shown["state"] == "unknown":
                invoice.nonce_to_check, invoice.hash = shown["nonce"], None
        else:
            answer = scene.pay(f"{invoice.value}/{invoice.tries}" if invoice.has_key else None, value=invoice.value)
            is_unpaid, invoice.hash = answer == "not_paid", None
            assert not is_unpaid or scene.error["data"]["nonce"] < scene.final
            if scene.error is None:
                invoice.hash = answer
                is_unpaid = answer in scene.out_of_gas and scene.shown(answer)["is_final"]
            elif scene.error["data"].get("err_code") == "duplicate_payment":
                invoice.hash = scene.error["data"]["transaction_hash"]
            elif scene.advice == "check":
                invoice.nonce_to_check = scene.error["data"]["nonce"]
            elif scene.advice == "replace":
                self.order(self.random.choice(["speed-up", "cancel"]), scene.error["data"]["payment_id"])
            else:
                assert answer in ("not_paid", "not_ready", "may_be_signed", "executor_result"), scene.error
                invoice.tries += answer == "executor_result"  # nothing was signed, so a new key must be safe
        if is_unpaid:
            invoice.tries, invoice.hash, invoice.is_given_up = invoice.tries + 1, None, not invoice.pays_anew

    def look_on_chain(self, invoice):
        """Return whether a block explorer shows that the invoice's nonce has finally not paid it."""
        invoice.hash = None
        if invoice.nonce_to_check >= self.scene.final:
            return False
        mined = self.scene.mined[invoice.nonce_to_check]
        if mined.transaction.value == invoice.value and mined.hash not in self.scene.out_of_gas:
            invoice.hash = mined.hash
            return False
        invoice.nonce_to_check, invoice.has_key = None, True
        return True

    def wait(self):
        """Let more than an hour pass without finality. Callers repeat within the hour, as they are advised."""
        self.mine()
        for later in (0, 0.6, 0.6):
            self.scene.work(later=later * HOUR)
            for invoice in self.invoices:
                if invoice.hash is None:
                    self.follow(invoice)

    def order(self, verb, payment_id):
        """Speed up or cancel. Without a fault, the node has a cancellation after at most two signatures."""
        scene = self.scene
        is_calm, signatures, mined = not (scene.lies or scene.local_failures), len(scene.signed), len(scene.mined)
        answer = scene.order(verb, payment_id)
        assert answer.get("err_type") != "internal_problem"
        if is_calm and verb == "cancel" and "err_type" in answer:
            nonce = scene.shown(payment_id)["nonce"]
            if nonce == mined or (nonce > mined and scene.has_pool):
                answer = scene.order(verb, payment_id)
                assert "err_type" not in answer or "being signed" in answer["err_msg"], answer
        assert len(scene.signed) <= signatures + 2

    def listed(self, *states):
        found = self.scene.api.call("GET /wallets/payments").json()["results"]
        return [each for each in found if each["state"] in states]

    def _replace(self, verb):
        if unmined := self.listed("pending", "stuck", "blocked"):
            payment = self.random.choice(unmined[:3])
            first = payment["versions"][0]
            if self.chance() or first["transaction_hash"] is None:
                self.order(verb, payment["payment_id"])
                return
            to, value = (SENDER, 0) if verb == "cancel" else (first["to"], int(first["value"]))
            price = int(payment["versions"][-1]["max_fee_per_gas"]) * self.random.choice([103, 115]) // 100
            assert self.scene.pay(to=to, value=value, nonce=payment["nonce"], maxFeePerGas=price) != "internal_problem"

    def speed_up(self):
        self._replace("speed-up")

    def cancel(self):
        self._replace("cancel")

    def give_up(self):
        """Cancel a new payment that has not reached the node, or that the node holds."""
        self.scene.lies = FAULTS[3 if self.scene.has_pool else 1]
        self.pay()
        self.scene.lies = {}
        if self.scene.advice == "repeat":
            self.order("cancel", self.scene.error["data"]["payment_id"])

    def _act(self):
        self.random.choice([self.pay, self.pay, self.repeat, self.speed_up, self.cancel, self.work])()

    def disturb(self):
        if self.chance(0.7):
            self.scene.lies = self.random.choice(FAULTS)
        else:
            self.scene.local_failures = [self.random.choice(["withheld", NO_QUORUM])]
        self._act()
        self.scene.lies, self.scene.local_failures = {}, []

    def restart(self):
        """Kill the process in the middle of a step. Only the database outlives that."""
        with self.monkeypatch.context() as patch, suppress(Killed):
            patch.setattr(*self.random.choice(DEATHS), die)
            self._act()
        Operation.objects.update(created_at=Now() - timedelta(minutes=1))

    def drop(self):
        if self.scene.pool:
            del self.scene.pool[self.random.choice(sorted(self.scene.pool))]

    def raise_base_fee(self):
        self.scene.base_fee = min(3 * self.scene.base_fee, 200 * GWEI)

    def mine_any_version(self):
        if versions := [each for each in self.scene.signed if each.transaction.nonce == len(self.scene.mined)]:
            self.scene.include(self.random.choice(versions))

    def undo_block(self):
        """Undo blocks that all callers have seen. Mostly the first signed version is mined instead."""
        scene = self.scene
        if len(scene.mined) > scene.final:
            for invoice in self.invoices[: len(scene.mined)]:
                self.follow(invoice)
            del scene.mined[self.random.randrange(scene.final, len(scene.mined)) :]
            if self.chance(0.7):
                scene.include(next(each for each in scene.signed if each.transaction.nonce == len(scene.mined)))

    def finalize(self):
        self.scene.final = len(self.scene.mined)

    def check(self):
        """No invoice has two nonces with which it could still be paid, and none that was given up has one."""
        scene = self.scene
        possible = [each.transaction for each in scene.signed if each.transaction.nonce >= scene.final]
        possible += [each.transaction for each in scene.mined if each.hash not in scene.out_of_gas]
        for invoice in self.invoices:
            assert len({each.nonce for each in possible if each.value == invoice.value}) <= 1 - invoice.is_given_up

    def come_to_rest(self):
        """End the faults. Callers go on following their advice, and speed up what is shown as stuck."""
        for _ in range(40):
            self.scene.finalize()
            self.scene.work()
            Payment.objects.update(began_at=F("began_at") - STUCK_AFTER, used_at=F("used_at") - STUCK_AFTER)
            is_quiet = not self.listed(*UNMINED_STATES)
            for stuck in self.listed("stuck"):
                self.order("speed-up", stuck["payment_id"])
            for invoice in self.invoices if is_quiet else ():
                self.follow(invoice)
            is_final = not self.scene.pool and self.scene.final == len(self.scene.mined)
            if is_quiet and is_final and all(each.hash or each.is_given_up for each in self.invoices):
                return
        pytest.fail(f"the account stays blocked: {self.listed(*UNMINED_STATES)}")


@pytest.mark.parametrize("seed", [pytest.param(x, marks=() if x < IN_CI else pytest.mark.long) for x in range(60)])
def test_each_invoice_is_paid_once_or_known_as_unpaid(scene, seed, monkeypatch):
    history = History(scene, seed, monkeypatch)
    for step in ["pay", "give_up", "wait", *history.random.choices([*WEIGHTS], [*WEIGHTS.values()], k=STEPS)]:
        print(step, len(scene.mined), scene.final, sorted(scene.pool))
        getattr(history, step)()
        history.check()
    history.come_to_rest()
    succeeded = [each for each in scene.mined if each.hash not in scene.out_of_gas]
    paid = sorted((each.transaction.value, each.hash) for each in succeeded if each.transaction.value)
    told = [
        (invoice.value, scene.shown(invoice.hash)["mined_hash"] if invoice.nonce_to_check is None else invoice.hash)
        for invoice in history.invoices
        if not invoice.is_given_up
    ]
    assert paid == told
    scene.mines = True
    assert scene.pay() == scene.mined[-1].hash
