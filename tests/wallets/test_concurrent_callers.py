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
from random import Random

import pytest

from tests.keys.policed import bind, rule
from tests.wallets import concurrent, restores
from tests.wallets.cases import peer_limits
from tests.wallets.invoices.callers import RECIPIENTS, STEPS
from tests.wallets.invoices.history import History
from tests.wallets.pool import ETHER
from tests.wallets.scene import OTHER, scene

__all__ = ["scene"]
SEEDS, IN_CI = range(*map(int, os.environ.get("PAYMENT_SEEDS", "42").split(":"))), 3
MINUTES = float(os.environ.get("PAYMENT_MINUTES", "0"))
if MINUTES:
    SEEDS = range(first := IN_CI + secrets.randbelow(10**9), first + int(120 * MINUTES))  # more than there is time for
WEIGHTS = {"pay": 4, "follow_advice": 9, "resend": 4, "advance": 6, "disturb": 5, "heal": 2, "end_signing": 3}
WEIGHTS |= {"work": 3, "kill": 1, "kill_worker": 1, "mine": 1, "finalize": 1, "reorganize": 1, "pass_time": 2}
WEIGHTS |= {"resend_with_version": 3, "overpay": 1, "overbid": 2, "pass_weeks": 1, "remove_node": 1}
WEIGHTS |= {"pay_bare": 3, "retry_bare": 4, "back_up": 1, "restore": 1, "fail_over": 2}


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
