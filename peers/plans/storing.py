"""The storing of a new plan, with its keys and its move. The initiator and its peers check their shares alike."""

from collections.abc import Collection, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

import structlog
from django.db.models import Q, QuerySet

from audit import services as audit
from audit.models import Holding
from keys import clock
from keys.models import KeyShare, ProtocolSession
from keys.selectors import public_key_hex
from keys.sessions.conflicts import conflict_with
from peers.models import Plan, PlannedKey
from peers.plans import facts
from peers.plans.content import KeyInPlan, PlanContent
from peers.plans.members import Members
from peers.plans.state import PlanState
from reshare.models import Move, MovedKey, Reshare
from reshare.orders.attempt_orders import require_reshare
from reshare.orders.moves import LIFE as APPROVAL_LIFE
from vertex.errors import ApiError
from vertex.requests import request_id

log = structlog.get_logger()
MAX_REFRESHES = 100  # of one key within a day, for each asker
_HELD = (KeyShare.State.ACTIVE, KeyShare.State.RETIRING, KeyShare.State.QUARANTINED)


def key_in_plan(share: KeyShare) -> KeyInPlan:
    """Return a share's key as a plan states it."""
    public_key, gid = public_key_hex(share.scheme, share.public_key) or "", bytes(share.gid or b"").hex()
    return KeyInPlan(share.scheme, share.title, public_key, gid, sorted(share.parties))  # type: ignore[arg-type]


def conflicts_of(shares: Sequence[KeyShare]) -> dict[UUID, ApiError]:
    """Return the reason for each of these shares that can't be dealt now."""
    sessions = ProtocolSession.objects.filter(share__in=shares, kind="reshare", finished_at=None)
    busy = sessions.exclude(state=ProtocolSession.State.SETTLING)
    found = {session.share_id: conflict_with(session) for session in busy}
    for share in shares:
        try:
            require_reshare(share)
        except ApiError as error:
            found[share.id] = error
    return found


def open_moves_of(shares: Sequence[KeyShare], *, every: bool = True) -> dict[UUID, UUID]:
    """Return a move for each of these shares whose move waits for operators, or is approved and has not happened.

    Without `every`, paused moves don't count. Nor do the waiting ones of peers, or a peer could block its own removal.
    """
    now, states = clock.now(), [Move.State.APPROVED, *([Move.State.PAUSED] if every else [])]
    waits = Q(move__state=Move.State.WAITING, move__created_at__gt=now - audit.PROPOSAL_LIFE)
    if not every:
        waits &= Q(move__plan__isnull=True) | ~Q(move__plan__asked_by__startswith="peer:")
    approved = Q(move__state__in=states, move__approved_at__gt=now - APPROVAL_LIFE)
    keys = MovedKey.objects.filter(waits | approved, share__in=shares, refused="")
    keys = keys.exclude(attempts__state__in=(Reshare.State.COMPLETE, Reshare.State.CLEAN))
    return dict(keys.values_list("share_id", "move_id"))


def open_refreshes_of(share: KeyShare) -> QuerySet[Plan]:
    """Return the plans that can still refresh a share, whichever vertex has asked."""
    return Plan.objects.filter(kind="refresh", keys__share=share, ended_at=None, stop__isnull=True)


def backups_of(share: KeyShare) -> QuerySet[Holding]:
    """Return the backups of a share's generation that any party has, as far as the ledger knows."""
    return Holding.objects.filter(key_id=share.identity_id, gid=share.gid or b"", kind="backup", ended_at=None)


def plan_store(
    content: PlanContent,
    text: str,
    members: Members,
    *,
    unproven: Collection[int] = (),
    delay: timedelta = timedelta(),
    **fields: Any,
) -> PlanState:
    """Store a plan in the caller's transaction. Keys with which this vertex can't take part are left out.

    The keys with the indexes `unproven` count as unknown. The first step is due after `delay`.
    """
    now, deadline = clock.now(), datetime.fromtimestamp(content.not_after, UTC)
    shares, codes = _own_shares(content, members, unproven, fields["asked_by"])
    move = _move_with(content, shares) if content.kind == "move" else None
    times = {"heard_at": now, "changed_at": now, "due_at": min(now + delay, deadline), "deadline": deadline}
    fields |= {"request_id": request_id(), "reason": content.reason}
    plan = Plan.objects.create(id=content.id, kind=content.kind, text=text, move=move, **times, **fields)
    moved = move.keys.order_by("id") if move is not None else [None] * len(shares)
    PlannedKey.objects.bulk_create(
        PlannedKey(plan=plan, index=index, share=share, moved=row)
        for index, (share, row) in enumerate(zip(shares, moved, strict=True))
    )
    state = PlanState(plan, members, now)
    for index, code in codes.items():
        state.leave_out(state.keys[index], state.own_refusal(code))
    if move is not None:
        facts.store_key_facts(state)
        Move.objects.filter(id=move.id).update(vertices=facts.digits_by_name(state))
    data = {"kind": content.kind, "keys": len(content.keys), "digest": state.digest.hex(), **facts.quorums_of(state)}
    data |= {"reason": content.reason} if facts.reason_of(state) else {}
    audit.record(action="plan.asked", actor=plan.asked_by, subject=str(plan.id), data=data)
    log.info("plan_asked", plan=str(plan.id), kind=content.kind, keys=len(content.keys), asked_by=plan.asked_by)
    return state


def _own_shares(
    content: PlanContent, members: Members, unproven: Collection[int], asked_by: str
) -> tuple[list[KeyShare | None], dict[int, str]]:
    """Return this vertex's old share of each key, and the cause for each key with which it can't take part."""
    held: dict[str | None, list[KeyShare]] = {}
    if content.kind != "key":
        rows = KeyShare.objects.filter(state__in=_HELD).select_related("identity").defer("sealed_share")
        for share in rows.filter(public_key__in=_stored_forms(content)):
            held.setdefault(bytes(share.gid or b"").hex(), []).append(share)
    if members.own not in content.old:
        return [None] * len(content.keys), {n: "holds" for n, key in enumerate(content.keys) if key.gid in held}
    shares = [
        None if n in unproven else _same_share(content, key, held.get(key.gid, []))
        for n, key in enumerate(content.keys)
    ]
    found = [share for share in shares if share is not None]
    causes = dict.fromkeys(conflicts_of(found), "conflict")
    if content.kind in ("refresh", "kit"):
        causes |= dict.fromkeys(open_moves_of(found), "moving")
    if content.kind == "refresh":
        causes |= {share.id: "busy" for share in found if _refreshes_today(share, asked_by) >= MAX_REFRESHES}
    codes = {n: "no_key" if share is None else causes.get(share.id, "") for n, share in enumerate(shares)}
    return shares, {index: code for index, code in codes.items() if code}


def _stored_forms(content: PlanContent) -> list[bytes]:
    """Return the public keys as shares store them. A plan states only the x coordinate of a BIP340 key."""
    stated = [bytes.fromhex(key.public_key) for key in content.keys]
    return [prefix + public_key for public_key in stated for prefix in (b"", b"\x02", b"\x03")]


def _same_share(content: PlanContent, key: KeyInPlan, candidates: list[KeyShare]) -> KeyShare | None:
    """Return the share that a plan's key describes. A vertex with several parties of a key has no single proof."""
    if len(candidates) != 1 or candidates[0].threshold != content.old_threshold:
        return None
    own = key_in_plan(candidates[0])
    same = (own.scheme, own.public_key, own.parties) == (key.scheme, key.public_key, key.parties)
    return candidates[0] if same else None


def _refreshes_today(share: KeyShare, asked_by: str) -> int:
    plans = PlannedKey.objects.filter(share__identity=share.identity_id, plan__kind="refresh", plan__asked_by=asked_by)
    return plans.filter(plan__created_at__gt=clock.now() - timedelta(days=1)).count()


def _move_with(content: PlanContent, shares: Sequence[KeyShare | None]) -> Move:
    """Create a plan's move. Its keys get their new parties with each attempt, so it allows no reshare before that."""
    users = {share.user_id for share in shares if share is not None}
    move = Move.objects.create(id=content.id, user_id=users.pop() if len(users) == 1 else None)
    MovedKey.objects.bulk_create(
        MovedKey(move=move, share=share, new_parties=[], new_threshold=content.new_threshold, facts={})
        for share in shares
    )
    return move
