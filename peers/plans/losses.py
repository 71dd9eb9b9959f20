"""The facts about the safeguards that a move's keys lose with their leaving holders, and about the rules passed on.

Every old holder states its schedule and the ids of its rules (`Grant`). If a vertex joins, the new quorum also gets the
rules themselves. All of this is each holder's own word, and only informs operators.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec
from vertex_input.characters import is_printable
from vertex_input.repeated_rules import RepeatedRules

from keys.policies.received_rules import merged_conflict
from peers.plans import accounts
from peers.plans.access import Grant
from peers.plans.grants import access_of
from peers.plans.members import STRANGER
from peers.plans.state import KeyState, PlanState
from reshare.quorum_risks import Loss, LossKind, Safeguards, StatedRule, assess_losses

Rule = Mapping[str, Any]  # `id`, `name`, `kind` and `parameters`


class PassedRules:
    """The rules that a plan's vertices pass on, each with its id and the names of the vertices that have it."""

    def __init__(self, state: PlanState) -> None:
        ids = RepeatedRules([])
        self._state, self._conflicts = state, dict[tuple[object, ...], str | None]()
        self._policies = {
            vertex: [
                [rule | {"id": ids.id_of(rule)} for rule in policy["rules"]]
                for policy in msgspec.to_builtins(passed.policies)
            ]
            for vertex, passed in state.rules.items()
        }

    def of(self, vertex: str, key: KeyState) -> list[Rule] | None:
        """Return a vertex's rules for a key, or None if this vertex hasn't got them."""
        if vertex not in self._policies:
            return None
        positions = self._state.rules[vertex].by_key[key.index]
        return [rule for position in positions for rule in self._policies[vertex][position]]

    def merged(self, key: KeyState) -> list[Rule]:
        """Return the different rules that a joining vertex gets for a key, each with its `holders`."""
        state = self._state
        senders = (vertex for vertex in state.rules if not (state.joins and vertex == state.own))
        by_name = sorted((state.members.name(vertex), vertex) for vertex in senders)
        return _distinct({**rule, "holders": [name]} for name, vertex in by_name for rule in self.of(vertex, key) or ())

    def of_all_keys(self) -> list[Rule]:
        """Return the different rules of `merged` for all keys."""
        return _distinct(rule for key in self._state.keys for rule in self.merged(key))

    def conflict(self, key: KeyState, declined: Sequence[str] = (), own: Sequence[Rule] = ()) -> str | None:
        """Return why a joining vertex could never sign under a key's merged rules and its `own`, or None."""
        taken = [rule for rule in self.merged(key) if rule["id"] not in declined]
        named = [{**rule, "name": f"{rule['name']} (from {', '.join(rule['holders'])})"} for rule in taken]
        scheme = self._state.content.keys[key.index].scheme
        case = (scheme, *(rule["name"] for rule in own), *((rule["id"], rule["name"]) for rule in named))
        if case not in self._conflicts:
            self._conflicts[case] = merged_conflict([*own, *named], scheme) if taken else None
        return self._conflicts[case]


def _distinct(rules: Iterable[Rule]) -> list[Rule]:
    """Return the first rule with each id, with the `holders` of all that have that id."""
    found: dict[str, Rule] = {}
    for rule in rules:
        first = found.get(rule["id"], rule)
        found[rule["id"]] = {**first, "holders": sorted({*first["holders"], *rule["holders"]})}
    return list(found.values())


def facts_of(state: PlanState, key: KeyState, passed: PassedRules) -> dict[str, Any]:
    """Return a key's `losses`, and for a joining vertex its `passed_rules` and `accounts`. Omit empty entries."""
    facts: dict[str, Any] = {"losses": msgspec.to_builtins(_losses(state, key, passed))}
    if state.joins:
        shown = ("id", "name", "kind", "holders")
        facts["passed_rules"] = [{field: rule[field] for field in shown} for rule in passed.merged(key)]
        paths, has_more = accounts.passed_paths(access_of(state, key))
        facts |= {"accounts": len(paths), "more_accounts": has_more}
    return {name: value for name, value in facts.items() if value}


def _losses(state: PlanState, key: KeyState, passed: PassedRules) -> list[Loss]:
    plan, stated = state.content, access_of(state, key).stated
    held = {
        vertex: _safeguards(state.members.name(vertex), stated.get(vertex), passed.of(vertex, key))
        for vertex in plan.old
    }
    leaving = [held[vertex] for vertex in plan.leaving] + [Safeguards(STRANGER)] * plan.unnamed
    losses = assess_losses(leaving, [held[vertex] for vertex in plan.old if vertex in plan.new])
    # A joining vertex checks the rules of its terms instead (`Offer`).
    if plan.joining and not state.joins and (reason := passed.conflict(key)):
        losses.append(Loss(LossKind.RULES_CONFLICT, tuple(state.members.names(plan.joining)), reason=reason))
    return losses


def _safeguards(name: str, grant: Grant | None, passed: Sequence[Rule] | None) -> Safeguards:
    grant = grant or Grant()
    if passed is not None:
        rules: list[StatedRule] | None = [StatedRule(rule["id"], rule["name"], rule["kind"]) for rule in passed]
    elif grant.rules is not None:
        rules = [rule if is_printable(rule.name + rule.kind) else StatedRule(rule.id) for rule in grant.rules]
    else:
        rules = None
    return Safeguards(name, grant.refresh_days, rules)


def summed_up(facts: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return a statement's entries for the results of `facts_of`. Each loss has its number of `keys`."""
    losses = Counter(msgspec.convert(loss, Loss) for key in facts for loss in key.get("losses", ()))
    entries = {
        "losses": [msgspec.json.decode(msgspec.json.encode(loss)) | {"keys": keys} for loss, keys in losses.items()],
        "passed_rules": _distinct(rule for key in facts for rule in key.get("passed_rules", ())),
        "accounts": sum(key.get("accounts", 0) for key in facts),
        "more_accounts": any(key.get("more_accounts") for key in facts),
    }
    return {name: value for name, value in entries.items() if value}
