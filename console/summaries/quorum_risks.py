"""The warnings about a new key and a reshare. Each is chosen and worded for this vertex's role in it."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any

from django.conf import settings
from django.utils.html import format_html
from vertex_input.repeated_rules import RepeatedRules

from audit.risks import Risk, caution, danger, note
from console.summaries.losses import loss_warnings
from console.toolkit.forms.terms import in_console_words, without_field
from console.toolkit.wording.labels import Text, bold, counted, joined, quoted
from console.toolkit.wording.parties import digits_label, holder_label
from console.toolkit.wording.plans import absent_text, listed, only_asks_itself
from console.toolkit.wording.policy_change import unchecked_warnings
from keys.names import unverified_label
from keys.policies.received_rules import without_rules
from peers.plans.quorums import planned_risks
from reshare.orders.move_decision import CHANGED_KEYS, NEVER_SIGN
from reshare.quorum_risks import WORDS, QuorumRisk, RiskKind

Statement = Mapping[str, Any]
NO_RULES, OTHER_SIZE = "keys_without_rules", "keys_whose_quorum_changes_its_size"
# The entries of a move's statement that list unusual keys, each with its label and its warning.
UNUSUAL = {
    "keys_with_exported_copies": (
        "keys with backups",
        note(
            "Your shares have backups", "Keep them. You will be asked to destroy them once the new shares are proved."
        ),
    ),
    "keys_that_a_policy_refuses_to_move": (
        "keys whose policy refuses",
        caution("One of your policies refuses the reshare", "Read that policy before you approve."),
    ),
    OTHER_SIZE: (
        "keys whose quorum changes its size",
        caution("The number of holders or the threshold changes", "Check the new quorum below."),
    ),
    "keys_that_need_a_leaving_vertex": (
        "keys that need a leaving vertex",
        note("A leaving vertex must take part", "Make sure it keeps running until the reshare is complete."),
    ),
    NEVER_SIGN: (
        "keys whose rules allow nothing",
        caution("Under all holders' rules together, you could never sign", "Replace the policy afterwards."),
    ),
    NO_RULES: ("keys without rules", caution("No rule limits what is signed", "Attach a policy afterwards.")),
}


def warning_of(risk: QuorumRisk, role: str, name: Callable[[Sequence[str]], Text]) -> Risk:
    """Return a risk in words, for a vertex that `stays`, `leaves` or `joins`. `name` words some holders' ids."""
    words = WORDS[risk.kind]
    text = format_html(words.text, who=name(risk.holders), number=risk.number, limit=risk.limit)
    return Risk(risk.rank_for(role), text, words.advice)


def party_warnings(risks: Iterable[QuorumRisk], role: str, names: Mapping[str, str]) -> Iterator[Risk]:
    """Yield the risks of a reshare whose holders' ids are keygen ids. A stranger's has the digits to compare."""

    def vertices(parties: Sequence[str]) -> Text:
        by_name = sorted(parties, key=lambda party: names.get(party) or unverified_label(party))
        return joined(dict.fromkeys(holder_label(party, names) for party in by_name))

    for risk in risks:
        warning = warning_of(risk, role, vertices)
        if risk.kind == RiskKind.STRANGER:
            digits = digits_label(risk.holders[0])
            warning = warning._replace(text=format_html("{} Its digits are {}.", warning.text, digits))
        yield warning


def move_warnings(statement: Statement, *, without: tuple[str, ...] = ()) -> Iterator[Risk]:
    """Yield the warnings that moves with and without rooms share, except those about the entries `without`."""
    if changed := statement.get(CHANGED_KEYS):
        text = "{} will be left out: {}. The share, policies, copies or kits have changed since the request."
        names = joined(quoted(key["name"]) for key in changed)
        yield caution(
            format_html(text, counted(len(changed), "key"), names), "Make a new request for the keys left out."
        )
    for entry, (_, risk) in UNUSUAL.items():
        if entry in statement and entry not in without:
            yield risk._replace(text=f"{risk.text}: {counted(_number(statement[entry]), 'key')}.")


def planned_move_warnings(statement: Statement) -> Iterator[Risk]:
    """Yield the warnings about a move through one vertex. A leaver gets none about who signs for whom afterwards."""
    plan = statement["plan"]
    role = plan["role"]
    for risk in planned_risks(plan):
        warning = warning_of(risk, role, listed)
        if risk.kind == RiskKind.ABSENT:  # a joiner has only the initiator's word for these names
            warning = warning._replace(text=absent_text(plan, joins=role == "joins"))
        yield warning
    yield from move_warnings(statement, without=(OTHER_SIZE,) if role == "stays" else (OTHER_SIZE, NO_RULES))
    yield from loss_warnings(statement)
    if plan["callers"].get("sign_anything"):
        yield _waiver(plan["callers"]["joining"])
    if "terms" in statement:
        yield from terms_warnings(statement)
    if role != "leaves":
        yield from forecast_warnings(statement)


def taken_policies(statement: Statement) -> list[Mapping[str, Any]]:
    """Return those of a statement's policies that apply here afterwards, without the rules that are declined."""
    terms = statement.get("terms", {})
    policies = statement["policies"] if terms.get("take_rules", True) else []
    return [policy for policy in without_rules(policies, terms.get("declined_rules", ())) if policy["rules"]]


def terms_warnings(statement: Statement) -> Iterator[Risk]:
    """Yield the warnings about the terms on which this vertex takes its first share."""
    terms, keys = statement["terms"], len(statement["plan"]["keys"])
    for problem in terms["problems"]:
        text = in_console_words(without_field(problem))
        yield caution(f"These settings can't be approved: {text}.", "Change the settings below.")
    for reason in terms.get("conflicts", ()):
        text = f"Under these rules you could never sign: {reason}."
        yield caution(text, "Decline one of them in the settings.")
    if terms["callers_sign_anything"] and terms["callers"]:
        yield _waiver(terms["callers"])
    if statement["policies"] and not terms["take_rules"]:
        yield caution("The other holders' rules won't apply here.", "Check that your own policy is strict enough.")
    yield from _only_signed_by(statement)
    if issued := terms.get("api_keys_of_owner"):
        yield caution(
            format_html(
                "The owner {} has API keys, whose holders can ask for signatures. They were given to: {}.",
                bold(terms["owner"]),
                ", ".join(sorted(set(issued.values()))),
            ),
            "Choose another owner if they should not use this key.",
        )
    if (closed := terms["keys_without_callers"]) and not only_asks_itself(statement["plan"]):
        which = f": {closed} of {keys} keys" if closed < keys else ""
        advice = "To accept some, change the settings: tick the peers, and choose a policy that checks what is signed."
        yield caution(f"You won't accept signing requests from any peer{which}.", advice)
    if not any(terms[field] and terms[field]["rules"] for field in ("policy", "default_policy")):
        some = _number(statement[NO_RULES]) if NO_RULES in statement else 0
        if without := some if taken_policies(statement) else keys:
            what = "your API user can sign" if closed else "is signed"
            which = "this key" if keys == 1 else f"{without} of these {keys} keys"
            yield caution(f"No rule limits what {what} with {which}.", "Choose a policy with limits.")
    if terms["keys_a_day"]:
        yield caution(
            "This is a standing approval: more keys like this one will be created without asking an operator. Limits "
            "apply per key, unless the rule counts all keys together.",
            "Keep the number of keys low.",
        )


def forecast_warnings(statement: Statement) -> Iterator[Risk]:
    """Yield the warnings about vertices that gain signatures with a key, and about those that give or get none.

    None says that something is new, because an absent holder has not stated for whom it signs now.
    """
    plan = statement["plan"]
    forecast = plan.get("outlook", {})

    def others(names: list[str]) -> list[str]:
        return [name for name in names if name != settings.VERTEX_NAME]

    alone = others(forecast.get("new_without_this_vertex", []))
    gaining = others(forecast.get("new_callers") or statement.get("terms", {}).get("new_callers", []))
    together = [name for name in gaining if name not in alone]
    for names, how in ((alone, "without you"), (together, "together with you")):
        if names:
            text = format_html("Afterwards {} could get payments signed {}.", listed(names), how)
            yield caution(text, format_html("Approve only if {} may spend these funds.", listed(names)))
    if names := others(forecast.get("sign_for_all", [])):
        text = format_html("It is not known whose requests {} will sign. It may sign for all holders.", listed(names))
        yield caution(text, "Ask the operators there.")
    if names := others(forecast.get("sign_for_none", [])):
        text = format_html("By default, {} won't accept signing requests from anyone.", listed(names))
        yield note(text, "Ask the operators there to choose who may ask.")
    if plan["initiator"] in forecast.get("without_quorum", ()):
        text = format_html("By default, too few holders will sign for {}.", listed([plan["initiator"]]))
        yield caution(text, "If that company makes the payments, ask the new holders to give it permission.")


def _waiver(callers: list[str]) -> Risk:
    text = format_html("{} can get anything signed that no rule refuses.", listed(callers))
    return danger(text, "Reject unless you trust them with all funds.")


def _only_signed_by(statement: Statement) -> Iterator[Risk]:
    """Yield the warning if a key can get a policy in which only `signed_by` judges what is signed."""
    terms = statement["terms"]
    own = [terms[field] for field in ("policy", "default_policy") if terms[field]]
    repeated, own_rules = RepeatedRules([*own, *statement["policies"]]), [r for policy in own for r in policy["rules"]]
    taken = [policy["rules"] for policy in taken_policies(statement)] or [[]]
    if len(statement["plan"]["keys"]) == 1:  # it gets all of them
        taken = [list(chain(*taken))]
    for rules in taken:
        yield from unchecked_warnings({"rules": own_rules + rules}, repeated)


def _number(names: str) -> int:
    """Return the number with which a statement's list of keys begins."""
    return int(names.partition(":")[0])
