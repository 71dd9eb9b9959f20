"""Tests that the daily totals on a reshare's page are what the holders could really pay."""

import random
import re
from collections import Counter
from decimal import Decimal

import msgspec
import pytest

from console.toolkit.wording.day_totals import RuledKey, totals_of_move
from keys.policies.builtin import KINDS
from tests.console.at_a import decision_page, operator
from tests.console.pages import in_sight
from tests.keys.policed import policy_of, rule
from tests.peers.plans.scene import scene

__all__ = ["operator", "scene"]
ETHER, CHAINS = 10**18, (1, 10, 8453)


def transfers(limits, name="daily", of="key"):
    assets = [{"chain": chain, "max_fee": "1", "max_per_day": str(most * ETHER)} for chain, most in limits.items()]
    return {"name": name, "kind": "transfers", "parameters": {"assets": assets, "daily_limit_of": of}}


def ethereum(most, chains, name="daily"):
    return {
        "name": name,
        "kind": "ethereum",
        "parameters": {"chain_ids": chains, "max_value_per_day": str(most * ETHER)},
    }


def payable(rule_of_each_key, holders, threshold):
    """Pay one ETH at a time through the holders with the most left, until the rules' own counters are used up."""
    used, paid = Counter(), 0
    for key, given in enumerate(rule_of_each_key):
        kind = KINDS[given["kind"]]
        for limit in kind.limits(kind.validated(given["parameters"]), f"{key:066x}"):
            counters = [(holder, given["name"], limit.shared or limit.subject) for holder in range(holders)]
            while used[(signers := sorted(counters, key=used.__getitem__)[:threshold])[-1]] < limit.most:
                used.update(dict.fromkeys(signers, ETHER))
                paid += 1
    return paid


def random_rule(draw, name):
    chains = draw.sample(CHAINS, draw.randint(1, 3))
    limits = {chain: draw.choice([6, 12]) for chain in chains}
    return draw.choice([ethereum(6, chains, name), transfers(limits, name), transfers(limits, name, "policy")])


def test_totals_are_what_the_holders_can_pay():
    for seed in range(40):
        draw = random.Random(seed)
        rules = [random_rule(draw, f"rule {number}") for number in range(draw.randint(1, 3))]
        of_keys = rules + draw.choices(rules, k=draw.randint(0, 3))
        quorums = {when: (draw.randint(3, 5), draw.randint(2, 3)) for when in ("before", "afterwards", "that_day")}
        shown, keys = Counter(), [RuledKey("ecdsa", [{"rules": [given]}]) for given in of_keys]
        for row in totals_of_move([{"rules": [given]} for given in rules], keys=keys, **quorums):
            figures = [Decimal(found) for found in re.findall(r"([\d.]+) ETH", f"{row.before} {row.after}")]
            shown.update(before=figures[0], afterwards=figures[1], that_day=figures[-1])
        for when, quorum in quorums.items():
            paid = payable(of_keys, *quorum)
            assert shown[when] == paid, (seed, when)


SIX = {1: 1, 10: 2, 56: 3, 100: 4, 137: 5, 8453: 900_000}
PAGES = {
    "four keys": (4, [transfers({1: 10})], "on Ethereum (chain 1) for each of 4 keys 60 ETH 60 ETH, but 80 ETH"),
    "three chains": (1, [transfers(dict.fromkeys(CHAINS, 10))], "and Base (chain 8453) 45 ETH 45 ETH, but 60 ETH"),
    "a large sixth limit": (1, [transfers(SIX)], "on Base (chain 8453) 1,350,000 ETH"),
    "a shared limit": (4, [transfers({1: 10}, of="policy")], "share this limit 15 ETH"),
    "two shared limits": (4, [transfers({1: 10}, name, "policy") for name in "xy"], "each of 2 shared limits 30 ETH"),
}


@pytest.mark.long
@pytest.mark.parametrize(("keys", "rules", "words"), PAGES.values(), ids=PAGES)
def test_joiner_sees_the_total_of_all_keys_and_chains(scene, operator, keys, rules, words):
    plan = scene.waiting("move", "joining", keys=keys, passed_on=[{"name": "p", "rules": rules}])
    assert words in in_sight(operator.get(decision_page(plan)))


@pytest.mark.long
@pytest.mark.parametrize("role", ["joining", "staying"])
@pytest.mark.parametrize(("limits", "is_cut"), [(10, False), (11, True)])
def test_rules_are_folded_only_if_every_limit_has_a_row(scene, operator, role, limits, is_cut):
    given = transfers({chain: chain for chain in range(1, limits + 1)})
    policy = policy_of(rule("transfers", "daily", **given["parameters"]))
    plan = scene.waiting("move", role, policy=policy, passed_on=[{"name": "p", "rules": [given]}])
    text = in_sight(operator.get(decision_page(plan)))
    assert ("Rule daily" in text, "1 more daily limit" in text) == (is_cut, is_cut)


@pytest.mark.long
def test_each_key_adds_only_its_own_limit_and_only_if_it_can_pay(scene, operator):
    limited = policy_of(rule("transfers", "daily", **transfers({1: 10})["parameters"]))
    keys = [scene.key(policy=limited), scene.key(), scene.key(policy=limited, scheme="ed25519", public_key=bytes(32))]
    content = scene.content("move", "abc", "abd", keys)
    content.keys[2] = msgspec.structs.replace(content.keys[2], scheme="ed25519")
    text = in_sight(operator.get(decision_page(scene.asked(content))))
    assert "the quorum of 3 keys" in text
    assert "on Ethereum (chain 1), not counting 1 key without this limit 15 ETH 15 ETH, but 20 ETH" in text
