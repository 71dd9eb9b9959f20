"""Rules and policies as sentences. They may come from other companies, so no function here raises an error for them."""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from vertex_input.characters import escaped
from vertex_input.repeated_rules import RepeatedRules

from console.toolkit.wording.labels import whole
from console.toolkit.wording.rule_kinds import SENTENCES, Labelled, Listing, actions_text, joined
from console.toolkit.wording.transfers import TRANSFERS, transfer_sentences
from keys.address_book.book import Book
from keys.models import KeyShare, Policy, Rule
from keys.policies.builtin import KINDS
from keys.policies.external import ALGORITHMS, check_key
from keys.policies.request import ACTIONS, GuardedCall
from keys.policies.signed_by import SignedBy
from vertex.errors import ApiError

KNOWN_KINDS = {*SENTENCES, TRANSFERS}
_ADDRESS = re.compile(r'"(0x[0-9a-fA-F]{40}|(?:bc|tb|bcrt)1[0-9a-z]{39,59}|[1-9A-HJ-NP-Za-km-z]{26,44})"')
_OPEN_VALUES, _OPEN_CHARACTERS = 5, 240  # a longer list is folded
_MALFORMED = (ApiError, AttributeError, LookupError, RecursionError, TypeError, ValueError)


def book_for(content: Any) -> Book:
    """Return the names of the addresses in rules or policies, even malformed ones. Make at most one query."""
    return Book.of(_ADDRESS.findall(_raw(content)))


def rule_sentences(kind: str, parameters: Mapping[str, Any]) -> list[str]:
    """Return all that a rule enforces, as plain text. A sentence that ends with a list is a `Listing`.

    For an unknown kind or invalid parameters, return one sentence that states this and has the parameters as JSON.
    """
    checked = _checked(kind, parameters)
    bypasses = _bypass_sentences(_bypasses(kind, checked), "this rule", grants_known=False)
    return [*_own_sentences(kind, parameters, checked, book_for(checked)), *bypasses]


def policy_html(
    content: Mapping[str, Any],
    repeated: RepeatedRules | None = None,
    *,
    url: str = "",
    links: Mapping[str, str] | None = None,
    book: Book | None = None,
) -> SafeString:
    """Return a policy's name, rules and grants as HTML. `content` is a result of `content_of`, or a received policy.

    `repeated` has the parameters of rules with `same_as`, if another policy writes them out. `url` is the address of
    the policy's page, and `links` has those of the rules' pages, by the rules' names. For several
    policies, pass one `book` from `book_for`.
    """
    try:
        rules, overall = policy_sentences(content, repeated, book)
        name = _name_html(content["name"], url)
    except _MALFORMED:
        return sentences_html([Listing("This vertex can't read this policy:", [_raw(content)])])
    shown = format_html_join(
        "",
        '<div class="vx-rule"><p>Rule {}</p>{}</div>',
        ((_name_html(rule, (links or {}).get(rule, "")), sentences_html(sentences)) for rule, sentences in rules),
    )
    return format_html('<div class="vx-policy"><p>Policy {}</p>{}{}</div>', name, shown, sentences_html(overall))


def policy_sentences(
    content: Mapping[str, Any], repeated: RepeatedRules | None = None, book: Book | None = None
) -> tuple[list[tuple[str, list[str]]], list[str]]:
    """Return the name and the sentences of each rule of a well-formed policy, and the sentences about the whole."""
    rules, bypasses, judged = [], set[str](), False
    written = [_written_out(given, content, repeated) for given in content["rules"]]
    book = book_for(written) if book is None else book
    for rule in written:
        kind = rule["kind"]
        if "parameters" in rule:
            checked = _checked(kind, rule["parameters"])
            sentences = _own_sentences(kind, rule["parameters"], checked, book)
            bypasses |= _bypasses(kind, checked)
            judged |= checked is not None and (kind == Rule.EXTERNAL or KINDS[kind].judges_content(checked))
        else:
            lead = f"This rule of kind {_raw(kind)} repeats another rule's parameters, which have this SHA-256 hash:"
            sentences = [Listing(lead, [str(rule["same_as"])])]
        rules.append((str(rule["name"]), sentences))
    bypasses -= set(content.get("allows", ()))
    overall = [*_without_rules(content), *_bypass_sentences(bypasses, "these rules", grants_known="allows" in content)]
    return rules, [*signed_by_warnings({"rules": written}), *overall, *_grant_sentences(content, judged=judged)]


def signed_by_warnings(content: Mapping[str, Any], repeated: RepeatedRules | None = None) -> Iterator[str]:
    """Yield a warning if rules `signed_by` are the only ones of a well-formed policy that judge what is signed."""
    listed = [_written_out(rule, content, repeated) for rule in content["rules"]]
    others = (rule for rule in listed if rule["kind"] != SignedBy.name)
    if any(rule["kind"] == SignedBy.name for rule in listed) and not any(map(_judges, others)):
        yield "The keys that sign requests can get anything signed under this policy: no other rule checks messages."


def is_ordinary(content: Mapping[str, Any], repeated: RepeatedRules | None = None) -> bool:
    """Return whether a page may fold a policy away: readable rules check messages, and nothing evades them."""
    try:
        rules = [_written_out(rule, content, repeated) for rule in content["rules"]]
        is_readable = all(_checked(rule["kind"], rule.get("parameters")) is not None for rule in rules)
        checks = any(_judges(rule) for rule in rules if rule["kind"] != SignedBy.name)
    except _MALFORMED:
        return False
    return is_readable and checks and not any(map(content.get, ("missing", "allows", "callers_sign_anything")))


def limits_every_payment(content: Mapping[str, Any], repeated: RepeatedRules) -> bool:
    """Return whether an ordinary policy counts all that it allows against daily limits, and calls no server."""
    rules = [_written_out(rule, content, repeated) for rule in content["rules"]]
    transfers = (KINDS[TRANSFERS].validated(rule["parameters"]) for rule in rules if rule["kind"] == TRANSFERS)
    counting = (given for given in transfers if not allows_uncounted(given))
    is_limited = any(all("max_per_day" in asset for asset in given["assets"]) for given in counting)
    return is_limited and all(rule["kind"] != Rule.EXTERNAL for rule in rules)


def allows_uncounted(parameters: Mapping[str, Any]) -> bool:
    """Return whether a rule `transfers` or `ethereum` allows calls or messages that can send what no limit counts."""
    return parameters.get("texts") == "any" or any(map(parameters.get, ("calls", "typed_data", "calldata")))


def _judges(rule: Mapping[str, Any]) -> bool:
    kind, checked = rule["kind"], _checked(rule["kind"], rule.get("parameters"))
    return checked is not None and (kind == Rule.EXTERNAL or KINDS[kind].judges_content(checked))


def sentences_html(sentences: Iterable[str], *, folded: bool = True) -> SafeString:
    """Return sentences as a list in HTML. Long lists of values are complete, but by default folded."""
    items = format_html_join("", "<li>{}</li>", ((_sentence_html(sentence, folded),) for sentence in sentences))
    return format_html('<ul class="vx-sentences">{}</ul>', items) if items else items


def _checked(kind: str, parameters: Any) -> dict[str, Any] | None:
    """Return parameters as this vertex would store them, or None if it can't enforce such a rule."""
    try:
        if kind != Rule.EXTERNAL:
            return KINDS[kind].validated(parameters)
        check_key(parameters["pubkey"], parameters["jwt_alg"])
        complete = set(parameters) == {"url", "pubkey", "jwt_alg"} and isinstance(parameters["url"], str)
        return dict(parameters) if complete and parameters["jwt_alg"] in ALGORITHMS else None
    except _MALFORMED:
        return None


def _own_sentences(kind: str, parameters: Any, checked: Mapping[str, Any] | None, book: Book) -> list[str]:
    if checked is not None:
        return list(transfer_sentences(checked, book) if kind == TRANSFERS else SENTENCES[kind](checked))
    if isinstance(kind, str) and kind in KNOWN_KINDS:
        return [Listing(f"This rule of kind {_raw(kind)} has invalid parameters:", [_raw(parameters)])]
    return [Listing(f"This vertex doesn't know rules of kind {_raw(kind)}. The parameters are:", [_raw(parameters)])]


def _bypasses(kind: str, checked: dict[str, Any] | None) -> set[str]:
    """Return the actions that would give the key to a holder whom this rule doesn't bind."""
    if checked is None or kind == Rule.EXTERNAL:
        return set()
    calls = (GuardedCall(KeyShare(), action, {}) for action in ACTIONS if action in Policy.GRANTED)
    return {call.action for call in calls if KINDS[kind].binds_signatures(call, checked)}


def _bypass_sentences(actions: Collection[str], rules: str, *, grants_known: bool) -> Iterator[str]:
    unless = "" if grants_known else ", unless the policy allows them"
    if refused := set(actions) - {"reshare"}:
        yield f"{actions_text(refused).capitalize()} could bypass {rules}, so API users can't request them{unless}."
    if "reshare" in actions:
        yield f"Reshares could bypass {rules}, so operators must approve them{unless}."


def _without_rules(content: Mapping[str, Any]) -> Iterator[str]:
    if "missing" in content:
        yield f"Its rules are unknown: {content['missing']}."
    elif not content["rules"]:
        # Only a policy that another party sent lacks `allows`, and no party sends a policy that has no rules.
        yield "It has no rules, so it refuses nothing." if "allows" in content else "Its rules have not arrived."


def how_often(days: int | None) -> str:
    """Return a schedule as the words after "refreshed"."""
    return "only on request" if days is None else "every day" if days == 1 else f"every {days} days"


def _grant_sentences(content: Mapping[str, Any], *, judged: bool) -> Iterator[str]:
    if allows := content.get("allows"):
        granted = actions_text(allows).capitalize()
        yield f"{granted} may bypass its rules about signatures: the key's next holder can sign without them."
    if content.get("confirms_deletion"):
        yield "As a key's own policy, it lets old shares be erased without an operator."
    elif content.get("confirms_refresh"):
        yield (
            "As a key's own policy, it requires operators to confirm the deletion of an old share, except in a refresh."
        )
    elif "confirms_deletion" in content:
        yield "As a key's own policy, it requires operators to confirm each deletion of an old share."
    if days := content.get("refresh_every_days"):
        yield f"Its keys are refreshed {how_often(days)}."
    if callers := content.get("callers"):
        noun = "peers" if len(callers) > 1 else "peer"
        peers = f"The {noun} {joined(callers)} may ask for signatures"
        if content.get("callers_sign_anything"):
            yield f"{peers} of anything that no rule refuses. No rule has to check what is signed."
        else:
            yield f"{peers}." if judged else f"{peers}, once a rule of this policy checks what is signed."


def _written_out(
    rule: Mapping[str, Any], content: Mapping[str, Any], repeated: RepeatedRules | None
) -> Mapping[str, Any]:
    """Return a rule with the parameters that its `same_as` names. Return it unchanged if they are unknown."""
    if "parameters" in rule:
        return rule
    known = repeated if repeated is not None and repeated.knows(rule) else RepeatedRules([content])
    written: Mapping[str, Any] = known.whole({"rules": [rule]})["rules"][0] if known.knows(rule) else rule
    return written


def _name_html(name: str, url: str) -> SafeString:
    if url:
        return format_html('<a class="vx-link vx-name" href="{}">{}</a>', url, printable(name))
    return format_html('<b class="vx-name">{}</b>', printable(name))


def _sentence_html(sentence: str, folded: bool) -> SafeString | str:
    if not isinstance(sentence, Listing):
        return printable(sentence)
    values = format_html_join("", "<li>{}</li>", ((_value_html(value),) for value in sentence.values))
    is_short = len(sentence.values) <= _OPEN_VALUES and sum(map(len, sentence.values)) <= _OPEN_CHARACTERS
    if is_short or not folded:
        return format_html("{} <ul>{}</ul>", printable(sentence.lead), values)
    return format_html("<details><summary>{}</summary> <ul>{}</ul></details>", printable(sentence.lead), values)


def _value_html(value: str) -> SafeString:
    if not isinstance(value, Labelled):
        return whole(printable(value))
    return format_html("<bdi>{}</bdi> {}", printable(value.label), whole(value.value) if value.value else "")


def printable(text: Any) -> str:
    """Return a text with escapes for the characters that are invisible, or that reorder the text around them."""
    return escaped(str(text))


def _raw(value: Any) -> str:
    try:
        return json.dumps(value, default=lambda item: dict(item) if isinstance(item, Mapping) else repr(item))
    except (RecursionError, TypeError, ValueError):
        return "(not JSON, or nested too deeply)"
