"""Dry runs: why a call would be refused or would wait. They use up nothing, ask no operator and record no refusal."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from keys.models import KeyShare, Policy, Rule
from keys.policies import approvals, counts
from keys.policies.approvals import NotApproved
from keys.policies.bindings import (
    Binding,
    bindings_of,
    is_approved,
    needs_operators,
    refusal_of,
    usages_of,
)
from keys.policies.claims import Approval
from keys.policies.counts import LimitExceeded, Planned
from keys.policies.external import NoServerApproval, ask_server
from keys.policies.request import Action, GuardedCall
from mpc.identity import decode_keygen_id, encode_keygen_id


def explain(*, share: KeyShare, action: Action, fields: Mapping[str, Any]) -> list[tuple[Policy, Rule, str | None]]:
    """Return the reason, if any, why each rule would refuse a call. Rule servers are asked, operators are not."""
    call = GuardedCall.from_fields(share, action, fields)
    return [(binding.policy, binding.rule, _reason_now(call, binding)) for binding in bindings_of(share)]


def awaited_approval(*, share: KeyShare, action: Action, fields: Mapping[str, Any], api_key: str = "") -> str | None:
    """Return why a call would wait for operators whatever its rules say, or None. Operators are not asked.

    `fields` are the unvalidated body of the request. If those of a reshare describe no quorum, no approval covers it.
    """
    if action in ("export", "backup") or (action == "delete" and share.state == KeyShare.State.ACTIVE):
        approved = {"key_id": share.id} | ({"export_to": fields.get("export_to")} if action == "export" else {})
        with suppress(NotApproved):
            approvals.find_approval(GuardedCall.from_fields(share, action, approved, api_key))
            return None
        return f"two operators must approve each request to {'back up' if action == 'backup' else action} this key"
    if not needs_operators(GuardedCall.from_fields(share, action, fields)):
        return None
    with suppress(KeyError, TypeError, ValueError, NotApproved):
        parties = {decode_keygen_id(str(text)) for text in fields["keygen_ids"]}
        role = fields.get("role", "existing")
        parties |= {bytes(share.identity.public)} if role == "existing" else set()
        quorum = {"keygen_ids": list(map(encode_keygen_id, sorted(parties))), "new_threshold": fields["new_threshold"]}
        approvals.find_approval(GuardedCall.from_fields(share, action, {"key_id": share.id, "role": role, **quorum}))
        return None
    return "two operators must approve the new quorum, unless the key has policies that all list reshare in `allows`"


def _reason_now(call: GuardedCall, binding: Binding) -> str | None:
    """Return the reason why one rule would refuse a call now, or None if the call would pass.

    Nothing is counted or used up.
    """
    rule = binding.rule
    try:
        if (reason := refusal_of(call, binding)) is not None:
            return str(reason)
        if rule.kind == Rule.EXTERNAL:
            ask_server(rule, call, dry_run=True)
            return None
        for usage in usages_of(call, [binding]):
            counts.check_limits([usage], Planned())
            if isinstance(usage.claim, Approval) and not needs_operators(call) and not is_approved(usage):
                approvals.find_approval(call, rule)
    except (LimitExceeded, NotApproved, NoServerApproval) as refused:
        return str(refused)
    return None
