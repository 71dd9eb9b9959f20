"""Test of the nonces of concurrent payments."""

from tests.ethereum.accounts import ether
from tests.ethereum.at_once import pay_at_once
from tests.ethereum.chain import ETHER, Chain
from tests.ethereum.conftest import NewAccount

PAYMENTS = 12  # enough to compete for nonces, without an overload


def test_concurrent_payments_get_nonces_in_a_row_even_if_some_are_equal(new_account: NewAccount, chain: Chain) -> None:
    account = new_account(assets=[ether(max_per_day=50 * ETHER)])
    paid = pay_at_once(account, chain, PAYMENTS)
    assert (len(set(paid.nonces)), chain.balance(paid.recipient)) == (PAYMENTS, sum(paid.values)), set(paid.errors)
    # A payment can fail after it has got a nonce, and after its caller was told to repeat. Only that leaves a gap.
    gaps = set(range(max(paid.nonces))) - set(paid.nonces)
    assert len(gaps) <= len(paid.errors), set(paid.errors)
