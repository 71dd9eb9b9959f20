"""The summaries of the decisions about a new key and about a move through one vertex."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from itertools import chain
from typing import Any

from django.urls import reverse
from django.utils.html import format_html
from vertex_input.repeated_rules import RepeatedRules

from audit.names import uuids_in
from console.summaries.losses import loss_changes
from console.summaries.moves import changed_ids, key_list, left_out_advice, ruled_keys
from console.summaries.quorum_risks import (
    NO_RULES,
    OTHER_SIZE,
    UNUSUAL,
    forecast_warnings,
    planned_move_warnings,
    taken_policies,
    terms_warnings,
)
from console.summaries.words import may_fold, merged_policies_text, policies_text
from console.toolkit.wording.day_totals import Policies, lists_every_limit, totals_of_move
from console.toolkit.wording.labels import Change, Fact, Text, bold, counted, joined, quoted, whole
from console.toolkit.wording.parties import QUORUM, compared_quorums, vertex_label
from console.toolkit.wording.plans import (
    known,
    listed,
    move_text,
    new_key_text,
    new_quorum,
    with_reported_names,
)
from console.toolkit.wording.rules import how_often
from console.toolkit.wording.summaries import Case, Summary
from peers.models import Plan
from peers.plans.content import parse
from reshare.models import Move
from reshare.orders.move_decision import CHANGED_KEYS

Statement = Mapping[str, Any]
_SHOWN = ("plan", "terms", "vertices", "policies")
_OF_MOVES = ("keys", "quorums", "user", *UNUSUAL)
# The forecast's entries. Warnings repeat those that concern the reader.
_FORECAST = {
    "new_callers": "could get signatures afterwards",
    "new_without_this_vertex": "could get them without this vertex",
    "without_quorum": "by default gets none",
    "sign_for_all": "may sign for all holders",
    "sign_for_none": "by default signs for nobody",
}
_CALLERS = "peers that may ask for signatures"


def load_plans(cases: Sequence[Case]) -> dict[str, dict[str, Any]]:
    """Return who has asked for each plan, its content if it is still stored, and whether its move is paused."""
    plans = Plan.objects.filter(id__in=uuids_in([case.subject for case in cases]))
    rows = {str(row["id"]): row for row in plans.values("id", "text", "move__state")}
    return {
        case.subject: {
            "asked_by": case.statement.get("plan", {}).get("asked_by", ""),
            "content": parse(rows[case.subject]["text"]) if case.subject in rows else None,
            "paused": case.subject in rows and rows[case.subject]["move__state"] == Move.State.PAUSED,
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
        [*terms_warnings(statement), *forecast_warnings(statement)],
        chain(
            [(QUORUM, new_quorum(plan))],
            _proposed(plan),
            _terms(statement),
            _rules(statement),
            _progress(case, "peers_plan"),
        ),
        _ids(case),
        replaces=_SHOWN,
        asked_by=plan["asked_by"],
        until=datetime.fromisoformat(plan["until"]),
    )


def planned_move_summary(case: Case) -> Summary:
    """Return the summary of the decision about a move through one vertex, as this vertex's part makes it matter."""
    content, paused = case.loaded["content"], case.is_open and case.loaded["paused"]
    plan = with_reported_names(case.statement["plan"], content) if content else case.statement["plan"]
    statement = {**case.statement, "plan": plan}
    change = move_text(plan, [key["name"] for key in plan["keys"]])
    return Summary(
        format_html("{} {}", "continue the paused reshare of" if paused else "change the quorum of", change),
        _final(plan),
        list(planned_move_warnings(statement)),
        _facts(case),
        _ids(case),
        replaces=(*_SHOWN, *_OF_MOVES, CHANGED_KEYS),
        advice=left_out_advice(case.subject) if case.is_open else (),
        asked_by="" if paused else plan["asked_by"],
        until=None if paused else datetime.fromisoformat(plan["until"]),
        changes=_changes(case),
        unchanged=_unchanged(statement),
    )


def _final(plan: Statement) -> str:
    shares, keys = ("share is", "this key") if len(plan["keys"]) == 1 else ("shares are", "these keys")
    by_role = {
        "joins": f"You get a share of {keys}, and others will rely on you to sign. The old shares are erased",
        "leaves": f"You will no longer sign with {keys}, or have a say in payments. Your {shares} erased",
        "stays": f"You stay, and get a new share of {keys}. The old shares are erased",
    }
    return f"{by_role[plan['role']]}, which can't be undone."


def _changes(case: Case) -> Iterator[Change]:
    statement, plan = case.statement, case.statement["plan"]
    old, new = (known([*plan["staying"], *plan[side]]) for side in ("leaving", "joining"))
    yield compared_quorums(old, new, (plan["old_threshold"], plan["new_threshold"]))
    if plan["role"] == "stays":
        which = ", with some or all of these keys" if len(plan["keys"]) > 1 else ""
        for side, before, after in (("leaving", "yes", "no"), ("joining", "no", "yes")):
            if names := plan["callers"][side]:
                yield Change(format_html("May {} ask you to sign{}?", listed(names), which), before, after)
    yield from loss_changes(statement)
    if day := plan.get("outlook", {}).get("day"):
        yield from totals_of_move(
            _applying(statement),
            keys=ruled_keys(case),
            before=(len(plan["staying"]) + len(plan["leaving"]), plan["old_threshold"]),
            that_day=(day["holders"], day["threshold"]),
            afterwards=(len(plan["staying"]) + len(plan["joining"]), plan["new_threshold"]),
        )


def _applying(statement: Statement) -> Policies:
    """Return the policies that the keys have at this vertex, or will have if it joins."""
    terms = statement.get("terms", {})
    return [*taken_policies(statement), terms.get("policy"), terms.get("default_policy")]


def _facts(case: Case) -> Iterator[Fact]:
    statement = case.statement
    yield "keys", key_list(list(_keys(case)))
    if statement["plan"].get("was_stolen"):
        text = "{} reports that its present shares may have been copied. The ledger will list them as stolen."
        yield "break-in", format_html(text, listed([statement["plan"]["renews"]]))
    for entry, (label, _) in UNUSUAL.items():
        if entry in statement and entry != OTHER_SIZE and (entry != NO_RULES or statement["policies"]):
            yield label, statement[entry]
    yield from _proposed(statement["plan"])
    if "terms" in statement:
        yield from _terms(statement)
    if not _folds_rules(statement):
        yield from _rules(statement)
    elif "terms" in statement:
        yield "rules", "You inherit the current holders' rules. Read them under “What stays the same”."
    yield from _progress(case, "reshare_move")


def _keys(case: Case) -> Iterator[tuple[str, str, Text]]:
    """Yield each key with the initiator's name for it, unless that is this vertex's own name for it."""
    plan, content = case.statement["plan"], case.loaded["content"]
    claimed = {key.public_key: key.name for key in content.keys} if content else {}
    for key in plan["keys"]:
        name, remark = claimed.get(key["public_key"]), ""
        if plan["role"] == "joins":
            remark = format_html("<small>Only {} vouches for the name.</small>", listed([plan["initiator"]]))
        elif name and name != key["name"]:
            remark = format_html("{} calls it {}.", listed([plan["initiator"]]), quoted(name))
        yield key["name"], key["public_key"], remark


def _unchanged(statement: Statement) -> Iterator[Fact]:
    plan = statement["plan"]
    if "terms" not in statement:
        yield "owner", format_html("the API user {}", bold(statement["user"])) if statement["user"] else "none"
    if plan["role"] == "stays":
        yield _CALLERS, "Peers not listed under “What changes” keep their permission."
    if _folds_rules(statement):
        yield from _rules(statement)


def _folds_rules(statement: Statement) -> bool:
    if not lists_every_limit(_applying(statement)):
        return False
    if "terms" not in statement:
        return may_fold(statement["policies"])
    if "declined_rules" in statement["terms"]:
        return False
    shows_limits = statement["terms"]["take_rules"] and "day" in statement["plan"].get("outlook", {})
    return shows_limits and may_fold(statement["policies"], are_passed_on=True)


def _rules(statement: Statement) -> Iterator[Fact]:
    policies = statement["policies"]  # a statement omits the policies that have no rules
    if "terms" not in statement:
        yield "policies", policies_text(policies) if policies else "no rules"
    elif policies:
        terms, declined = statement["terms"], statement["terms"].get("declined_rules", ())
        taken = "they apply here" if terms["take_rules"] else "they don't apply here"
        applying = taken_policies(statement) if declined else policies
        if applying:
            yield f"the other holders' rules ({taken})", merged_policies_text(applying)
        ids = RepeatedRules([])
        names = (rule["name"] for policy in policies for rule in policy["rules"] if ids.id_of(rule) in declined)
        if declined:
            yield "declined rules", joined(map(quoted, dict.fromkeys(names)))
        yield from _rule_sources(statement["plan"])


def _rule_sources(plan: Statement) -> Iterator[Fact]:
    by_holders = defaultdict[tuple[str, ...], list[str]](list)
    for rule in plan.get("passed_rules", ()):
        by_holders[tuple(rule["holders"])].append(rule["name"])
    for holders, names in by_holders.items():
        yield format_html("rules from {}", listed(holders)), joined(map(quoted, names))


def _proposed(plan: Statement) -> Iterator[Fact]:
    if "proposed_callers" in plan:
        yield "who may ask for signatures, as the request proposes", listed(plan["proposed_callers"]) or "nobody"


def _terms(statement: Statement) -> Iterator[Fact]:
    terms = statement["terms"]
    former = ", as before this vertex left" if terms.get("is_former_owner") else ""
    yield "owner", format_html("the API user {}{}", bold(terms["owner"]), former)
    callers, keys = listed(terms["callers"]), len(statement["plan"]["keys"])
    if callers and (closed := terms["keys_without_callers"]):
        callers = format_html("{}, but only with {} of {} keys", callers, keys - closed, keys)
    yield _CALLERS, callers or "none"
    for names, titles in terms.get("keys_by_callers", {}).items():
        yield f"keys for {names or 'no peer'}", ", ".join(titles)
    if accounts := statement["plan"].get("accounts"):
        yield (
            "accounts",
            f"The owner also gets {counted(accounts, 'account')} that the current holders have registered.",
        )
    if terms["keys_a_day"]:
        same = "with this scheme, quorum, owner, rules and permissions. One operator can end it on the peer's page."
        asker = listed([statement["plan"]["initiator"]])
        yield "standing approval", format_html("{} a day for {}, {}", counted(terms["keys_a_day"], "key"), asker, same)
    for schedule in terms.get("schedules", ()):
        grant = ". A refresh deletes old shares without an operator" if schedule["confirms_refresh"] else ""
        yield (
            "schedule passed on",
            f"{counted(schedule['keys'], 'key')}, refreshed {how_often(schedule['refresh_every_days'])}{grant}.",
        )
    for field, label in (("policy", "policy of this vertex"), ("default_policy", "default policy of the owner")):
        if terms[field] is not None:
            yield label, policies_text([terms[field]])


def _progress(case: Case, page: str) -> Iterator[Fact]:
    if case.loaded["content"] is not None:
        url = reverse(f"admin:{page}_change", args=[case.subject])
        yield "progress", format_html('<a href="{}">What the other vertices have answered</a>', url)


def _ids(case: Case) -> Iterator[Fact]:
    yield "id of the request", whole(case.subject)
    yield from changed_ids(case.statement)
    yield "hash of the request", whole(case.statement["plan"]["digest"])
    forecast = case.statement["plan"].get("outlook", {})
    yield from ((label, listed(forecast[entry])) for entry, label in _FORECAST.items() if forecast.get(entry))
    for name, digits in case.statement["vertices"].items():
        yield format_html("Fingerprint of {}", vertex_label(name)), digits
