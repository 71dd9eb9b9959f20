"""Each call ends rightly, whichever outside call fails.

VERTEX_FAULT_SEED chooses the samples. VERTEX_FAULT runs all faults whose names contain its text, with their logs.
"""

import logging
import os
import random

import pytest

from tests.outside_calls.calls import Move, Payment, Refresh, Signature, SignatureInRoom
from tests.outside_calls.seams import FAILS, LOST, Fault

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("heartbeats")]
SEED, NAMED = os.environ.get("VERTEX_FAULT_SEED", "1"), os.environ.get("VERTEX_FAULT", "")
CALLS = {
    "signature": (Signature, "ed25519"),
    "ecdsa_signature": (Signature, "ecdsa"),
    "signature_in_room": (SignatureInRoom, "ecdsa"),
    "payment": (Payment, "ecdsa"),
    "refresh": (Refresh, "ed25519"),
    "move": (Move, "ed25519"),
}
SAMPLES = {"signature": 40, "ecdsa_signature": 10, "signature_in_room": 10, "payment": 15, "refresh": 3, "move": 1}


def run(installed, name, fault=None):
    """Make a call and check its end. Return the outside calls."""
    (world, users), (kind, scheme) = installed, CALLS[name]
    with world.running(kind.names, fault):
        return kind(world, users, scheme).run()


def faults_of(installed, name):
    run(installed, name)  # fills the processes' caches, which save outside calls
    return [Fault(call, kind) for call in run(installed, name) for kind in (FAILS, LOST)]


def one_of_each_step(faults):
    """Return one fault for all that differ only in vertex and occurrence, or in whether a mere query was executed."""
    steps = {}
    for fault in random.Random(SEED).sample(faults, len(faults)):
        only_reads = fault.call.text.startswith("SQL SELECT") and "COMMIT" not in fault.call.text
        steps.setdefault((fault.call.function, fault.call.text, only_reads or fault.kind), fault)
    return list(steps.values())


@pytest.fixture
def try_faults(installed, record_property):
    """A function that makes a call once for each fault that `choose` returns, and fails with all wrong ends."""

    def try_each(name, choose):
        logging.disable(logging.NOTSET if NAMED else logging.CRITICAL)
        faults, wrong = faults_of(installed, name), []
        chosen = [fault for fault in faults if NAMED in str(fault)] if NAMED else choose(faults)
        for fault in chosen:
            try:
                run(installed, name, fault)
            except AssertionError as error:
                wrong.append(f"{str(fault)[:200]}\n    {error}")
        seed = f" (seed {SEED})" if len(chosen) < len(faults) else ""
        record_property("faults", f"{name}: {len(chosen)} of {len(faults)} faults{seed}, {len(wrong)} ended wrongly")
        if wrong:
            pytest.fail("\n".join(wrong), pytrace=False)

    return try_each


@pytest.mark.parametrize("name", SAMPLES)
def test_call_ends_rightly_after_sampled_faults(try_faults, name):
    try_faults(name, lambda faults: one_of_each_step(faults)[: SAMPLES[name]])


@pytest.mark.long
@pytest.mark.parametrize("name", ["signature", "ecdsa_signature", "signature_in_room", "payment"])
def test_call_ends_rightly_after_each_fault(try_faults, name):
    try_faults(name, list)


@pytest.mark.long
@pytest.mark.timeout(3 * 3600)
@pytest.mark.parametrize("name", ["refresh", "move"])
def test_reshare_ends_rightly_after_a_fault_in_each_step(try_faults, name):
    """All faults would take ten hours, because each vertex repeats most steps many times."""
    try_faults(name, one_of_each_step)


def test_payment_that_no_worker_takes_gives_its_nonce_back(installed, monkeypatch):
    world, users = installed
    with world.running(Payment.names):
        payment = Payment(world, users, "ecdsa")
        with monkeypatch.context() as patch:
            patch.setattr("keys.sessions.signature_queue.push", lambda session_id: None)
            assert payment.request("invoice")["error"]["data"]["err_type"] == "not_ready"
        assert payment.a.values("SELECT nonce FROM wallets_payment") == [None]
        assert payment.request("invoice")["result"] == world.node.chain.mined[0].hash
