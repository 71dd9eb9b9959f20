"""The rules that apply to a key, and what they demand of a call.

Both `check` and `dry_runs` ask these functions, so that a dry run can't disagree with the real check.
"""

from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from keys.models import KeyShare, Policy, Rule
from keys.policies import approvals, counts, queries
from keys.policies.approvals import NotApproved, Rejected
from keys.policies.builtin import KINDS
from keys.policies.counts import Usage
from keys.policies.request import GuardedCall


class Binding(NamedTuple):
    """A rule, the policy that has it, and the time at which the database returned both."""

    policy: Policy
    rule: Rule
    now: datetime


def bindings_of(share: KeyShare, *, lock: bool = False) -> list[Binding]:
    """Return the rules of a key's policy and of its user's, ordered by the names of policies and rules.

    With ``lock``, nobody can change the policies or give the user another one until the commit.
    """
    if share.policy_id is None and (queries.lock_user(share.user_id) if lock else share.user.default_policy_id) is None:
        return []
    if lock:
        queries.lock_policies_later(share.policy_id, share.user_id)
    return [Binding(*row) for row in queries.rules_of_policies(share.policy_id, share.user_id)]


def each_rule_once(bindings: Iterable[Binding], *, external: bool) -> list[Binding]:
    """Return one binding of each external or each built-in rule, always in the same order."""
    found = {binding.rule.pk: binding for binding in bindings if (binding.rule.kind == Rule.EXTERNAL) == external}
    return [found[identifier] for identifier in sorted(found)]


def refusal_of(call: GuardedCall, binding: Binding) -> str | None:
    policy, rule, now = binding
    if rule.kind == Rule.EXTERNAL:
        return None
    if call.action != "reshare" and not call.is_operators_backup and _escapes_rule(call, binding):
        fault = f"{call.action} could bypass this rule, and policy {policy.name} doesn't allow {call.action}"
        other_way = ", or back up the share on the key's page" if call.action == "backup" else ""
        return f"{fault}. Operators can replace it with a policy that lists {call.action} in `allows`{other_way}"
    return KINDS[rule.kind].refusal(call, rule.parameters, now)


def _escapes_rule(call: GuardedCall, binding: Binding) -> bool:
    """Return whether a call gives the key to a holder who could sign without this rule.

    Return False if the policy explicitly allows such calls.
    """
    policy, rule, _ = binding
    if call.action not in Policy.GRANTED or call.action in policy.allows:
        return False
    return KINDS[rule.kind].binds_signatures(call, rule.parameters)


def needs_operators(call: GuardedCall) -> bool:
    """Return whether the call is a reshare that the key's policies don't explicitly allow, or the key has none.

    Operators must approve it first, because nothing takes a share back once it is dealt.
    """
    if call.action != "reshare":
        return False
    share = call.share
    return bool(share.received_policies) or not queries.all_allow(call.action, share.policy_id, share.user_id)


def usages_of(call: GuardedCall, bindings: Iterable[Binding]) -> list[Usage]:
    """Return the parts of limits and the approvals that the call needs, unless it is a repetition."""
    return [
        Usage(call, rule, claim, int(now.timestamp()))
        for _, rule, now in each_rule_once(bindings, external=False)
        for claim in KINDS[rule.kind].claims(call, rule.parameters)
    ]


def is_approved(usage: Usage) -> bool:
    """Return whether an operator has approved the call, or an equal signature. Raise NotApproved after a rejection."""
    try:
        approvals.find_approval(usage.call, usage.rule)
    except Rejected:
        raise
    except NotApproved:
        # Read this last, because an equal request may have used the approval a moment ago.
        return counts.is_repetition(usage)
    return True
