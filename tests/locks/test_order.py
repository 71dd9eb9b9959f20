"""Tests that the check of locks finds the orders that have deadlocked with a signature."""

import pytest
from django.db import transaction

from audit import services as audit
from keys.policies.changes import lock_key, lock_policy
from keys.signing.queries import lock_share
from peers.as_callers import lock_named
from tests.keys.policies.called import policy_for
from tests.peers.waiting import new_key

CASES = {
    "share peer policy event": [],
    "policy peer": ["peers_peer is locked after keys_policy"],
    "peer share": ["keys_keyshare is locked after peers_peer"],
    "event policy": ["keys_policy is locked after event_log"],
    "share policy share": [],
    "share policy another_share": ["keys_keyshare is locked after keys_policy"],
}


@pytest.mark.parametrize("order", CASES)
def test_lock_that_comes_too_late_is_reported(alice, lock_faults, order):
    key, other, policy = new_key(alice.user), new_key(alice.user), policy_for("b")
    locks = {
        "share": lambda: lock_key(key.id),
        "another_share": lambda: lock_share(other.id),
        "peer": lambda: lock_named(["b"]),
        "policy": lambda: lock_policy(policy.id),
        "event": lambda: audit.record(action="key.renamed", actor="system", subject="", data={}),
    }
    with transaction.atomic():
        for name in order.split():
            locks[name]()
    assert [line.partition(":")[0] for line in lock_faults] == CASES[order]
