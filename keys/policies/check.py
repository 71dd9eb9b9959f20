"""Checks of a call against policies: when the call is made, and again when it takes effect.

All rules of the key's policy and of its user's default policy must pass. Counts and approvals are used up only in the
transaction in which the call takes effect, or when a reshare deals. A repeated signature uses up nothing, but all other
checks apply to it. A peer's call also needs the grant `callers`, which is checked first.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any
from uuid import UUID

from django.db import transaction

from audit import services as audit
from audit.models import Decision
from keys.effects import refused_effects
from keys.models import KeyShare, Rule
from keys.policies import approvals, callers, counts
from keys.policies.approvals import NotApproved, Rejected
from keys.policies.bindings import (
    Binding,
    bindings_of,
    each_rule_once,
    is_approved,
    needs_operators,
    refusal_of,
    usages_of,
)
from keys.policies.claims import Approval
from keys.policies.counts import LimitExceeded, Planned, Usage
from keys.policies.external import NoServerApproval, ServerBusy, ask_server
from keys.policies.request import Action, GuardedCall
from keys.policies.rule_kind import SharedReason
from keys.policies.signed_by import SignedBy, mark_unsigned, with_signers
from keys.sessions.faults import AWAITS_OPERATORS, ExplainedRefusal
from vertex.error_codes import ErrorCode

_BESIDE_CALL = ("asker", "request_signatures", "signed_by")  # a stored permit has these outside `asked`


@dataclass(frozen=True)
class Permit:
    """A record of the checks that a call has passed so far.

    ``operators``: whether two operators must approve the call. ``decided``: whether no further approval is needed,
    as in an approved move. ``approved_until`` maps a rule's id to the time (Unix seconds) at which the approval of
    the rule's server expires. ``servers``: whether rule servers must approve it.
    """

    call: GuardedCall
    operators: bool = False
    decided: bool = False
    approved_until: Mapping[str, int] = field(default_factory=dict)
    servers: bool = False

    def to_data(self) -> dict[str, Any]:
        """Return the permit as JSON data, which is stored with the session."""
        call = {name: getattr(self.call, name) for name in ("action", "request", "extra_data", "api_key")}
        call |= {name: value for name in ("peer", "not_after") if (value := getattr(self.call, name)) not in ("", None)}
        checks = {"operators": self.operators, "decided": self.decided, "servers": self.servers}
        beside = {name: value for name in _BESIDE_CALL if (value := getattr(self.call, name))}
        return {"asked": call, "heard": self.approved_until, **checks, **beside}

    @classmethod
    def from_data(cls, share: KeyShare, data: Mapping[str, Any]) -> "Permit":
        # A stored permit may lack `servers` and `decided`.
        decided, servers = data.get("decided", False), data.get("servers", True)
        call = GuardedCall(share, **data["asked"], **{name: data[name] for name in _BESIDE_CALL if name in data})
        return cls(call, data["operators"], decided, data["heard"], servers)


class Denied(ExplainedRefusal):
    """The error for a call that a policy refuses.

    ``waits``: whether the decision `decision_id` is open, so that operators can still let the call pass.
    """

    def __init__(
        self,
        call: GuardedCall,
        rule: Rule | None,
        reason: str,
        decision: UUID | None = None,
        *,
        waits: bool = False,
        code: ErrorCode | None = None,
    ) -> None:
        text = f"rule {rule.name}: {reason}" if rule is not None else reason
        super().__init__("policy_validation_failed", text, code=code, decision_id=decision)
        self._call, self._rule, self.reason, self.waits = call, rule, str(reason), waits
        self.cause = AWAITS_OPERATORS if waits and call.action == "reshare" else self.err_type
        self.shared_cause = reason.cause if isinstance(reason, SharedReason) else ""
        mark_unsigned(self, [self.shared_cause])

    def record(self) -> None:
        """Record this refusal as an audit event.

        Call this after the refused call's transaction was rolled back, because the roll-back would delete the event.
        """
        rule = self._rule
        audit.record_refusal(
            action="policy.denied",
            actor=self._call.actor,
            subject=str(self._call.share.id),
            data={
                "rule": rule.name if rule is not None else None,
                "rule_id": str(rule.id) if rule is not None else None,
                "action": self._call.action,
                "reason": self.reason,
                **({"waits": True} if self.waits else {}),
                **refused_effects(self._call.share, self._call.request),
            },
        )


@contextmanager
def denials_recorded() -> Iterator[None]:
    """Record an audit event if a call is refused (Denied) within this block.

    The transaction must be inside the block, because its roll-back would delete the event.
    """
    try:
        yield
    except Denied as denied:
        denied.record()
        raise


def policy_check(
    *,
    share: KeyShare,
    action: Action,
    fields: Mapping[str, Any],
    operators: bool = False,
    decided: bool = False,
    api_key: str = "",
    planned: Planned | None = None,
    peer: str = "",
    not_after: int | None = None,
    asker: str = "",
) -> Permit:
    """Check a new call against its policies. Raise Denied if it can't pass now, and record the refusal.

    Must not run inside a transaction.

    ``operators``: whether two operators must approve the call even if no rule requires it. ``decided``: whether
    the call needs no further approval, as in an approved move. ``api_key``: the public part of the only API key
    that may repeat the approved call, or empty for any key of the user. ``planned``: the parts of limits that earlier
    requests of the same batch will use up. This call's parts are added to it. ``peer``, ``not_after`` and
    ``asker``: see `GuardedCall`.
    """
    call = GuardedCall.from_fields(share, action, fields, api_key, peer=peer, not_after=not_after, asker=asker)
    bindings = bindings_of(share)
    with denials_recorded():
        _check_peers([call], bindings)
        call = _with_signers(call, bindings)
        _check_rules(call, bindings)
        planned = Planned() if planned is None else planned
        operators = operators or (not decided and needs_operators(call))
        usages = usages_of(call, bindings)
        counts.inherit_marks(usages)
        with _limits_deny():
            new = counts.check_limits(usages, planned)
        holding = [usage for usage in usages if isinstance(usage.claim, Approval)]
        if operators and not decided:
            with _operators_deny(call, None):
                approvals.request_approval(call, instead_of=[usage.rule for usage in holding])
        for usage in holding if not (operators or decided) else ():
            with _operators_deny(call, usage.rule):
                if not is_approved(usage):
                    approvals.request_approval(call, usage.rule)
                if planned.has_other_nonce(usage) and not counts.is_repetition(usage):
                    raise NotApproved(
                        "an earlier request in this batch uses the payment's approval with a different nonce"
                    )
    planned.add(new)
    planned.add_approvals(holding)
    return Permit(call, operators, decided, servers=bool(each_rule_once(bindings, external=True)))


def check_again(permit: Permit) -> list[Binding]:
    """Check a call against its present policies, and return their rules. Raise Denied if they refuse the call."""
    bindings = bindings_of(permit.call.share)
    with denials_recorded():
        _check_peers([permit.call], bindings)
        _check_rules(permit.call, bindings)
        if not (permit.operators or permit.decided) and needs_operators(permit.call):
            raise Denied(
                permit.call,
                None,
                "two operators must now approve this reshare: retry the request to ask for their approval",
                code=ErrorCode.APPROVAL_REQUIRED,
            )
    return bindings


def ask_rule_servers(permit: Permit, *, by_worker: bool = False) -> Permit:
    """Check a call again, then ask the servers of its policies' external rules. Return the permit with their approvals.

    Raise Denied if a rule or a server refuses the call. Must not run inside a transaction.
    """
    approved_until: dict[str, int] = {}
    for _, rule, _ in each_rule_once(check_again(permit), external=True):
        with denials_recorded():
            try:
                approved_until[str(rule.pk)] = ask_server(rule, permit.call, by_worker=by_worker)
            except NoServerApproval as refusal:
                code = ErrorCode.APPROVAL_REQUIRED if isinstance(refusal, ServerBusy) else None
                raise Denied(permit.call, rule, str(refusal), code=code) from refusal
    return replace(permit, approved_until=approved_until)


def use_permits(permits: Sequence[Permit]) -> list[tuple[GuardedCall, Decision]]:
    """Check calls about one key for the last time, and use up the counts and approvals that they need.

    Call this in the transaction in which the calls take effect. If this raises Denied, roll the transaction back.
    A reshare uses up its counts and its operators' approval later. Return the used approvals with their calls.
    """
    bindings = bindings_of(permits[0].call.share, lock=True)
    _check_peers((permit.call for permit in permits), bindings)
    for permit in permits:
        _check_rules(permit.call, bindings)
        _check_server_approvals(permit, bindings)
    usages: list[Usage] = []
    for_two: list[GuardedCall] = []
    for permit in permits:
        operators = permit.operators or (not permit.decided and needs_operators(permit.call))
        replaced = operators or permit.decided  # the decision of two operators replaces the approvals of rules
        usages += [
            usage for usage in usages_of(permit.call, bindings) if not (replaced and isinstance(usage.claim, Approval))
        ]
        for_two += [permit.call] if operators and not permit.decided else []
    with _limits_deny():
        new = counts.use_up([usage for usage in usages if not _counts_when_dealing(usage)])
    # Use up approvals last, because this locks the event log until the commit.
    used = []
    for usage in usages:
        if isinstance(usage.claim, Approval):
            with _operators_deny(usage.call, usage.rule):
                if usage in new:
                    used.append((usage.call, approvals.use_approval(usage.call, usage.rule)))
                else:
                    approvals.check_not_rejected(usage.call, usage.rule)
    for call in for_two:
        with _operators_deny(call, None):
            if call.action == "reshare":
                approvals.find_approval(call)
            else:
                used.append((call, approvals.use_approval(call)))
    return used


def check_dealing(permit: Permit, session_id: UUID) -> None:
    """Check a reshare again before its session deals. Raise Denied if it is refused. Must not run inside a transaction.

    A reshare, and a refresh with an `asker`, count only now, so that a room to which a party never comes costs nothing.
    """
    usages = filter(_counts_when_dealing, usages_of(permit.call, check_again(permit)))
    if permit.operators and not permit.decided:
        with denials_recorded(), _operators_deny(permit.call, None):
            approvals.find_approval(permit.call)
    if counted := [replace(usage, session=session_id) for usage in usages]:
        with denials_recorded(), _limits_deny(), transaction.atomic():
            counts.use_up(counted)


def use_dealing_approval(permit: Permit) -> tuple[Permit, UUID]:
    """Use up the operators' approval of a reshare that is about to deal. Raise Denied if it is gone.

    Return the new permit and the approval's id. Store that permit in the same transaction, so that a replay of the
    session needs no second approval.
    """
    with _operators_deny(permit.call, None):
        decision = approvals.use_approval(permit.call)
    return replace(permit, decided=True), decision.id


def _counts_when_dealing(usage: Usage) -> bool:
    return (usage.call.counts_apart or usage.call.action == "reshare") and not isinstance(usage.claim, Approval)


def refusal_now(share: KeyShare, action: Action, fields: Mapping[str, Any], *, asker: str = "") -> str:
    """Return the reason why a built-in rule would refuse this call because of its fields or the time, or empty text."""
    call = GuardedCall.from_fields(share, action, fields, asker=asker)
    refused = ((binding, refusal_of(call, binding)) for binding in bindings_of(share))
    return next((f"rule {binding.rule.name}: {reason}" for binding, reason in refused if reason is not None), "")


def _check_peers(calls: Iterable[GuardedCall], bindings: Sequence[Binding]) -> None:
    """Raise Denied if a peer makes one of these calls about one key, and the key's policies don't grant it that."""
    granted = set[str]()
    for call in calls:
        if not call.peer:
            continue
        if call.action != "sign":
            raise Denied(
                call, None, f"the peer {call.peer} requested {call.action}, but peers may only request signatures"
            )
        if call.peer not in granted and not callers.is_granted(
            call.peer, call.share, (binding[:2] for binding in bindings)
        ):
            raise Denied(call, None, f"no policy of this key allows the peer {call.peer} to request signatures")
        granted.add(call.peer)


def _with_signers(call: GuardedCall, bindings: Sequence[Binding]) -> GuardedCall:
    """Return the call with its signers."""
    if not call.request_signatures:
        return call
    rules = [rule for _, rule, _ in each_rule_once(bindings, external=False) if rule.kind == SignedBy.name]
    return with_signers(call, rules, bindings[0].now) if rules else call


def _check_rules(call: GuardedCall, bindings: Iterable[Binding]) -> None:
    """Raise Denied if a rule refuses the call because of its fields or the time."""
    for binding in bindings:
        if (reason := refusal_of(call, binding)) is not None:
            raise Denied(call, binding.rule, reason)


def _check_server_approvals(permit: Permit, bindings: Iterable[Binding]) -> None:
    """Raise Denied if a rule server's approval has expired, or is missing because the rule was added meanwhile."""
    for _, rule, now in each_rule_once(bindings, external=True):
        if permit.approved_until.get(str(rule.pk), 0) < now.timestamp():
            raise Denied(
                permit.call,
                rule,
                "the rule server's approval is missing or has expired: retry the request",
                code=ErrorCode.APPROVAL_REQUIRED,
            )


@contextmanager
def _limits_deny() -> Iterator[None]:
    try:
        yield
    except LimitExceeded as exceeded:
        raise Denied(exceeded.usage.call, exceeded.usage.rule, str(exceeded)) from exceeded


@contextmanager
def _operators_deny(call: GuardedCall, rule: Rule | None) -> Iterator[None]:
    try:
        yield
    except NotApproved as missing:
        code = None if isinstance(missing, Rejected) else ErrorCode.APPROVAL_REQUIRED
        raise Denied(call, rule, str(missing), missing.decision, waits=missing.waits, code=code) from missing
