"""Tests that kill each process of a vertex, and all of them, at each step of a payment. The chain is the judge."""

import pytest

from cluster.vertex import PROCESSES
from tests.ethereum.conftest import chain, cluster, node, node_url, payer, payers_key, programs, token
from tests.ethereum.payer import STEPS, Payer, pay_across_a_kill

__all__ = ["chain", "cluster", "node", "node_url", "payer", "payers_key", "programs", "token"]


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("processes", [*((each,) for each in PROCESSES), tuple(PROCESSES)], ids="+".join)
def test_payment_is_made_once_across_a_kill_and_the_next_one_too(
    payer: Payer, step: str, processes: tuple[str, ...]
) -> None:
    first = pay_across_a_kill(payer, step, processes)
    assert payer.verdict() == (1, 1)
    assert payer.pay() != first
    assert payer.verdict() == (2, 2)
