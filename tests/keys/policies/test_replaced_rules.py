"""Tests that a key's new rule takes over the counts of the day."""

import pytest

from keys.policies import attaching, editing
from keys.policies.spent import used_limits
from tests.keys.policed import bind, passes, policy_of, rule
from tests.keys.policies.called import attach
from tests.keys.policies.daily_limits import OTHER_KEY, coins
from tests.keys.policies.messages import COIN
from tests.keys.policies.test_repetitions import sibling


def limit(kind, most, chain=1):
    name = f"{kind} {most} {chain}"
    if kind == "ethereum":
        return rule("ethereum", name, chain_ids=[chain], max_value_per_day=str(most))
    return rule("transfers", name, assets=[COIN | {"chain": chain, "max_per_day": str(most)}], daily_limit_of=kind)


def new_policy(key, old, new):
    attach(key, policy_of(new, name="new"))


def default_policy(key, old, new):
    attaching.key_policy_set(key_id=key.id, policy_id=None, actor="admin")
    attach(key, policy_of(new, name="new"), default=True)


def deleted_first(key, old, new):
    editing.policy_rule_remove(policy_id=key.policy_id, rule_id=old.id, actor="admin")
    editing.rule_delete(rule_id=old.id, actor="admin")
    editing.policy_rule_add(policy_id=key.policy_id, rule_id=new.id, actor="admin")


@pytest.mark.parametrize(
    ("before", "afterwards", "way"),
    [
        ("key", "key", new_policy),
        ("key", "policy", default_policy),
        ("policy", "key", deleted_first),
        ("ethereum", "ethereum", deleted_first),
        ("ethereum", "key", new_policy),
        ("policy", "ethereum", default_policy),
    ],
)
def test_lower_limit_does_not_begin_the_day_again(wallet, before, afterwards, way):
    old, new = limit(before, 100), limit(afterwards, 70)
    bind(wallet, old)
    assert passes(wallet, **coins(60))
    way(wallet, old, new)
    assert [used for _, used in used_limits(wallet, [new])] == [60]
    assert [passes(wallet, **coins(wei, 1)) for wei in (11, 10)] == [False, True]


def test_common_limit_takes_over_the_sum_of_its_keys(wallet):
    bind(wallet, old := limit("policy", 100))
    assert passes(wallet, **coins(30))
    assert passes(sibling(wallet, public_key=OTHER_KEY), **coins(30))
    deleted_first(wallet, old, limit("policy", 70))
    assert [passes(wallet, **coins(wei, 1)) for wei in (11, 10)] == [False, True]


def test_rule_that_comes_back_counts_each_payment_once(wallet):
    policies = [policy_of(limit("policy", most), name=str(most)) for most in (100, 101)]
    for nonce in range(3):
        attach(wallet, policies[nonce % 2])
        assert passes(wallet, **coins(30, nonce))
    assert [passes(wallet, **coins(wei, 3)) for wei in (11, 10)] == [False, True]


def test_only_counts_of_the_same_thing_are_taken_over(wallet):
    bind(wallet, limit("ethereum", 100), rule("rate", calls=5, seconds=86_400))
    assert passes(wallet, **coins(60))
    rates = [rule("rate", each, calls=5, seconds=86_400, actions=[each]) for each in ("sign", "export")]
    attach(wallet, policy_of(*(new := [limit("ethereum", 100, chain=10), *rates]), name="new"))
    assert [used for _, used in used_limits(wallet, new)] == [0, 1, 0]


@pytest.mark.parametrize("kind", ["ethereum", "key", "policy"])
def test_repetition_is_not_counted_again_by_the_new_rule(wallet, kind):
    bind(wallet, old := limit(kind, 100))
    assert passes(wallet, **coins(60))
    deleted_first(wallet, old, new := limit(kind, 70))
    assert passes(wallet, **coins(60))
    assert [used for _, used in used_limits(wallet, [new])] == [60]
