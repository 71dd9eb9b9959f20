"""Tests of the daily limits of the rule `transfers`: for single calls, in batches, and in simultaneous transactions."""

from collections.abc import Callable

import pytest
from django.db import transaction
from django.db.models import F

from keys.models import CountedRequest, KeyShare, RuleCount
from keys.policies.check import Denied
from keys.policies.counts import ONCE_WITHIN
from keys.policies.dry_runs import explain
from tests.keys.policed import Fields, bind, passes, policy_of, rule
from tests.keys.policies.daily_limits import (
    LIMITED,
    OTHER_KEY,
    _passes,
    coins,
    in_one_batch,
    one_by_one,
    only_at_the_release,
    totals,
    use,
)
from tests.keys.policies.messages import DAI, THIEF, USDC, account, permit, permit2, sent, tokens
from tests.keys.policies.test_repetitions import sibling
from tests.life import start_blocked

# The requests, the positions of those that are refused, and the counts at the end.
CASES: dict[str, tuple[list[Fields], list[int], list[int]]] = {
    "nonces add up": ([coins(60), coins(41, 1), coins(40, 2)], [1], [100]),
    "fees count": ([coins(60, fee=30), sent(account(), nonce=1, fee=11), tokens(5, nonce=2, fee=10)], [1], [5, 100]),
    "one nonce counts by its largest amount": ([coins(60), coins(90), coins(70), coins(95), coins(6, 1)], [4], [95]),
    "a replacement's excess must fit": ([coins(50), coins(40, 1), coins(61), coins(60)], [2], [100]),
    "one nonce, another recipient": ([coins(100), sent(THIEF, 100, fee=0)], [], [100]),
    "one nonce, each asset": ([tokens(70, fee=1), coins(30), tokens(80, token=DAI, fee=2)], [], [30, 70, 80]),
    "one nonce of two senders": ([coins(60), coins(60) | {"derivation_path": [1]}], [1], [60]),
    "one nonce on two chains": ([coins(60), coins(70, chain_id=10)], [], [60, 70]),
    "the largest nonce": ([coins(60, 2**256 - 1), coins(70, 2**256 - 1)], [], [70]),
    "equal typed data": ([permit(60), permit(60)], [], [60]),
    "nonces of typed data merge nothing": ([permit(60), permit(59), tokens(41, fee=0)], [1, 2], [60]),
    "one asset of two exceeds": (
        [permit(60), permit2((DAI, 5), (USDC, 41)), permit2((DAI, 7), (USDC, 40))],
        [1],
        [7, 100],
    ),
    "an amount that no column holds": ([tokens(2**256 - 1, fee=0), coins(1)], [0], [1]),
}


@pytest.mark.parametrize("way", [one_by_one, only_at_the_release, in_one_batch])
def test_messages_count_by_what_can_leave(wallet: KeyShare, way: Callable[..., list[bool]]) -> None:
    bind(wallet, rule("transfers", assets=LIMITED))
    for name, (requests, refused, counts) in CASES.items():
        passed = way(wallet, requests)
        assert ([index for index, each in enumerate(passed) if not each], totals()) == (refused, counts), name
        RuleCount.objects.all().delete()
        CountedRequest.objects.all().delete()


def test_release_refuses_a_batch_whose_sum_exceeds_the_limit(wallet: KeyShare) -> None:
    bind(wallet, rule("transfers", assets=LIMITED))
    with pytest.raises(Denied, match=f"the limit of 0.0001 of the token {USDC} a day"):
        use(wallet, tokens(60, fee=1), tokens(1, fee=1), tokens(41, nonce=1, fee=1))
    assert (totals(), CountedRequest.objects.count()) == ([], 0)


def test_replacement_on_the_next_day_counts_its_excess(wallet: KeyShare) -> None:
    bind(wallet, rule("transfers", assets=LIMITED))
    use(wallet, coins(90))
    RuleCount.objects.all().delete()
    assert explain(share=wallet, action="sign", fields=coins(101))[0][2] is not None
    assert (one_by_one(wallet, [coins(101), coins(95)]), totals()) == ([False, True], [5])


@pytest.mark.parametrize("amount", [10, 50])
def test_nonce_counts_whole_again_after_seven_days(wallet: KeyShare, amount: int) -> None:
    bind(wallet, rule("transfers", assets=LIMITED))
    use(wallet, coins(30))
    CountedRequest.objects.update(ends=F("ends") - ONCE_WITHIN)
    assert (one_by_one(wallet, [coins(amount), coins(amount + 1)]), totals()) == ([True, True], [31 + amount])


@pytest.mark.parametrize(("holder", "counts"), [("key", [60, 60]), ("policy", [60, 60])])
def test_keys_share_a_count_only_if_the_limit_is_the_policys(wallet: KeyShare, holder: str, counts: list[int]) -> None:
    bind(wallet, rule("transfers", assets=LIMITED, daily_limit_of=holder))
    assert passes(wallet, **coins(60))
    assert not passes(sibling(wallet), **coins(60, 1)), "a reshare must not reset the count"
    assert (passes(sibling(wallet, public_key=OTHER_KEY), **coins(60)), totals()) == (holder == "key", counts)


# The request of an open transaction, one that waits for its locks, whether that passes, and the counts at the end.
RACES: dict[str, tuple[Fields, Fields, bool, list[int]]] = {
    "larger replacement": (coins(60), coins(90), True, [90]),
    "smaller replacement": (coins(90), coins(60), True, [90]),
    "another nonce": (coins(60), coins(41, 1), False, [60]),
    "assets in both orders": (permit2((USDC, 1), (DAI, 2)), permit2((DAI, 4), (USDC, 8)), True, [6, 9]),
}


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("name", RACES)
def test_simultaneous_transactions_count_as_if_in_turn(wallet: KeyShare, name: str) -> None:
    first, second, is_passed, counts = RACES[name]
    limits = rule("transfers", assets=LIMITED)
    bind(wallet, limits)
    other = sibling(wallet, policy=policy_of(limits, name="q"))  # so that no policy's lock puts the calls in turn
    passed: list[bool] = []
    with transaction.atomic():
        use(wallet, first)
        waiting = start_blocked(lambda: passed.append(_passes(use, other, second)))
    waiting.result()
    use(wallet, first, *[second] * is_passed)  # repetitions must find the larger amount
    assert (passed, totals()) == ([is_passed], counts)
