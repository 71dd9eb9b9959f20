"""Checks before a change of policies: each key's rules must fit into a reshare, and must let the key sign.

Only a change that causes such a fault is refused. Policies that have it already, because they were stored unchecked or
other parties sent them, go on working and can get more rules.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies.callers import check_attachable
from keys.policies.conflicts import conflict
from keys.policies.content import LIMIT, content_of, content_of_rule, rules_size
from mpc.wire import MAX_RULES_BYTES
from vertex.errors import ApiError

Content = Mapping[str, Any]  # a policy's name and rules
_ANY_SCHEME = None  # for a policy without keys


def check_new_policy(name: str, rules: Iterable[Rule]) -> None:
    """Raise ApiError if a policy with these rules would be too large, or would let no key sign."""
    policy = {"name": name, "rules": list(map(content_of_rule, rules))}
    _check_size([policy], "this policy")
    _check_signs([], [policy], _ANY_SCHEME, "a key with this policy")


def check_added_rule(policy: Policy, rule: Rule) -> None:
    """Raise ApiError if one more rule makes a policy too large, or keeps one of its keys from ever signing."""
    before = content_of(policy)
    after = before | {"rules": [*before["rules"], content_of_rule(rule)]}
    keys = KeyShare.objects.filter(Q(policy=policy) | Q(user__default_policy=policy))
    cases: list[tuple[list[Content], str | None, str]] = [([], _ANY_SCHEME, "a key with this policy")]
    for share in _one_of_each_kind(keys):
        others = _contents({share.policy_id, share.user.default_policy_id} - {policy.id})
        cases.append((others, share.scheme, f"key {share.id}"))
    for others, scheme, holder in cases:
        if rules_size([before, *others]) <= MAX_RULES_BYTES:
            _check_size([after, *others], holder)
        _check_signs([before, *others], [after, *others], scheme, holder)


def check_policy_of_key(share: KeyShare, policy: Policy | None) -> None:
    """Raise ApiError if a key can't have this policy beside its user's default policy."""
    if policy is not None:
        check_attachable(policy)
        _check_beside(content_of(policy), share.user.default_policy_id, share)


def check_rules_of_new_key(user: ApiUser, scheme: str, policy: Policy | None) -> None:
    """Raise ApiError if a key that is still to be made could not sign with this policy's rules and its user's."""
    check_new_key(user, scheme)
    if policy is not None:
        others = _contents([user.default_policy_id])
        _check_signs(others, [content_of(policy), *others], scheme, f"a new {scheme} key")


def check_default_policy(user: ApiUser, policy: Policy | None) -> None:
    """Raise ApiError if one of a user's keys can't have this default policy beside its own policy."""
    if policy is None:
        return
    check_attachable(policy)
    content = content_of(policy)
    _check_signs([], [content], _ANY_SCHEME, "a key with this policy")
    for share in _one_of_each_kind(KeyShare.objects.filter(user=user)):
        _check_beside(content, share.policy_id, share)


def check_new_owner(share: KeyShare, owner: ApiUser) -> None:
    """Raise ApiError if a key can't have this user's default policy beside its own policy."""
    if owner.default_policy is not None:
        _check_beside(content_of(owner.default_policy), share.policy_id, share)


class NeverSigns(ApiError):
    """The error for rules that no request could pass together."""


def check_new_key(user: ApiUser, scheme: str) -> None:
    """Raise ApiError if the user's default policy lets keys sign, but no key of this scheme."""
    if user.default_policy_id is None:
        return
    default = _contents([user.default_policy_id])
    if not conflict(_rules(default), _ANY_SCHEME) and (reason := conflict(_rules(default), scheme)):
        text = f"a new key could never sign under the user's default policy: {reason}"
        raise ApiError("bad_request_params", f"{text}. Use another user, or change that policy")


def _check_beside(policy: Content, other_id: UUID | None, share: KeyShare) -> None:
    others = _contents([other_id])
    if all(rules_size([content]) <= MAX_RULES_BYTES for content in (policy, *others)):
        _check_size([policy, *others], f"key {share.id}")
    _check_signs(others, [policy, *others], share.scheme, f"key {share.id}")


def _check_size(policies: Sequence[Content], holder: str) -> None:
    # The order of two policies changes the size by a few bytes, and either one can be the default policy.
    if (size := max(rules_size(policies), rules_size(policies[::-1]))) > MAX_RULES_BYTES:
        together = " (with its user's default policy)" if len(policies) > 1 else ""
        text = f"the rules of {holder}{together} would take {size:,} bytes as JSON, which exceeds {LIMIT}"
        raise ApiError("bad_request_params", f"{text}. Use fewer rules or shorter lists, or a rule server")


def _check_signs(before: Sequence[Content], after: Sequence[Content], scheme: str | None, holder: str) -> None:
    if (reason := conflict(_rules(after), scheme)) and not conflict(_rules(before), scheme):
        text = f"{holder} could never sign: {reason}. A request must pass every rule, so change or remove one of them"
        raise NeverSigns("bad_request_params", text)


def _one_of_each_kind(shares: QuerySet[KeyShare]) -> QuerySet[KeyShare]:
    """Return one key in use for each combination of scheme, policy and default policy."""
    kind = ("scheme", "policy_id", "user__default_policy_id")
    return shares.exclude(state__in=KeyShare.ENDED).select_related("user").order_by(*kind).distinct(*kind)


def _contents(ids: Iterable[UUID | None]) -> list[Content]:
    return [
        content_of(policy)
        for policy in Policy.objects.filter(id__in=[policy_id for policy_id in ids if policy_id is not None])
    ]


def _rules(policies: Iterable[Content]) -> list[Mapping[str, Any]]:
    return [rule for policy in policies for rule in policy["rules"]]
