"""The differences between two policies, and warnings about what a key or an API user loses by the change."""

from collections.abc import Iterator, Mapping
from typing import Any
from uuid import UUID

from django.db.models import Q
from django.utils import timezone
from django.utils.html import format_html
from vertex_input.repeated_rules import RepeatedRules

from audit.risks import Risk, caution, danger, note
from audit.services import PROPOSAL_LIFE
from console.toolkit.wording.labels import Change, Text, bold, counted, quoted
from console.toolkit.wording.rule_kinds import Listing, actions_text, joined
from console.toolkit.wording.rules import (
    how_often,
    policy_sentences,
    printable,
    sentences_html,
    signed_by_warnings,
)
from keys.models import KeyShare
from keys.policies.schedules import shortest
from reshare.models import Move, MovedKey, Reshare
from reshare.orders.moves import LIFE

Content = Mapping[str, Any]
_NO_POLICY: Content = {"rules": [], "allows": [], "confirms_deletion": False}
_NAMED_VALUES = 3
_COMMITTED = (Reshare.State.COMMITTED, Reshare.State.COMPLETE, Reshare.State.CLEAN)


def _keys_in_open_moves(holder: UUID) -> int:
    """Return how many keys wait to move, given the id of one key or of an API user."""
    now = timezone.now()
    waits = Q(move__state=Move.State.WAITING, move__created_at__gt=now - PROPOSAL_LIFE)
    may_begin = Q(move__state__in=(Move.State.APPROVED, Move.State.PAUSED), move__approved_at__gt=now - LIFE)
    keys = MovedKey.objects.filter(
        Q(share=holder) | Q(share__user=holder),
        waits | may_begin,
        refused="",
        move__plan__ended_at=None,
        share__state__in=(KeyShare.State.ACTIVE, KeyShare.State.RETIRING),
    )
    return keys.exclude(facts__gid="").exclude(attempts__state__in=_COMMITTED).values("share").distinct().count()


def policy_changes(now: Content | None, then: Content | None) -> Iterator[Change]:
    """Yield the names of two results of `content_of`, each of their rules, and their permissions."""
    before, after = _parts(now), _parts(then)
    for label in before | after:
        yield Change(label, before.get(label, "none"), after.get(label, "none"))


def _parts(policy: Content | None) -> dict[Text, Text]:
    if policy is None:
        return {}
    rules, overall = policy_sentences(policy)
    by_rule: dict[Text, Text] = {
        format_html("Rule {}", bold(printable(name))): sentences_html(sentences) for name, sentences in rules
    }
    return {"policy": quoted(printable(policy["name"])), **by_rule, "permissions": sentences_html(overall) or "none"}


def unchecked_warnings(policy: Content, repeated: RepeatedRules | None = None) -> Iterator[Risk]:
    """Yield the warning if only the rule `signed_by` checks what is signed."""
    advice = "Add a rule with limits, unless you trust these keys with all funds."
    return (caution(text, advice) for text in signed_by_warnings(policy, repeated))


def change_warnings(now: Content | None, then: Content | None, *, of_key: bool) -> Iterator[Risk]:
    """Yield the warnings about a change between two results of `content_of`."""
    now, then = now or _NO_POLICY, then or _NO_POLICY
    advice = "Check that the remaining rules are enough." if then["rules"] else "No rule of this policy is left."
    yield from (caution(text, advice) for text in _ended_rules(now, then))
    yield from unchecked_warnings(then)
    if granted := set(then["allows"]) - set(now["allows"]):
        text = f"New permission: {actions_text(granted)} may bypass the rules about signatures."
        yield danger(text, "Grant it only if you trust the key's API user with all funds.")
    if of_key and then["confirms_deletion"] and not now["confirms_deletion"]:
        text = "New permission: old shares are erased without an operator."
        yield caution(text, "Grant it only if nobody needs to check a new quorum first.")
    elif of_key and then.get("confirms_refresh") and not (now.get("confirms_refresh") or now["confirms_deletion"]):
        text = "New permission: in a refresh, old shares are erased without an operator."
        yield note(text, "Grant it if refreshes should run unattended.")
    days_now, days = now.get("refresh_every_days"), then.get("refresh_every_days")
    if shortest(days_now, days) != days:
        text = f"Fewer refreshes: {how_often(days)} instead of {how_often(days_now)}."
        yield caution(text, "Check that this is often enough, because a stolen share is usable until the next one.")
    before, after = (set(policy.get("callers", ())) for policy in (now, then))
    if losing := sorted(before - after):
        yield note(f"{_peers(losing)} can no longer ask for signatures under this policy.", "Tell their operators.")
    if gaining := sorted(after - before):
        text = f"{_peers(gaining)} will be able to ask for signatures under this policy."
        yield caution(text, "Check that you trust them to spend as much as the rules allow.")


def _peers(names: list[str]) -> str:
    return f"The {'peers' if len(names) > 1 else 'peer'} {joined(names)}"


def move_advice(now: Content | None, then: Content | None, *, holder: UUID, of_key: bool) -> Iterator[Risk]:
    """Yield a warning if this change would take keys of a key or an API user (`holder`) out of an open move."""
    is_change = _as_a_move_saw_it(now or _NO_POLICY) != _as_a_move_saw_it(then or _NO_POLICY)
    if is_change and (moving := _keys_in_open_moves(holder)):
        keys = "this key" if of_key else f"{counted(moving, 'key')} of this user"
        text = f"An open reshare includes {keys}. A key whose policy changes is left out of it."
        yield caution(text, "Wait until it ends, or request it again afterwards.")


def _as_a_move_saw_it(policy: Content) -> list[Any]:
    """Return the parts of a policy that are among a move's facts, as in `policies_with_rules`."""
    return [policy[part] for part in ("name", "rules", "allows", "confirms_deletion")] if policy["rules"] else []


def _ended_rules(now: Content, then: Content) -> Iterator[Text]:
    """Yield a warning for each rule whose effect ends, with those of its sentences that no new rule has."""
    kept = [(rule["kind"], rule["parameters"]) for rule in then["rules"]]
    if not (ended := [rule for rule in now["rules"] if (rule["kind"], rule["parameters"]) not in kept]):
        return
    staying = {sentence for _, sentences in policy_sentences(then)[0] for sentence in sentences}
    for name, sentences in policy_sentences({"rules": ended})[0]:
        lost = " ".join(_brief(sentence) for sentence in sentences if sentence not in staying)
        yield format_html("The rule {} is removed.{}", quoted(name), f" This no longer applies: {lost}" if lost else "")


def _brief(sentence: str) -> str:
    if not isinstance(sentence, Listing):
        return printable(sentence)
    more = len(sentence.values) - _NAMED_VALUES
    rest = f" and {more:,} more" if more > 0 else ""
    return printable(f"{sentence.lead} {', '.join(sentence.values[:_NAMED_VALUES])}{rest}.")
