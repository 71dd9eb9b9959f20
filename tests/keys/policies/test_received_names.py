"""Tests of the names that a joining vertex gives to the rules of the old quorum."""

from uuid import UUID

import pytest

from keys.models import Policy
from keys.policies.received_rules import policy_with_rules

ID = UUID(int=7)
ABOUT = {"plan": "Treasury from a (d9532e6e5d07.1)", "move in a room": f"move {ID} 2", "one share": str(ID)}


def received_name(name, about):
    rules = [{"name": name, "kind": "message_prefix", "parameters": {"prefixes": ["00"]}}]
    policy = policy_with_rules(
        Policy(name=about), about=about, held=[], received=[{"rules": rules}], made={}, actor="admin"
    )
    return policy.rules.get().name


@pytest.mark.django_db
@pytest.mark.parametrize("about", ABOUT.values(), ids=ABOUT)
@pytest.mark.parametrize("name", ["limit", "tier 2: 10 ETH (daily)", "account 123456789012 2: limit"])
def test_rule_that_is_passed_on_again_names_only_its_last_move(name, about):
    last = "Treasury from d (4e7451af27d3.1)"
    assert received_name(received_name(name, about), last) == f"{last} 0: {name}"
