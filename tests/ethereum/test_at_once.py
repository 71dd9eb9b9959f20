"""Test of the nonces of concurrent payments."""

from tests.ethereum.accounts import ether
from tests.ethereum.at_once import PAYMENTS, VALUES, pay_at_once
from tests.ethereum.chain import ETHER, Chain
from tests.ethereum.conftest import NewAccount


def test_concurrent_payments_get_nonces_in_a_row_even_if_some_are_equal(new_account: NewAccount, chain: Chain) -> None:
    account = new_account(assets=[ether(max_per_day=50 * ETHER)])
    paid = pay_at_once(account, chain)
    assert (len(set(paid.nonces)), chain.balance(paid.recipient)) == (PAYMENTS, sum(VALUES)), set(paid.errors)
    # On an overloaded machine a payment can fail after it has got a nonce. Only then may the vertex fill a gap.
    gaps = set(range(max(paid.nonces))) - set(paid.nonces)
    assert len(gaps) <= sum("no quorum has signed" in error for error in paid.errors), set(paid.errors)
