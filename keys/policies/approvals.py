"""Approval of calls by operators. An API user or a peer makes a call, operators approve it, the caller repeats it.

The rule `operator_approval` requires one operator. Giving a share or a key to another holder, or deleting a share in
use, requires two.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from keys import clock
from keys.models import Key, Rule
from keys.policies.approval_life import is_in_force
from keys.policies.call_decisions import Futile, PassCall
from keys.policies.request import GuardedCall
from keys.policies.statements import REPLACES, shown_arguments
from keys.shares.generations import recent_share_ids
from mpc.hashing import TH
from vertex.errors import ApiError

State = Decision.State
MAX_OPEN = 100  # maximum number of calls of one user or peer that wait for operators
WITHDRAWN_COUNT = timedelta(minutes=10)
SHARE_BACKUP = "share_backup"  # the kind of decision about an operator's backup. Its subject is the share's id


class NotApproved(Exception):
    """The error for a call that operators have not approved.

    `decision` is the id of the pending or rejected decision about the call, or None if there is none. `waits` is true
    if that decision is pending.
    """

    def __init__(self, reason: str, decision: UUID | None = None, *, waits: bool = False) -> None:
        super().__init__(reason)
        self.decision, self.waits = decision, waits


class Rejected(NotApproved):
    """The error for a call that an operator has rejected recently."""

    def __init__(self, decision: UUID) -> None:
        super().__init__("an operator rejected this request", decision)


def check_not_rejected(call: GuardedCall, rule: Rule) -> None:
    """Raise Rejected if an operator has recently rejected this call under this rule."""
    if (last := _last(call, rule)) is not None and last.state == State.REJECTED and is_in_force(last):
        raise Rejected(last.id)


def find_approval(call: GuardedCall, rule: Rule | None = None) -> Decision:
    """Return the decision by which operators have approved this call.

    Raise NotApproved if they have not decided yet, have rejected the call, or approved it too long ago.
    """
    last = _last(call, rule)
    if last is not None and last.state == State.PROPOSED:
        raise NotApproved(_advice_while_waiting(call, rule, last.id), last.id, waits=True)
    if last is None or not is_in_force(last):
        raise NotApproved("an operator must approve" if rule is not None else "two operators must approve")
    if last.state == State.REJECTED:
        raise Rejected(last.id)
    return last


def _advice_while_waiting(call: GuardedCall, rule: Rule | None, decision: UUID) -> str:
    if rule is not None:  # programs that use `/approvals` read the id from this text
        waits = f"it waits for an operator's approval {decision}; repeat the call once that is given"
    elif call.action == "reshare":
        waits = f"this vertex's operators must first approve the new quorum, decision {decision}"
        return f"{waits}. Once they have, all parties must repeat their requests in a new room"
    else:
        waits = f"the call waits for operators, decision {decision}: repeat it once they have approved"
    return f"{waits}, in a new room if it uses one"


def request_approval(call: GuardedCall, rule: Rule | None = None, *, instead_of: Sequence[Rule] = ()) -> None:
    """Raise NotApproved if operators have not approved this call.

    If there is no pending or recent decision about the call, ask operators for one. `instead_of`: the rules that hold
    the call, if two operators must approve it anyway. A rejection under one of these rules still refuses it.
    """
    for replaced in instead_of:
        check_not_rejected(call, replaced)
    try:
        find_approval(call, rule)
    except NotApproved as missing:
        if missing.decision is not None or call.is_operators_backup:  # operators propose that themselves
            raise
    else:
        return
    _check_open(call, at_most=MAX_OPEN - 1)
    try:
        _ask_operators(call, rule, instead_of)
    except Futile as error:
        raise ApiError("share_erased", "this share was erased") from error
    find_approval(call, rule)


@transaction.atomic
def _ask_operators(call: GuardedCall, rule: Rule | None, instead_of: Sequence[Rule]) -> None:
    """Open a decision about a call, unless an equal call has just done so with any share of the key."""
    Key.objects.select_for_update(no_key=True).only("id").get(id=call.share.identity_id)
    arguments = arguments_of(call, rule, instead_of) | shown_arguments(call)
    replaces = REPLACES in arguments.get("shown", {})
    kind, subject = _kind(call, rule), _subject_with_nonce(call, rule) if replaces else subject_of(call, rule)
    if audit.open_proposal(kind=kind, subject=subject) is None:
        audit.request_decision(kind=kind, subject=subject, arguments=arguments, asked_by=call.actor)
        # The decision's event has locked the event log, so this count includes all simultaneous calls before this one.
        _check_open(call, at_most=MAX_OPEN)


def _check_open(call: GuardedCall, *, at_most: int) -> None:
    """Raise NotApproved if the caller has more open decisions than this.

    A peer's withdrawn decisions count for a while. Otherwise it could ask and withdraw without end.
    """
    counted = Q(state=State.PROPOSED)
    if peer := call.origin.get("peer"):
        counted |= Q(state=State.VOID, created_at__gt=timezone.now() - WITHDRAWN_COUNT)
    if Decision.objects.filter(counted, asked_by=call.actor).count() > at_most:
        caller = f"the peer {peer}" if peer else call.asker or "this user"
        raise NotApproved(f"{MAX_OPEN} requests from {caller} are already awaiting approval; retry this one later")


def use_approval(call: GuardedCall, rule: Rule | None = None) -> Decision:
    """Mark the approval of this call as used, so that it is valid only once. Raise NotApproved if there is none.

    Call this in the transaction in which the call takes effect.
    """
    if not audit.use_decision(decision := find_approval(call, rule), actor=call.actor):
        raise NotApproved("another request has used the approval: retry this one to ask for a new approval")
    return decision


def arguments_of(call: GuardedCall, rule: Rule | None, instead_of: Sequence[Rule] = ()) -> dict[str, Any]:
    """Return the arguments of the decision about a call. `rule_id` and `room` are only for `/approvals`."""
    approved = call if rule is not None else call.for_two_operators
    arguments: dict[str, Any] = {
        "key_id": str(call.share.id),
        "action": call.action,
        "request": approved.without_room,
        "rule": rule.name if rule is not None else None,
        "api_key": approved.api_key if rule is None else "",
        **call.origin,
    }
    if call.signed_by:
        arguments["signed_by"] = list(call.signed_by)
    if call.not_after is not None:  # no call keeps an approval valid for longer than a proposal stays open
        arguments["not_after"] = max(0, min(call.not_after, int((clock.now() + audit.PROPOSAL_LIFE).timestamp())))
    holding = rule or next(iter(instead_of), None)
    return arguments if holding is None else arguments | {"rule_id": str(holding.id), "room": call.room}


def subject_of(call: GuardedCall, rule: Rule | None, share_id: UUID | None = None) -> str:
    """Return the subject of the decision about a call, by which the same caller's repeated call finds it.

    With `share_id`, return the subject of a stored decision that names one share instead of the key.
    """
    call = call if rule is not None else call.for_two_operators
    digest = call.digest if share_id is None else call.digest_about(share_id)
    by = rule.id.bytes if rule is not None else call.api_key.encode()
    return TH("asked", by, digest, *(name.encode() for name in call.origin.values())).hex()


def _subject_with_nonce(call: GuardedCall, rule: Rule | None) -> str:
    """Return the subject of the decision about a speed-up. Another nonce would pay again, and can't find it."""
    subject = subject_of(call, rule)
    return TH("asked nonce", subject.encode(), call.approval_id).hex() if "payment" in call.request else subject


def _kind(call: GuardedCall, rule: Rule | None) -> str:
    return PassCall.name if rule is not None else call.action


def _last(call: GuardedCall, rule: Rule | None) -> Decision | None:
    if call.is_operators_backup:
        return audit.last_decision(kind=SHARE_BACKUP, subject=str(call.share.id))
    in_force = 2 * audit.PROPOSAL_LIFE + timedelta(seconds=settings.VERTEX_APPROVAL_LIFE)
    shares = recent_share_ids(call.share, in_force) if call.action == "sign" else []
    aliases = [_subject_with_nonce(call, rule), *(subject_of(call, rule, share_id) for share_id in shares)]
    return audit.last_decision(kind=_kind(call, rule), subject=subject_of(call, rule), aliases=aliases)
