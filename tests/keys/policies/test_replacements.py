"""Tests that Bitcoin transactions count once if all of them spend one coin, and only then."""

import random
from collections.abc import Callable
from itertools import combinations

import pytest
from django.db import transaction
from django.db.models import F

from keys.models import CountedRequest, KeyShare, Rule, RuleCount
from keys.policies.claims import DAY, asset_subject
from mpc.hashing import TH
from tests.api import Api
from tests.keys.policed import Fields, bind, policy_of, rule
from tests.keys.policies.called import attach
from tests.keys.policies.chains import BTC, stored_key
from tests.keys.policies.daily_limits import in_one_batch, one_by_one, only_at_the_release, totals, use
from tests.keys.policies.test_repetitions import sibling
from tests.life import start_blocked
from tests.transactions.bitcoin import samples as s

WALLET, VALUE, ASSETS = s.wallet(), 2_000_000, [BTC | {"max_per_day": "1000000"}]
SORTED = sorted((s.coin(WALLET, (0, 0), VALUE, seed) for seed in range(4)), key=lambda coin: coin.txid[::-1])
COINS = dict(zip("abcd", SORTED, strict=True))


def pay(coins: str, amount: int = 600_000, fee: int = 0) -> Fields:
    outputs = [s.Output(amount, s.BOB_SCRIPT), s.change_output(WALLET, (1, 0), len(coins) * VALUE - amount - fee)]
    return {"psbt": s.text(s.Draft([COINS[each] for each in coins], outputs).encode())}


@pytest.fixture
def key(alice: Api) -> KeyShare:
    made = stored_key(alice, "ecdsa")
    bind(made, rule("transfers", assets=ASSETS))
    return made


def forget() -> None:
    RuleCount.objects.all().delete()
    CountedRequest.objects.all().delete()


# The requests, the positions of those that are refused, and the count at the end.
CASES: dict[str, tuple[list[Fields], list[int], int]] = {
    "a bump adds a lower coin": ([pay("b", fee=200), pay("ba", fee=900)], [], 600_900),
    "a bump drops the lowest coin": ([pay("ab"), pay("bc", fee=5), pay("b", fee=9), pay("ab")], [], 600_009),
    "two halves can both be mined": ([pay("ab"), pay("a"), pay("b")], [2], 600_000),
    "the ends of a chain can both be mined": ([pay("ab"), pay("bc"), pay("cd")], [2], 600_000),
    "a repetition brings no coin back": ([pay("ab"), pay("b"), pay("ab"), pay("a")], [3], 600_000),
    "a refused version takes no coin away": ([pay("ab"), pay("a", 1_000_001), pay("b")], [1], 600_000),
    "a merger replaces the larger payment": ([pay("ab", 300_000), pay("cd"), pay("bc", 700_000)], [], 1_000_000),
}


@pytest.mark.parametrize("way", [one_by_one, only_at_the_release, in_one_batch])
def test_versions_with_a_common_coin_count_once(key: KeyShare, way: Callable[..., list[bool]]) -> None:
    for name, (requests, refused, count) in CASES.items():
        passed = way(key, requests)
        assert ([index for index, each in enumerate(passed) if not each], totals()) == (refused, [count]), name
        forget()


def test_count_covers_all_that_can_be_mined_together_and_no_repetition(key: KeyShare) -> None:
    rng = random.Random(1)
    for _ in range(20):
        signed = [("".join(rng.sample("abcd", rng.randint(1, 3))), rng.randint(1, 9)) for _ in range(6)]
        assert all(only_at_the_release(key, [pay(*each) for each in signed]))
        [count] = totals()
        for mined in (each for size in range(1, 5) for each in combinations(signed, size)):
            spent = "".join(coins for coins, _ in mined)
            assert len(set(spent)) < len(spent) or sum(amount for _, amount in mined) <= count, signed
        use(key, *(pay(*each) for each in signed))
        assert totals() == [count], signed
        forget()


def test_mark_of_release_0_2_1_covers_only_versions_with_its_coin(key: KeyShare) -> None:
    subject, slot = asset_subject(key.public_key.hex(), "bitcoin", ""), f"bitcoin {COINS['b'].txid[::-1].hex()}:1"
    mark = TH("counted part", Rule.objects.get().id.bytes, subject.encode(), slot.encode())
    CountedRequest.objects.create(mark=mark, ends=2**40, amount=600_000)
    assert (one_by_one(key, [pay("bc"), pay("abc", fee=7)]), totals()) == ([True, True], [7])
    assert (one_by_one(key, [pay("ac")]), totals()) == ([True], [600_007])


def test_bump_counts_once_under_a_rule_that_has_taken_over(key: KeyShare) -> None:
    use(key, pay("bc"))
    attach(key, policy_of(rule("transfers", "new", assets=ASSETS), name="new"))
    key.refresh_from_db()
    assert one_by_one(key, [pay("ac", fee=7), pay("b")]) == [True, False]


def test_version_counts_whole_again_after_seven_days(key: KeyShare) -> None:
    for total in (10, 10, 20):
        use(key, pay("ab", 10))
        assert totals() == [total]
        CountedRequest.objects.update(ends=F("ends") - 4 * DAY)


@pytest.mark.django_db(transaction=True)
def test_simultaneous_versions_count_as_if_in_turn(key: KeyShare) -> None:
    other = sibling(key, policy=policy_of(Rule.objects.get(), name="q"))  # so that no policy's lock orders the calls
    for before, first, second, count in (("d", "bc", "ac", 20), ("ab", "a", "b", 20)):
        use(key, pay(before, 10))
        with transaction.atomic():
            use(key, pay(first, 10))
            waiting = start_blocked(lambda coins=second: use(other, pay(coins, 10)))
        waiting.result()
        assert totals() == [count]
        forget()
