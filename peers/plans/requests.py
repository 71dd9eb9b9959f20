"""Requests for a new key, a new quorum or a refresh, by this vertex's users and operators.

A request that can't work is refused here, before any operator is asked.

Approvals and `rate` counts are kept per requester, so a peer can't use up the owner's. Operators can't approve their
own requests.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID, uuid4

from django.conf import settings
from django.db import transaction
from msgspec.structs import replace

from audit import services as audit
from audit.services.people import PROPOSE, check_permission
from keys import clock
from keys.calls import abandoned
from keys.models import KeyShare, Operation
from keys.policies.admission import check_new_key
from keys.safeguards.stopping import check_running
from peers.models import Plan
from peers.plans import pacing, quorums
from peers.plans.content import LIFE, KeyInPlan, Kind, PlanContent, most_keys
from peers.plans.decisions import apply_terms
from peers.plans.members import Members
from peers.plans.moved_kits import keys_that_fit, with_kits
from peers.plans.quorums import Quorums
from peers.plans.state import PlanState
from peers.plans.storing import conflicts_of, key_in_plan, open_moves_of, plan_store
from peers.plans.terms import Terms, policy_hash
from peers.plans.waking import wake
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

IN_USE = (KeyShare.State.ACTIVE, KeyShare.State.RETIRING)
SCHEDULE = "system"  # the actor that asks for scheduled refreshes
MAX_OPEN = 100  # open plans of one user or operator


@dataclass(frozen=True)
class Requester:
    """The operator or the API user that asks. A user's call has an `operation`, which is not stored yet.

    `life` is the time in which operators can decide and attempts can begin. All vertices show `reason`.
    """

    actor: str
    operation: Operation | None = None
    life: timedelta = LIFE
    reason: str = ""
    time: datetime | None = None  # when `life` began, if not now


def key_request(
    caller: Requester,
    *,
    scheme: str,
    parties: Sequence[str],
    threshold: int,
    name: str = "",
    terms: Terms | None = None,
    callers: Sequence[str] | None = None,
) -> Plan:
    """Ask for a new key. An API user owns it. An operator states `terms`, about which two operators then decide."""
    members = Members.read()
    new = quorums.new_quorum(members, parties, threshold, "threshold")
    if members.own not in new:
        raise ApiError(
            "bad_request_params",
            f"parties: include this vertex ({settings.VERTEX_NAME}), or send the request to one of the listed vertices",
            code=ErrorCode.INVALID_VERTEX,
        )
    with transaction.atomic(), audit.recorded_last():
        key = KeyInPlan(scheme, name)  # type: ignore[arg-type]
        [state] = store_plans(caller, "key", members, [(Quorums((), 0, new, threshold, ()), [key])], callers=callers)
        if caller.operation is not None and (user := caller.operation.user) is not None:
            check_new_key(user, scheme)
            state.update(state.keys[0], policy_id=user.default_policy_id, policy_hash=policy_hash(user.default_policy))
            state.plan.owner, state.plan.approved_at = user, state.now
        else:
            apply_terms(state, terms or Terms())
        state.plan.save()
    return state.plan


def reshare_request(
    caller: Requester,
    *,
    share: KeyShare,
    parties: Sequence[str],
    new_threshold: int,
    absent: Collection[str] = (),
    callers: Sequence[str] | None = None,
) -> Plan:
    """Ask to move one key to the vertices with these names."""
    members = Members.read()
    new = quorums.new_quorum(members, parties, new_threshold, "new_threshold")
    with transaction.atomic(), audit.recorded_last():
        raise_first(obstacles([share]))
        change = quorums.PartyHolders(members, [share]).change(share, new, new_threshold, absent)
        return store_plans(caller, "move", members, [(change, [key_in_plan(share)])], callers=callers)[0].plan


def refresh_request(caller: Requester, *, share: KeyShare) -> Plan:
    """Ask all vertices of a key for new shares."""
    members = Members.read()
    with transaction.atomic(), audit.recorded_last():
        raise_first(obstacles([share], every_move=True))
        holders = quorums.PartyHolders(members, [share])
        change = holders.change(share, holders.of(share)[0], share.threshold or 0, (), keeps_all=True)
        return store_plans(caller, "refresh", members, [(change, [key_in_plan(share)])])[0].plan


def replacement_request(
    caller: Requester,
    *,
    shares: Sequence[KeyShare],
    leaving: str,
    joining: str,
    absent: Collection[str] = (),
    every: bool,
    callers: Sequence[str] | None = None,
) -> tuple[list[Plan], dict[str, str]]:
    """Ask to move keys from one vertex to another. Return the plans, and why keys were left out, by public key.

    With `every`, only the keys count of which `leaving` holds a share, and one that can't move stops no other.
    """
    members = Members.read()
    old, new = members.named(leaving, "from"), quorums.active(members, joining, "to")
    holders = quorums.PartyHolders(members, shares)
    chosen = [share for share in shares if not every or holders.may_hold(old, share)]
    if not chosen:
        raise ApiError(
            "bad_request_params",
            f"from: {members.name(old)} holds no share of any of these keys",
            code=ErrorCode.INVALID_VERTEX,
        )
    with transaction.atomic(), audit.recorded_last():
        errors, groups = obstacles(chosen), dict[Quorums, list[KeyInPlan]]()
        for share in (share for share in chosen if share.id not in errors):
            try:
                groups.setdefault(holders.replacement(share, old, new, absent), []).append(key_in_plan(share))
            except ApiError as error:
                errors[share.id] = error
        if not every or not groups:
            raise_first(errors, chosen)
        left_out = {key_in_plan(share).public_key: errors[share.id].message for share in chosen if share.id in errors}
        states = store_plans(caller, "move", members, in_parts(groups), left_out=left_out, callers=callers)
        return [state.plan for state in states], left_out


def in_parts(groups: Mapping[Quorums, list[KeyInPlan]]) -> list[tuple[Quorums, list[KeyInPlan]]]:
    """Split the keys of each change into parts that fit into a plan."""
    parts = []
    for change, keys in groups.items():
        size = min(most_keys(len({*change.old, *change.new})), keys_that_fit(keys))
        for start in range(0, len(keys), size):
            parts.append((change, keys[start : start + size]))
    return parts


def obstacles(shares: Sequence[KeyShare], *, every_move: bool = False) -> dict[UUID, ApiError]:
    """Lock these shares. Return the reason for each that is in a reshare or in a move, or can't be dealt."""
    ids = [share.id for share in shares]
    locked = list(
        KeyShare.objects.select_for_update(no_key=True).filter(id__in=ids).defer("sealed_share").order_by("created_at")
    )
    moves = {
        share: ApiError(
            "reshare_conflict",
            f"quorum change {move} is already in progress for this key: wait for it to finish, or cancel it",
        )
        for share, move in open_moves_of(locked, every=every_move).items()
    }
    return moves | conflicts_of(locked)


def raise_first(errors: dict[UUID, ApiError], named: Sequence[KeyShare] = ()) -> None:
    """Raise the first error, if there is one. It begins with its key's name if that key is `named`."""
    for share_id, error in errors.items():
        title = next((f"{share.title}: " for share in named if share.id == share_id), "")
        raise ApiError(error.err_type, title + error.message, code=error.code)


def store_plans(
    caller: Requester,
    kind: Kind,
    members: Members,
    parts: Sequence[tuple[Quorums, list[KeyInPlan]]],
    *,
    left_out: dict[str, str] | None = None,
    callers: Sequence[str] | None = None,
    further: Mapping[Quorums, Mapping[str, Any]] = {},
) -> list[PlanState]:
    """Store the call and one plan for each part, with its `further` fields. A worker begins them after the commit."""
    check_running()
    proposed = quorums.proposed_callers(members, callers, [change for change, _ in parts])
    if Plan.objects.filter(asked_by=caller.actor, ended_at=None).count() + len(parts) > MAX_OPEN:
        text = (
            f"this would exceed your limit of {MAX_OPEN} open requests: wait for operators to decide on them, or "
            "cancel some"
        )
        raise ApiError("too_many_requests", text)
    deadline = (caller.time or clock.now()) + min(caller.life, LIFE)
    fields: dict[str, Any] = {"asked_by": caller.actor, "driver": members.own}
    if (operation := caller.operation) is None:
        check_permission(caller.actor, PROPOSE)
    else:
        abandoned.require_pending(operation)
        stored = {"with_peers": True, "deadline": deadline, "arguments": {"left_out": left_out} if left_out else {}}
        Operation.objects.filter(id=operation.id).update(**stored)
        fields |= {"operation_id": operation.id, "token": operation.token}
    states = list[PlanState]()
    for change, keys in parts:
        old, new = (list(change.old), change.old_threshold), (list(change.new), change.new_threshold)
        own = proposed and [vertex for vertex in proposed if vertex in change.new]
        content = PlanContent(uuid4(), kind, members.own, *old, *new, keys, int(deadline.timestamp()) + 1, own)
        content = replace(content, scheduled=caller.actor == SCHEDULE, **further.get(change, {}))
        absent_names = {vertex: members.name(vertex) for vertex in change.absent}
        content = replace(content, reason=caller.reason, absent_names=absent_names)
        content = with_kits(content) if kind == "move" else content
        delay = pacing.check_delay(sum(len(state.content.keys) for state in states))
        states.append(plan_store(content, content.encode(), members, delay=delay, absent=list(change.absent), **fields))
        if not delay:
            wake(content.id)
    return states
