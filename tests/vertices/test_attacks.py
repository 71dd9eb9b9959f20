"""Test that a user signs while a vertex and its relay are attacked."""

from contextlib import ExitStack

import pytest

from cluster.embedded import EmbeddedServers
from tests.vertices.attackers import attackable, attacks, new_parties, repeated
from tests.vertices.outside import sign

pytestmark = pytest.mark.long


def test_attacks_fail_no_signature_of_others(tmp_path):
    with (
        EmbeddedServers(tmpfs=True) as servers,
        attackable(tmp_path, servers) as (cluster, silent),
        ExitStack() as stack,
    ):
        alice, attackers = new_parties(cluster), attacks(cluster, silent, stack)
        with repeated(attackers) as begun:
            while set(begun.copy()) != set(attackers) or len(begun) < len(attackers):
                sign(alice)
            for _ in range(20):
                sign(alice)
            assert alice[0].admin.call("GET /admin/policies/list-all-rules").status == 200
        assert cluster.dead == []
