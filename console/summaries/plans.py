"""The summaries of the decisions about a new key and about a move through one vertex."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from itertools import chain
from typing import Any

from django.conf import settings
from django.urls import reverse
from django.utils.html import format_html

from audit.names import uuids_in
from console.summaries.moves import EXPORTED, changed_ids, changed_warnings, key_list, left_out_advice
from console.summaries.words import merged_policies_text, policies_text
from console.toolkit.forms.terms import in_console_words
from console.toolkit.wording.day_totals import totals_of_move
from console.toolkit.wording.labels import Fact, Text, bold, counted, whole
from console.toolkit.wording.parties import vertex_label
from console.toolkit.wording.plans import (
    absent_text,
    listed,
    move_text,
    new_key_text,
    new_quorum,
    old_quorum,
    only_asks_itself,
)
from console.toolkit.wording.rules import how_often, signed_by_warnings
from console.toolkit.wording.summaries import Case, Summary
from keys.models import ApiUser
from keys.users import api_keys_issued
from peers.models import Plan
from reshare.models import Move
from reshare.orders.move_decision import CHANGED_KEYS
from vertex_input.repeated_rules import RepeatedRules

Statement = Mapping[str, Any]
_UNUSUAL = {
    "keys_with_exported_copies": EXPORTED,
    "keys_that_a_policy_refuses_to_move": "A policy refuses the move",
    "keys_that_need_a_leaving_vertex": "A vertex that leaves must take part",
}
_WAIVER = "With the waiver, {} can have anything signed that no rule refuses."
_NO_RULES = "keys_without_rules"
_SHOWN = ("plan", "terms", "vertices", "policies")
_OF_MOVES = ("keys", "quorums", "user", "keys_whose_quorum_changes_its_size", _NO_RULES, *_UNUSUAL)
_WARNINGS = {
    "new_without_this_vertex": "Afterwards {} can get signatures without this vertex. That is new.",
    "new_callers": "Afterwards {} can get signatures together with this vertex. That is new.",
    "sign_for_all": "No statement about callers has come from {}. An older release signs for all parties by default.",
    "sign_for_none": "With default terms, no peer gets a signature from {}. The operators there must choose callers.",
}


def load_plans(cases: Sequence[Case]) -> dict[str, dict[str, Any]]:
    """Return who has asked for each plan, whether it is still stored, and whether its move is paused."""
    plans = Plan.objects.filter(id__in=uuids_in([case.subject for case in cases]))
    states = {str(plan_id): state for plan_id, state in plans.values_list("id", "move__state")}
    return {
        case.subject: {
            "asked_by": case.statement.get("plan", {}).get("asked_by", ""),
            "stored": case.subject in states,
            "paused": states.get(case.subject) == Move.State.PAUSED,
        }
        for case in cases
    }


def new_key_summary(case: Case) -> Summary:
    """Return the summary of the decision to take a share of a new key."""
    statement, plan = case.statement, case.statement["plan"]
    [key] = plan["keys"]
    wish = format_html("make the {}", new_key_text(plan, key["scheme"], key["name"]))
    if keys_a_day := statement["terms"]["keys_a_day"]:
        wish = format_html("{}, and up to {} like it a day", wish, counted(keys_a_day, "key"))
    return Summary(
        wish,
        "Each of these vertices gets a share, and what the key signs can't be taken back.",
        [*_warnings_about_terms(case), *forecast_warnings(statement)],
        [("quorum", new_quorum(plan)), *forecast_facts(statement), *_terms(statement), *_progress(case, "peers_plan")],
        _ids(case),
        replaces=_SHOWN,
        asked_by=plan["asked_by"],
        until=datetime.fromisoformat(plan["until"]),
        advice=_owner_advice(case) if case.is_open else (),
    )


def planned_move_summary(case: Case) -> Summary:
    """Return the summary of the decision about a move through one vertex, as this vertex's part makes it matter."""
    plan, paused = case.statement["plan"], case.is_open and case.loaded["paused"]
    change = move_text(plan, [key["name"] for key in plan["keys"]])
    return Summary(
        format_html("{} {}", "continue the paused move of" if paused else "move", change),
        _final(plan),
        [*changed_warnings(case.statement), *_warnings(case), *forecast_warnings(case.statement)],
        _facts(case),
        _ids(case),
        replaces=(*_SHOWN, *_OF_MOVES, CHANGED_KEYS),
        advice=chain(left_out_advice(case.subject), _owner_advice(case)) if case.is_open else (),
        asked_by="" if paused else plan["asked_by"],
        until=None if paused else datetime.fromisoformat(plan["until"]),
    )


def _final(plan: Statement) -> Text:
    one = len(plan["keys"]) == 1
    shares, keys = ("share", "this key") if one else ("shares", "these keys")
    if plan["role"] == "joins":
        return f"This vertex gets a share of {keys}, and the old shares are erased, which can't be undone."
    if plan["role"] == "leaves":
        return f"The move erases this vertex's {shares}, so it no longer signs with {keys}, which can't be undone."
    gets = "gets" if len(plan["joining"]) == 1 else "get"
    joiners = format_html(", and {} {} one too", listed(plan["joining"]), gets) if plan["joining"] else ""
    erased = "The old shares are erased, which can't be undone."
    return format_html("This vertex stays and gets a new share of {}{}. {}", keys, joiners, erased)


def _warnings(case: Case) -> Iterator[Text]:
    statement, plan = case.statement, case.statement["plan"]
    old, new = plan["old_threshold"], plan["new_threshold"]
    if new < old:
        yield f"The threshold falls: {new} vertices can then sign, where {old} are needed now."
    if new == len(plan["staying"]) + len(plan["joining"]) and old < len(plan["staying"]) + len(plan["leaving"]):
        yield f"All {new} vertices must then sign together. If one loses its share, nobody can sign."
    if len(plan["joining"]) >= new:
        yield "The vertices that join can then sign without any of the present ones."
    if plan["absent"]:
        yield absent_text(plan, joins=plan["role"] == "joins")
    if plan["callers"].get("sign_anything"):
        yield format_html(_WAIVER, listed(plan["callers"]["joining"]))
    for entry, text in _UNUSUAL.items():
        if entry in statement:
            yield f"{text}: {counted(_number(statement[entry]), 'key')}."
    if "terms" in statement:
        yield from _warnings_about_terms(case)
    elif _NO_RULES in statement and plan["role"] == "stays":
        yield f"No rule limits what is signed: {counted(_number(statement[_NO_RULES]), 'key')}."


def _api_keys_text(owner: str, issued: Mapping[str, str]) -> Text:
    text = "The owner {} has API keys, whose holders can ask for signatures. They were given to: {}."
    return format_html(text, bold(owner), ", ".join(sorted(set(issued.values()))))


def _owner_advice(case: Case) -> Iterator[Text]:
    """Yield the warning about the owner's API keys if the statement lacks them, as those of 0.2.0 do."""
    if (terms := case.statement.get("terms")) and "api_keys_of_owner" not in terms:
        owner = ApiUser.objects.filter(name=terms["owner"]).first()
        if owner is not None and (issued := api_keys_issued(owner)):
            yield _api_keys_text(owner.name, issued)


def _warnings_about_terms(case: Case) -> Iterator[Text]:
    statement = case.statement
    terms, keys = statement["terms"], len(statement["plan"]["keys"])
    for problem in terms["problems"]:
        text = in_console_words(problem.removeprefix("callers: ").removeprefix("callers_sign_anything: "))
        yield f"These terms can't be approved: {text}."
    if terms["callers_sign_anything"] and terms["callers"]:
        yield format_html(_WAIVER, listed(terms["callers"]))
    if statement["policies"] and not terms["take_rules"]:
        yield "The rules that the other vertices pass on won't apply here."
    yield from _only_signed_by(statement)
    if issued := terms.get("api_keys_of_owner"):
        yield _api_keys_text(terms["owner"], issued)
    if (closed := terms["keys_without_callers"]) and not only_asks_itself(statement["plan"]):
        which = f": {closed} of {keys} keys" if closed < keys else ""
        advice = " To let peers ask, change the terms: tick them, and choose such a policy or the waiver."
        reason = "A peer can ask only if it is a caller, and a rule judges what is signed."
        yield f"With these terms this vertex signs for no peer{which}. {reason}{advice if case.is_open else ''}"
    if not any(terms[field] and terms[field]["rules"] for field in ("policy", "default_policy")):
        some = _number(statement[_NO_RULES]) if _NO_RULES in statement else 0
        if without := some if statement["policies"] and terms["take_rules"] else keys:
            what = "the owner can have signed" if closed else "is signed"
            yield f"No rule limits what {what}: {counted(without, 'key')}."
    if terms["keys_a_day"]:
        yield (
            "This is a standing approval: no operator is asked about further keys like this one. "
            "A rule's limits count for each key, unless it counts all keys together."
        )


def _only_signed_by(statement: Statement) -> set[str]:
    """Return the warning if a key can get a policy in which only `signed_by` judges what is signed."""
    terms = statement["terms"]
    own = [terms[field] for field in ("policy", "default_policy") if terms[field]]
    repeated, own_rules = RepeatedRules([*own, *statement["policies"]]), [r for policy in own for r in policy["rules"]]
    taken = [policy["rules"] for policy in statement["policies"] if terms["take_rules"]] or [[]]
    if len(statement["plan"]["keys"]) == 1:  # it gets all of them
        taken = [list(chain(*taken))]
    return {text for rules in taken for text in signed_by_warnings({"rules": own_rules + rules}, repeated)}


def _number(names: str) -> int:
    """Return the number with which a statement's list of keys begins."""
    return int(names.partition(":")[0])


def _facts(case: Case) -> Iterator[Fact]:
    statement, plan = case.statement, case.statement["plan"]
    yield "quorum now", old_quorum(plan)
    yield "quorum afterwards", new_quorum(plan)
    yield from forecast_facts(statement)
    yield "keys", key_list([(key["name"], key["public_key"], "") for key in plan["keys"]])
    if _NO_RULES in statement and statement["policies"]:
        yield "keys that come without rules" if plan["role"] == "joins" else "keys without rules", statement[_NO_RULES]
    yield from ((entry.replace("_", " "), statement[entry]) for entry in _UNUSUAL if entry in statement)
    if "terms" in statement:
        yield from _terms(statement)
    else:
        yield "owner", format_html("the API user {}", bold(statement["user"])) if statement["user"] else "none"
        if plan["role"] == "stays":
            yield "peers that may ask for signatures", _change_of_callers(plan["callers"])
        # A statement omits the policies that have no rules.
        yield "policies", policies_text(statement["policies"]) if statement["policies"] else "no rules"
    yield from _progress(case, "reshare_move")


def _change_of_callers(callers: Statement) -> Text:
    if callers["joining"] and not callers["leaving"]:
        return format_html("{} may then ask too.", listed(callers["joining"]))
    if not callers["leaving"]:
        return "At this vertex they stay as they are."
    if not callers["joining"]:
        return format_html("{} can no longer ask.", listed(callers["leaving"]))
    return format_html(
        "Where {} may ask now, {} may ask instead.", listed(callers["leaving"]), listed(callers["joining"])
    )


def _terms(statement: Statement) -> Iterator[Fact]:
    terms = statement["terms"]
    yield "owner", format_html("the API user {}", bold(terms["owner"]))
    callers, keys = listed(terms["callers"]), len(statement["plan"]["keys"])
    if callers and (closed := terms["keys_without_callers"]):
        callers = format_html("{}, but only with {} of {} keys", callers, keys - closed, keys)
    yield "peers that may ask for signatures", callers or "none"
    for names, titles in terms.get("keys_by_callers", {}).items():
        yield f"keys for {names or 'no peer'}", ", ".join(titles)
    if terms["keys_a_day"]:
        same = "with this scheme, quorum, owner, rules and callers. One operator can end it on the peer's page."
        asker = listed([statement["plan"]["initiator"]])
        yield "standing approval", format_html("{} a day for {}, {}", counted(terms["keys_a_day"], "key"), asker, same)
    for schedule in terms.get("schedules", ()):
        grant = ". A refresh deletes old shares without an operator" if schedule["confirms_refresh"] else ""
        yield (
            "schedule passed on",
            f"{counted(schedule['keys'], 'key')}, refreshed {how_often(schedule['refresh_every_days'])}{grant}.",
        )
    yield "policy of this vertex", policies_text([terms["policy"]])
    if terms["default_policy"] is not None:
        yield "default policy of the owner", policies_text([terms["default_policy"]])
    if statement["policies"]:
        taken = "they apply here" if terms["take_rules"] else "they don't apply here"
        yield f"rules passed on ({taken})", merged_policies_text(statement["policies"])


def _progress(case: Case, page: str) -> Iterator[Fact]:
    if case.loaded["stored"]:
        url = reverse(f"admin:{page}_change", args=[case.subject])
        yield "progress", format_html('<a href="{}">What the other vertices have answered</a>', url)


def _ids(case: Case) -> Iterator[Fact]:
    yield "id of the request", whole(case.subject)
    yield from changed_ids(case.statement)
    yield "hash of the request", whole(case.statement["plan"]["digest"])
    for name, digits in case.statement["vertices"].items():
        yield format_html("Digits of {}", vertex_label(name)), digits


def forecast_warnings(statement: Statement) -> Iterator[Text]:
    """Yield the warnings about vertices that gain signatures with a key, and about those that give or get none."""
    plan = statement["plan"]
    forecast = plan.get("outlook", {})
    gaining = forecast.get("new_callers") or statement.get("terms", {}).get("new_callers", ())
    named = forecast | {
        "new_callers": [vertex for vertex in gaining if vertex not in forecast.get("new_without_this_vertex", ())]
    }
    for entry, text in _WARNINGS.items():
        if names := [name for name in named.get(entry, ()) if name != settings.VERTEX_NAME]:
            yield format_html(text, listed(names))
    if plan["initiator"] in forecast.get("without_quorum", ()):
        yield format_html("With default terms, too few vertices will sign for {}.", listed([plan["initiator"]]))


def forecast_facts(statement: Statement) -> Iterator[Fact]:
    """Yield the proposed callers, the expected ones, and the total for the day of a move."""
    plan, terms = statement["plan"], statement.get("terms", {})
    if "proposed_callers" in plan:
        yield "callers that the request proposes", listed(plan["proposed_callers"]) or "none"
    if "day" not in (forecast := plan.get("outlook", {})):
        return
    gaining = listed(forecast["new_without_this_vertex"]) or "nobody"
    basis = "by the vertices' statements and with default terms"
    yield "newly gets signatures without this vertex", format_html("{}, {}", gaining, basis)
    new = {*plan["staying"], *plan["joining"]}
    if "without_quorum" in forecast:
        able = listed(sorted(new - {*forecast["without_quorum"]})) or "nobody"
        every_key = ", with every key" if len(plan["keys"]) > 1 else ""
        yield f"gets signatures afterwards{every_key}", able
    applying = statement["policies"] if terms.get("take_rules", True) else []
    policies = [*applying, terms.get("policy"), terms.get("default_policy")]
    day, afterwards = forecast["day"], (len(new), plan["new_threshold"])
    yield from totals_of_move(policies, that_day=(day["holders"], day["threshold"]), afterwards=afterwards)
