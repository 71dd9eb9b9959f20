"""The words for the safeguards that a move's keys lose with their leaving holders, as this vertex's role sees them."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from django.utils.html import format_html

from audit.risks import Risk, caution, note
from console.toolkit.wording.labels import Change, Text, counted, joined, quoted
from console.toolkit.wording.plans import listed
from console.toolkit.wording.rules import how_often
from keys.models import Rule
from keys.policies.schedules import shortest
from reshare.quorum_risks import LossKind

Statement = Mapping[str, Any]
Loss = Mapping[str, Any]  # a `reshare.quorum_risks.Loss` as JSON, with its number of `keys`
_NAMED = 10  # rules that one warning names
_OUTSIDE = ("signed_by", Rule.EXTERNAL)  # the kinds of rules that depend on a company's people or servers
_ADD_LATER = "If the key needs it, add such a rule here once the change is complete."


def loss_warnings(statement: Statement) -> Iterator[Risk]:
    """Yield the warnings about a move's losses. A leaving vertex learns only that the schedule ends with it."""
    plan = statement["plan"]
    for loss in _of_kind(statement, LossKind.SCHEDULE):
        if warning := _schedule_warning(statement, loss):
            yield warning
    if plan["role"] == "leaves":
        return
    for loss in _of_kind(statement, LossKind.RULES_CONFLICT):
        text = "Under the current holders' rules together, {} could never sign{}: {}."
        words = listed(loss["holders"]), _with_keys(statement, loss["keys"]), loss["reason"]
        yield caution(format_html(text, *words), "Ask the operators there to decline one of these rules.")
    yield from _rule_warnings(statement)
    if unknown := [name for loss in _of_kind(statement, LossKind.UNKNOWN) for name in loss["holders"]]:
        text = "The rules of {} are not known here. Those that only it has, and its refresh schedule, may end."
        yield note(format_html(text, listed(dict.fromkeys(unknown))), "Check that the key doesn't depend on them.")
    if plan.get("more_accounts"):
        yield note(
            "The current holders have registered more accounts than can be passed on.",
            "Afterwards, register the others with POST /keys/{key_id}/accounts.",
        )


def loss_changes(statement: Statement) -> Iterator[Change]:
    """Yield a row for each schedule, and for each group of rules, that only leaving holders have."""
    joining = listed(statement["plan"]["joining"])
    for loss in _of_kind(statement, LossKind.SCHEDULE):
        after: Text = how_often(_days_afterwards(statement, loss))
        if joining and "terms" not in statement:
            after = format_html("{} if {} takes that over, or else {}", how_often(loss["days"]), joining, after)
        before = format_html("{}, by {}", how_often(loss["days"]), listed(loss["holders"]))
        yield Change(format_html("refreshed{}", _with_keys(statement, loss["keys"], " (", ")")), before, after)
    for holders, is_taken, rules in _rule_groups(statement):
        if "terms" in statement:
            after = "this vertex" if is_taken else "nobody"
        else:
            after = format_html("{}, unless declined there", joining) if joining else "nobody"
        yield Change(format_html("Who enforces {}?", _rules_text(rules)), listed(holders), after)


def _of_kind(statement: Statement, kind: LossKind) -> list[Loss]:
    return [loss for loss in statement["plan"].get("losses", ()) if loss["kind"] == kind]


def _with_keys(statement: Statement, keys: int, before: str = " with ", after: str = "") -> str:
    """Return the words that limit a sentence to some of a move's keys, or none if it is about all of them."""
    total = len(statement["plan"]["keys"])
    return f"{before}{keys} of {total} keys{after}" if keys < total else ""


def _days_afterwards(statement: Statement, loss: Loss) -> int | None:
    """Return the schedule that remains. Only a joining vertex knows what it will add to that of the staying ones."""
    terms = statement.get("terms", {})
    own = [terms[field].get("refresh_every_days") for field in ("policy", "default_policy") if terms.get(field)]
    taken = [loss["days"] for schedule in terms.get("schedules", ()) if schedule["refresh_every_days"] == loss["days"]]
    return shortest(loss.get("remaining_days"), *own, *taken)


def _schedule_warning(statement: Statement, loss: Loss) -> Risk | None:
    plan, days = statement["plan"], _days_afterwards(statement, loss)
    if days is not None and days <= loss["days"]:
        return None
    which = _with_keys(statement, loss["keys"], " (", ")")
    leaves = format_html("The refresh schedule leaves with {}{}.", listed(loss["holders"]), which)
    if plan["joining"] and "terms" not in statement:
        text = format_html("{} It continues only if {} takes the rules passed on.", leaves, listed(plan["joining"]))
        return note(text, "Ask the operators there.")
    text = format_html(
        "{} Shares will be refreshed {}, instead of {}.", leaves, how_often(days), how_often(loss["days"])
    )
    if plan["role"] == "leaves":
        return note(text, "Tell the remaining holders.")
    if plan["role"] == "joins":
        return caution(text, "Take the rules passed on, or choose a policy with a schedule.")
    return caution(text, "Set the schedule in the key's policy here, or have another remaining holder do so.")


def _rule_groups(statement: Statement) -> list[tuple[Sequence[str], bool, list[Mapping[str, str]]]]:
    """Return the rules that only leavers have, grouped by their holders and by whether this vertex takes them."""
    terms, groups = statement.get("terms", {}), defaultdict[tuple[tuple[str, ...], bool], list[Mapping[str, str]]](list)
    for loss in _of_kind(statement, LossKind.RULE):
        is_taken = bool(terms.get("take_rules")) and loss["rule"]["id"] not in terms.get("declined_rules", ())
        groups[tuple(loss["holders"]), is_taken].append(loss["rule"])
    return [(holders, is_taken, rules) for (holders, is_taken), rules in groups.items()]


def _rule_warnings(statement: Statement) -> Iterator[Risk]:
    joining = listed(statement["plan"]["joining"])
    for holders, is_taken, rules in _rule_groups(statement):
        outside = [rule for rule in rules if rule.get("kind") in _OUTSIDE]
        if "terms" in statement and not is_taken:
            text = format_html("{} You don't take that over, so nobody will enforce it.", _only(holders, rules))
            yield caution(text, "Approve only if the key doesn't need that protection.")
        elif not joining:
            yield caution(format_html("{} Nobody will enforce that afterwards.", _only(holders, rules)), _ADD_LATER)
        elif outside:
            control = "{} That may let the leaving company's people or servers decide whether {} can sign."
            if is_taken:
                advice = "Decline it in the settings, unless you want that."
            else:
                advice = "Ask the operators there whether they will decline it."
            yield caution(format_html(control, _only(holders, outside), "you" if is_taken else joining), advice)


def _only(holders: Sequence[str], rules: Sequence[Mapping[str, str]]) -> Text:
    return format_html("Only {} {} {}.", listed(holders), "has" if len(holders) == 1 else "have", _rules_text(rules))


def _rules_text(rules: Sequence[Mapping[str, str]]) -> Text:
    names: list[Text] = [quoted(rule.get("name", "unnamed")) for rule in rules[:_NAMED]]
    if len(rules) > _NAMED:
        names.append(counted(len(rules) - _NAMED, "other"))
    return format_html("the {} {}", "rule" if len(rules) == 1 else "rules", joined(names))
