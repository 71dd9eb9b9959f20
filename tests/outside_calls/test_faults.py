"""Each call ends rightly, whichever outside call fails."""

import time

import pytest

from keys.sessions.relays import relay
from relay.client import RelayRefused
from relay.settings import UNJOINED_LIFE
from tests.life import RELAY
from tests.outside_calls.calls import Payment
from tests.outside_calls.faults import one_of_each_step

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("heartbeats")]
SAMPLES = {"signature": 40, "ecdsa_signature": 10, "signature_in_room": 10, "payment": 15, "refresh": 3, "move": 1}
SAMPLES |= {"signature_with_two_relays": 30, "cancelled_signature": 30, "approved_batch": 30}


@pytest.mark.long
@pytest.mark.parametrize("name", SAMPLES)
def test_call_ends_rightly_after_sampled_faults(try_faults, name):
    try_faults(name, lambda faults: one_of_each_step(faults)[: SAMPLES[name]])


@pytest.mark.long
@pytest.mark.parametrize("name", ["signature", "ecdsa_signature", "signature_in_room", "payment"])
def test_call_ends_rightly_after_each_fault(try_faults, name):
    try_faults(name, list)


def test_payment_without_a_key_that_no_worker_takes_gives_its_nonce_back(installed, monkeypatch):
    world, users = installed
    with world.running(Payment.names):
        payment = Payment(world, users, "ecdsa")
        with monkeypatch.context() as patch:
            patch.setattr("keys.sessions.signature_queue.push", lambda session_id: None)
            assert payment.request_without_key()["error"]["data"]["err_type"] == "not_ready"
        assert payment.a.values("SELECT nonce FROM wallets_payment") == [None]
        assert payment.request_without_key()["result"] == world.node.chain.mined[0].hash


def test_nothing_at_the_relay_expires_by_the_real_clock(installed):
    # A run on a busy machine would lose its letterboxes after ten minutes.
    world, _ = installed
    with world.running("ab"):
        time.sleep(1)
        command = world.vertices["a"].command
        lives = {key: command("TTL", key) for key in command("KEYS", "relay:*")}
    assert any(b":letterbox:" in key for key in lives)
    assert [key for key, seconds in lives.items() if 0 <= seconds < 86_400] == []


def test_room_expires_by_the_simulated_clock(installed):
    # With the real clock at the relay, a run's steps would depend on the machine's load.
    world, _ = installed
    with world.running(""):
        room = relay(RELAY).create_room(2)
        for seconds, expected in (UNJOINED_LIFE - 5, "not_joined"), (10, "room_not_found"):
            time.sleep(seconds)
            with pytest.raises(RelayRefused) as caught:
                relay(RELAY).parties(room, party="ab" * 32)
            assert caught.value.err_type == expected
