"""Summaries of the decisions about policies, and about the tokens that they list."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Any
from uuid import UUID

from django.utils.html import format_html

from audit.risks import Risk, caution, danger
from console.summaries.words import key_text, policies_text
from console.toolkit.wording.labels import Change, Fact, Text, bold, counted, quoted, whole
from console.toolkit.wording.policy_change import change_warnings, move_advice, policy_changes, unchecked_warnings
from console.toolkit.wording.rules import how_often, is_ordinary
from console.toolkit.wording.summaries import Case, Summary
from keys.models import KeyShare
from transactions.amounts import smallest_units
from transactions.chains import chain_name

_FINAL = "A policy can be changed again, but signatures made under it remain valid."
_TOKEN = ("symbol", "chain", "contract", "decimals")
_RECEIVED = "policies_of_the_old_quorum"


def policy_of_key_summary(case: Case) -> Summary:
    """Return the summary of the decision to attach, replace or detach a key's policy."""
    return _change_summary(case, key_text(case), "policy")


def policy_of_user_summary(case: Case) -> Summary:
    """Return the summary of the decision to set, replace or remove an API user's default policy."""
    user, keys = bold(case.statement["user"]), counted(case.statement["keys"], "key")
    return _change_summary(case, format_html("the API user {} ({})", user, keys), "default policy")


def owner_of_key_summary(case: Case) -> Summary:
    """Return the summary of the decision to give a key to another API user."""
    statement = case.statement
    former, owner = bold(statement["owner_now"]), bold(statement["owner_then"])
    wish = format_html("give {} to the API user {} instead of {}", key_text(case), owner, former)
    final = "The owner can be changed again, but signatures it has already obtained remain valid."
    text = format_html("Whoever has an API key of {} can then sign with this key.", owner)
    if issued := statement.get("api_keys_of_owner"):
        text = format_html("{} They were given to: {}.", text, ", ".join(sorted(set(issued.values()))))
    warnings = [caution(text, "Check that user's API keys, and to whom they were shown.")]
    warnings += _waiver_warnings(statement)
    defaults = statement["default_policy_now"], statement["default_policy_then"]
    if defaults[0] != defaults[1]:
        replaced = "The new owner's default policy applies instead of the former owner's."
        warnings.append(caution(replaced, "Check below that the key loses no rule that it needs."))
    changes = chain([Change("owner", former, owner)], policy_changes(*defaults) if any(defaults) else ())
    own_policy = (("the key's own policy", policies_text([policy])) for policy in [statement["policy"]])
    replaces = ["owner_now", "owner_then", "policy", "default_policy_now", "default_policy_then", "waiver"]
    replaces.append("api_keys_of_owner")
    return Summary(wish, final, warnings, own_policy, replaces=replaces, changes=changes)


def _waiver_warnings(statement: Mapping[str, Any]) -> Iterator[Risk]:
    if "waiver" in statement:
        text = f"With the new policy, {statement['waiver'].replace('to judge', 'to check')}."
        yield danger(text, "Reject unless you trust them with all funds.")


def _change_summary(case: Case, holder: Text, noun: str) -> Summary:
    statement = case.statement
    now, then = (statement[name] and quoted(statement[name]["name"]) for name in ("policy_now", "policy_then"))
    if then:
        wish = format_html("give {} the {} {}{}", holder, noun, then, format_html(" instead of {}", now) if now else "")
    elif now:
        wish = format_html("remove the {} {} from {}", noun, now, holder)
    else:
        wish = format_html("let {} sign without a {}", holder, noun)
    warnings = list(_waiver_warnings(statement))
    if KeyShare.LOST_POLICY in statement.get(_RECEIVED, ()):
        text = "The key's rules were lost when the database was restored, and it then signs again."
        warnings.append(caution(text, "Check that the new policy has all its earlier rules."))
    elif statement.get(_RECEIVED):
        text = "The key then signs without the old quorum's rules, unless the new policy has them too."
        warnings.append(caution(text, "Compare both below."))
    policies, of_key = (statement["policy_now"], statement["policy_then"]), "key_id" in statement
    warnings += change_warnings(*policies, of_key=of_key) if case.is_open else ()
    advice = move_advice(*policies, holder=UUID(case.subject), of_key=of_key) if case.is_open else ()
    replaces = ["policy_now", "policy_then", "waiver", _RECEIVED]
    facts = _open_facts(statement["policy_then"], statement.get(_RECEIVED, ()))
    return Summary(wish, _FINAL, warnings, facts, replaces=replaces, advice=advice, changes=policy_changes(*policies))


def _open_facts(then: Mapping[str, Any] | None, received: Sequence[Mapping[str, Any]] = ()) -> Iterator[Fact]:
    """Yield what must not be folded away, even if it doesn't change."""
    if then is None or not is_ordinary(then):
        yield "whole policy afterwards", policies_text([then])
    if received:
        yield (
            "earlier policies" if KeyShare.LOST_POLICY in received else "policies of the old quorum",
            policies_text(received),
        )


def remove_rule_summary(case: Case) -> Summary:
    """Return the summary of the decision to remove a rule from a policy that is in use."""
    statement = case.statement
    names = quoted(statement["removed"]), quoted(statement["policy"]["name"])
    wish = format_html(
        "remove the rule {} from the policy {}, which covers {}", *names, counted(statement["keys"], "key")
    )
    final = "The rule can be added again, but signatures made without it remain valid."
    staying = [rule for rule in statement["policy"]["rules"] if rule["name"] != statement["removed"]]
    now, then = statement["policy"], statement["policy"] | {"rules": staying}
    warnings, replaces = list(unchecked_warnings(then)), ["removed", "kind", "parameters", "policy"]
    return Summary(wish, final, warnings, _open_facts(then), replaces=replaces, changes=policy_changes(now, then))


def schedule_summary(case: Case) -> Summary:
    """Return the summary of the decision to loosen the schedule of a policy in use."""
    statement, now = case.statement, case.statement["policy"]
    changed = {name: statement[name] for name in ("refresh_every_days", "confirms_refresh")}
    words = quoted(now["name"]), counted(statement["keys"], "key"), how_often(changed["refresh_every_days"])
    wish = format_html("have the keys of the policy {} ({}) refreshed {}", *words)
    final = "The schedule can be changed again, but an erased share stays erased."
    warnings = list(change_warnings(now, now | changed, of_key=True))
    facts, changes = _open_facts(now | changed), policy_changes(now, now | changed)
    return Summary(wish, final, warnings, facts, replaces=[*changed, "policy"], changes=changes)


def token_decimals_summary(case: Case) -> Summary:
    """Return the summary of the decision to confirm a token's symbol and decimals."""
    symbol, network, contract, decimals = (case.statement[name] for name in _TOKEN)
    token = whole(contract), chain_name(int(network) if network.isdecimal() else network), bold(symbol)
    wish = format_html("confirm that the token {} on {} is {}, with {}", *token, counted(decimals, "decimal"))
    final = "The name can be removed again, but a signature for a misread amount remains valid."
    warning = caution(
        "Each extra decimal makes amounts look ten times smaller.", "Look the address up in a block explorer."
    )
    return Summary(wish, final, [warning], [("one token", smallest_units(10**decimals))], replaces=_TOKEN)
