"""Summaries of the decisions about policies, and about the tokens that they list."""

from collections.abc import Iterator, Mapping
from typing import Any
from uuid import UUID

from django.utils.html import format_html

from console.summaries.words import key_text, policies_text
from console.toolkit.wording.labels import Fact, Text, bold, counted, quoted, whole
from console.toolkit.wording.policy_change import change_warnings, move_advice
from console.toolkit.wording.rules import how_often, rule_sentences, sentences_html, signed_by_warnings
from console.toolkit.wording.summaries import Case, Summary
from transactions.amounts import smallest_units
from transactions.chains import chain_name

_FINAL = "A policy can be changed again, but what is signed under it stays signed."
_TOKEN = ("symbol", "chain", "contract", "decimals")
_RECEIVED = "policies_of_the_old_quorum"


def policy_of_key_summary(case: Case) -> Summary:
    """Return the summary of the decision to attach, replace or detach a key's policy."""
    return _change_summary(case, key_text(case), "policy")


def policy_of_user_summary(case: Case) -> Summary:
    """Return the summary of the decision to set, replace or remove an API user's default policy."""
    user, keys = bold(case.statement["user"]), counted(case.statement["keys"], "key")
    return _change_summary(case, format_html("the API user {} ({})", user, keys), "default policy")


def _change_summary(case: Case, holder: Text, noun: str) -> Summary:
    statement = case.statement
    now, then = (statement[name] and quoted(statement[name]["name"]) for name in ("policy_now", "policy_then"))
    if then:
        wish = format_html("give {} the {} {}{}", holder, noun, then, format_html(" instead of {}", now) if now else "")
    elif now:
        wish = format_html("take the {} {} away from {}", noun, now, holder)
    else:
        wish = format_html("let {} sign without a {}", holder, noun)
    warnings: list[Text] = [f"With the new policy, {statement['waiver']}."] if "waiver" in statement else []
    if statement.get(_RECEIVED):
        warnings.append("The key then signs without the old quorum's rules, unless the new policy has them too.")
    policies, of_key = (statement["policy_now"], statement["policy_then"]), "key_id" in statement
    warnings += change_warnings(*policies, of_key=of_key) if case.is_open else ()
    advice = move_advice(*policies, holder=UUID(case.subject), of_key=of_key) if case.is_open else ()
    replaces = ["policy_now", "policy_then", "waiver", _RECEIVED]
    return Summary(wish, _FINAL, warnings, _change_facts(statement), replaces=replaces, advice=advice)


def _change_facts(statement: Mapping[str, Any]) -> Iterator[Fact]:
    yield "policy now", policies_text([statement["policy_now"]])
    yield "new policy", policies_text([statement["policy_then"]])
    if statement.get(_RECEIVED):
        yield "policies of the old quorum", policies_text(statement[_RECEIVED])


def remove_rule_summary(case: Case) -> Summary:
    """Return the summary of the decision to remove a rule from a policy that is in use."""
    statement = case.statement
    names = quoted(statement["removed"]), quoted(statement["policy"]["name"])
    wish = format_html(
        "remove the rule {} from the policy {}, which covers {}", *names, counted(statement["keys"], "key")
    )
    final = "The rule can be added again, but what is signed without it stays signed."
    staying = [rule for rule in statement["policy"]["rules"] if rule["name"] != statement["removed"]]
    warnings = list(signed_by_warnings({"rules": staying}))
    return Summary(wish, final, warnings, _rule_facts(statement), replaces=["removed", "kind", "parameters", "policy"])


def _rule_facts(statement: Mapping[str, Any]) -> Iterator[Fact]:
    yield "rule to remove", sentences_html(rule_sentences(statement["kind"], statement["parameters"]))
    yield "policy now", policies_text([statement["policy"]])


def schedule_summary(case: Case) -> Summary:
    """Return the summary of the decision to loosen the schedule of a policy in use."""
    statement, now = case.statement, case.statement["policy"]
    changed = {name: statement[name] for name in ("refresh_every_days", "confirms_refresh")}
    words = quoted(now["name"]), counted(statement["keys"], "key"), how_often(changed["refresh_every_days"])
    wish = format_html("have the keys of the policy {} ({}) refreshed {}", *words)
    final = "The schedule can be changed again, but an erased share stays erased."
    warnings = list(change_warnings(now, now | changed, of_key=True))
    facts = _change_facts({"policy_now": now, "policy_then": now | changed})
    return Summary(wish, final, warnings, facts, replaces=[*changed, "policy"])


def token_decimals_summary(case: Case) -> Summary:
    """Return the summary of the decision to confirm a token's symbol and decimals."""
    symbol, chain, contract, decimals = (case.statement[name] for name in _TOKEN)
    token = whole(contract), chain_name(int(chain) if chain.isdecimal() else chain), bold(symbol)
    wish = format_html("confirm that the token {} on {} is {}, with {}", *token, counted(decimals, "decimal"))
    final = "The name can be removed again, but what is signed because of a misread amount stays signed."
    warning = "Look the address up in a block explorer. Each decimal too many makes amounts look ten times smaller."
    return Summary(wish, final, [warning], [("one token", smallest_units(10**decimals))], replaces=_TOKEN)
