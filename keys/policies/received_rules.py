"""Policies made from the rules that the parties of an old quorum sent in a reshare.

Rules merged from several old parties can exceed a key's size limit. They still apply, but don't fit into another
reshare, so a move skips the key until its policy is shortened.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any
from uuid import UUID

import msgspec
from django.db import transaction
from django.db.models import Exists, OuterRef, Q
from vertex_input.repeated_rules import RepeatedRules

from audit import services as audit
from keys.chains.rule_sets import names
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies.attaching import attach_to_keys, with_other_attempts
from keys.policies.builtin import KINDS
from keys.policies.changes import lock_key, lock_keys, lock_rules
from keys.policies.conflicts import conflict
from keys.policies.content import why_missing
from keys.policies.editing import check_server, policy_store, rule_store
from keys.shares.permissions import POLICY_LOST
from keys.validation.name_forms import shortened
from vertex.errors import ApiError

# What earlier moves have put before a rule's name: an `about`, which ends with an id, and the rule's number.
_EARLIER_MOVES = re.compile(r"\A.*(\([0-9a-f]{12}\.\d+\)|-[0-9a-f]{4}-[0-9a-f]{12}( \d+)?) \d+: ")


@transaction.atomic
@audit.recorded_last()
def received_rules_attach(*, key_id: UUID, actor: str) -> Policy:
    """Create a policy with a share's present rules and those that the old quorum's parties sent, and attach it.

    One person may do this, because the new policy allows nothing that the present policy refuses.
    """
    share = lock_key(key_id)
    if not share.received_policies:
        raise ApiError("policy_not_found", "this key has no received rules waiting to be attached")
    if share.has_lost_policy:
        raise ApiError("policy_not_found", f"{POLICY_LOST} with attach-policy-to-key")
    for passed in share.received_policies:
        if not passed["rules"]:  # without them, the new policy would allow what the old quorum refused
            text = f'the old quorum\'s policy "{passed["name"][:200]}" was not received: {why_missing(passed)}'
            raise ApiError("policy_not_found", f"{text}. Create it here, and use attach-policy-to-key")
    policy = _received_policy(str(key_id), share.received_policies, share, {}, actor)
    attach_to_keys(with_other_attempts(share), policy, actor)
    return policy


@transaction.atomic
@audit.recorded_last()
def rules_attach_before_joining(
    *, about: str, received: Sequence[Mapping[str, Any]], keys: Iterable[UUID], made: dict[bytes, Rule], actor: str
) -> None:
    """Create a policy with rules of an old quorum, and attach it to keys that will join that quorum.

    The keys must have the same policy, whose rules the new policy has too. Call this after operators have approved the
    received rules. `about` (an id) makes the names of policy and rules unique. Pass the same `made`, at first empty, to
    all calls of a move, so that a rule of many policies is stored once.
    """
    joining = lock_keys(list(keys))
    attach_to_keys(joining, _received_policy(about, received, joining[0], made, actor), actor)


def _received_policy(
    about: str, received: Sequence[Mapping[str, Any]], share: KeyShare, made: dict[bytes, Rule], actor: str
) -> Policy:
    """Create a policy with the rules of a key's policy and those that other parties sent."""
    held, default = (
        list(attached.rules.all()) if attached else [] for attached in (share.policy, share.user.default_policy)
    )
    policy, known = Policy(name=f"received with {about}"), [*shared_rules(share.user), *default]
    policy.refresh_every_days = share.policy.refresh_every_days if share.policy else None
    return policy_with_rules(policy, about=about, held=held, known=known, received=received, made=made, actor=actor)


def shared_rules(owner: ApiUser, senders: Collection[str] = ()) -> list[Rule]:
    """Return the rules with one limit for all their keys, which an equal received rule must not duplicate.

    These are the rules of the owner's keys, and those from earlier requests of the `senders` (fingerprints).
    Equal rules of other companies stay apart, because one company could use up the other's limit.
    """
    related = Q(Exists(KeyShare.objects.filter(user=owner, policy__rules=OuterRef("pk"))))
    related |= Q(received_from__in=list(senders))
    return list(Rule.objects.filter(related, parameters__daily_limit_of="policy").order_by("-created_at"))


def policy_with_rules(
    policy: Policy,
    *,
    about: str,
    held: Sequence[Rule],
    known: Sequence[Rule] = (),
    received: Sequence[Mapping[str, Any]],
    made: dict[bytes, Rule],
    actor: str,
) -> Policy:
    """Store a new policy with the rules `held` and those that other parties sent. Add new rules to ``made``.

    A rule in `held`, `known` or `made` replaces an equal one that was sent. The policy may be larger than a new one, or
    let a key never sign, because no rule of the old quorum may be lost.
    """
    present = {_effect(rule.kind, rule.parameters): rule for rule in (*known, *held)}
    rules: dict[bytes, Rule] = {}
    for number, given in enumerate(rule for received_policy in received for rule in received_policy["rules"]):
        effect = _effect(given["kind"], given["parameters"])
        if effect not in rules:
            name = shortened(f"{about} {number}: {_EARLIER_MOVES.sub('', given['name'])}", 200)
            rules[effect] = present.get(effect) or made.get(effect) or _received_rule(name, given, actor)
    policy_store(policy, lock_rules(rule.id for rule in (*held, *rules.values())), actor)
    made.update({effect: rule for effect, rule in rules.items() if effect not in present})
    return policy


def why_unusable(given: Mapping[str, Any]) -> str:
    """Return the reason why this vertex can't store a rule that another party sent, or empty text."""
    try:
        _usable_parameters(given)
    except ApiError as error:
        return error.message
    return ""


def without_rules(policies: Iterable[Mapping[str, Any]], rule_ids: Collection[str]) -> list[Mapping[str, Any]]:
    """Return each of these policies without the rules that have one of these ids (`RepeatedRules.id_of`)."""
    if not rule_ids:
        return list(policies)
    ids, unwanted = RepeatedRules([]), set(rule_ids)
    return [
        {**policy, "rules": [rule for rule in policy["rules"] if ids.id_of(rule) not in unwanted]}
        for policy in policies
    ]


def merged_conflict(rules: Iterable[Mapping[str, Any]], scheme: str | None) -> str | None:
    """Return why a key could never sign under the rules of several parties, or None. Their names must differ.

    Rules that this vertex can't use are skipped. Unlike in one policy, a rule that forbids signing is a conflict,
    because the party that has it has decided that only for itself.
    """
    usable = []
    for rule in rules:
        if rule["kind"] in KINDS:
            with suppress(ApiError):
                usable.append({**rule, "parameters": _usable_parameters(rule)})
    actions = (rule for rule in usable if rule["kind"] == "allowed_actions")
    if forbidding := [rule for rule in actions if "sign" not in rule["parameters"]["actions"]]:
        return f"no signature satisfies {names(forbidding)}"
    return conflict(usable, scheme)


def _effect(kind: str, parameters: Mapping[str, Any]) -> bytes:
    """Return bytes that are equal for rules that refuse the same calls."""
    return msgspec.json.encode([kind, parameters], order="deterministic")


def _received_rule(name: str, given: Mapping[str, Any], actor: str) -> Rule:
    return rule_store(name, given["kind"], _usable_parameters(given), actor)


def _usable_parameters(given: Mapping[str, Any]) -> dict[str, Any]:
    if given["kind"] == Rule.EXTERNAL:
        wanted = {field: str(given["parameters"].get(field, "")) for field in ("url", "pubkey", "jwt_alg")}
        check_server(**wanted)
        return wanted
    if given["kind"] not in KINDS:
        raise ApiError("bad_request_params", f"this vertex has no rules of kind {given['kind']}: upgrade it first")
    return KINDS[given["kind"]].validated(given["parameters"])
