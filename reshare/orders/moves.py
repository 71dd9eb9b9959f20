"""Approved moves: the operators' consent to reshare many keys, and to delete the old shares afterwards.

A vertex confirms the deletions of a move a few keys at a time. So if a party goes silent, few keys are held up between
the commit of their reshare and its completion.

A key for which nobody else votes frees its place after a minute. Each key belongs to at most one move, so operators
know where to pause it. A vertex refuses a reshare that its operators rejected, because the others' approvals could
complete it. Vertices sign which user owns each party, or a theft by another user would look like a refresh.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import timedelta
from typing import Any, cast
from uuid import UUID

import structlog
from django.conf import settings
from django.db import transaction
from django.db.models import Prefetch

from audit import services as audit
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies.content import policies_with_rules
from keys.shares.kits import certificates_of
from reshare.models import Move, MovedKey
from reshare.orders import kept_backups, queries
from reshare.orders.destruction import state_backups_destroyed
from reshare.orders.kits import distinct, kit_facts
from reshare.orders.waiting import move_reason
from vertex.errors import ApiError, get_or_refuse
from vertex.postgres.rows import attach

log = structlog.get_logger()
AT_ONCE = 10  # maximum number of keys between commit and completion, in all approved moves of the same vertices
LIFE = timedelta(days=30)  # time after the approval in which reshares can begin
CHANGED = "the key's share, policies, copies or kits have changed since it was shown to operators: ask again"
_AT_REST = (KeyShare.State.CREATED, KeyShare.State.ACTIVE)
_USABLE = (*_AT_REST, KeyShare.State.RETIRING)


def unanswered_after() -> float:
    """Return the seconds after which a vote that the other parties have not followed stops counting for `AT_ONCE`.

    The minimum keeps a small setting from letting through more votes than a slow party can follow.
    """
    return max(60, settings.VERTEX_STORE_BY / 2)


def locked(move_id: str) -> Move:
    """Lock a move, and return it with its user's owner. Raise ApiError `not_found` for an unknown id."""
    moves = Move.objects.select_for_update(of=("self",)).select_related("user__owner")
    return get_or_refuse(moves, "not_found", "there is no such move", id=UUID(move_id))


def owner_actors(move_id: UUID) -> frozenset[str]:
    """Return the operators who own any of a move's keys, and so may not approve a decision about all of them."""
    owners = ApiUser.objects.filter(shares__moves__move=move_id).values_list("owner__username", flat=True).distinct()
    return frozenset[str]().union(*map(audit.owner_actors, owners))


def approved_key(
    share: KeyShare, new_parties: Collection[str], new_threshold: int, *, refresh: bool = False
) -> MovedKey | None:
    """Return the key of an approved move that allows this reshare, or None. `new_parties` are identities (hex).

    Raise ApiError `reshare_conflict` if operators have paused or rejected a move with this reshare, or if the key was
    left out of it. Otherwise the approvals at other vertices could complete the reshare against this vertex's decision.
    Unless the call is a `refresh`, also raise it for any other reshare of a key whose move waits for its decision.
    """
    # A key that joins a quorum has no `gid` yet. Once it has, its next reshare needs another decision.
    gid = bytes(share.gid).hex() if share.gid is not None else ""
    parties = sorted(new_parties)
    # An earlier refusal must prevent neither a refresh after a theft, nor the repair of a reshare that hangs.
    repairs = (parties, new_threshold) == (sorted(share.parties), share.threshold) or share.state not in _AT_REST
    rows = queries.decided_moves(share.id, gid, parties, new_threshold, within=LIFE)
    found = [(move, key) for move, key in rows if not (repairs and (key.refused or move.state == Move.State.REJECTED))]
    approved = any(move.state == Move.State.APPROVED and not key.refused for move, key in found)
    if not (approved or refresh) and share.state in _AT_REST:
        _check_no_move_waits(share)
    return _checked(*found[0]) if found else None


def _check_no_move_waits(share: KeyShare) -> None:
    """Raise ApiError `reshare_conflict` if operators can still decide about a move of this key."""
    # Search by the party, because a refresh gives the key a new share but keeps the party.
    move_id = queries.oldest_waiting_move(share.identity_id, within=audit.PROPOSAL_LIFE)
    if move_id is not None:
        decision = audit.open_proposal(kind="move", subject=str(move_id))
        text = (
            f"quorum change {move_id} of this key is waiting for operator approval, for up to "
            f"{audit.PROPOSAL_LIFE.days} days: retry once it is approved. To run a different reshare, an operator "
            "must first reject that quorum change"
        )
        raise ApiError("reshare_conflict", text, decision_id=decision.id if decision is not None else None)


def check_still_approved(moved_id: int) -> None:
    """Raise ApiError `reshare_conflict` if a move no longer allows the reshare of one of its keys (`MovedKey`)."""
    _checked(*queries.move_and_key(moved_id))


def _checked(move: Move, key: MovedKey) -> MovedKey:
    if move.state != Move.State.APPROVED:
        raise ApiError("reshare_conflict", f"operators have {move.state} the quorum change of this key")
    if key.refused or leave_out_changed([key]):
        raise ApiError("reshare_conflict", key.refused or CHANGED)
    return key


def own_facts(shares: Iterable[UUID | None]) -> dict[UUID | None, dict[str, Any]]:
    """Return the facts about this vertex's shares that can change after a request, by the id of the share."""
    rows = queries.shares_with_owner_and_exports(share for share in shares if share is not None)
    ids = {policy for share, owner, *_ in rows for policy in (share.policy_id, owner.default_policy_id) if policy}
    policies = (
        Policy.objects.prefetch_related(Prefetch("rules", Rule.objects.order_by("name"))).in_bulk(ids) if ids else {}
    )
    facts: dict[UUID | None, dict[str, Any]] = {}
    for share, owner, copies, has_kits, restored in rows:
        public_key = bytes(share.public_key or b"").hex()
        kits = certificates_of([public_key], user=owner)[public_key] if has_kits else {}
        attach(share, user=owner, policy=policies.get(share.policy_id))
        attach(owner, default_policy=policies.get(owner.default_policy_id))
        facts[share.id] = {
            "gid": bytes(share.gid).hex() if share.gid is not None else "",
            "in_use": share.state in _USABLE and not share.suspended,
            "exports": copies,
            "policies": policies_with_rules(share),
            **kit_facts(kits, restored=restored),
        }
    return facts


def changed_among(keys: Sequence[MovedKey]) -> list[int]:
    """Return the ids of the keys that have changed since operators were shown them."""
    now = own_facts(key.share_id for key in keys)
    return [key.pk for key in keys if _has_changed(key.facts, now.get(key.share_id))]


def leave_out_changed(keys: Sequence[MovedKey]) -> list[int]:
    """Leave out the keys that have changed since operators were shown them. Return their ids."""
    if changed := changed_among(keys):
        MovedKey.objects.filter(pk__in=changed).update(refused=CHANGED)
    return changed


def _has_changed(shown: Mapping[str, Any], now: Mapping[str, Any] | None) -> bool:
    """Return whether a key can't move any more, has further exports, or has another share, policy or kit.

    If this vertex joins the quorum, the decision itself changes the key's policies. They don't matter then, because
    this vertex has no old share to delete.
    """
    if now is None or not now["in_use"] or now["gid"] != shown["gid"]:
        return True
    if distinct(now.get("kits", {}), shown.get("kits", {}).values()):
        return True
    return bool(shown["gid"]) and (now["exports"] > shown["exports"] or now["policies"] != shown["policies"])


def record_statement(move: Move, shown: Mapping[UUID, int]) -> None:
    """Record that operators have destroyed the exports of these shares of a locked move. `shown` has their numbers."""
    if shown:
        move.keys.filter(share__in=list(shown)).update(keeps_exports=False)
        state_backups_destroyed(shown)


def go_on(move_id: UUID) -> None:
    """Confirm the deletions that a decision about a move has just allowed. Call this outside of transactions."""
    confirm_deletions(*MovedKey.objects.filter(move=move_id).values_list("id", flat=True)[:1])


def confirm_deletions(*moved_ids: int) -> set[int]:
    """Confirm all deletions that the moves of these keys (`MovedKey`) allow now. Return the ids of their keys.

    A key that has changed since the decision is left out, so that an operator decides about it. A key with exports
    waits for the statement that they are destroyed, and operators are asked for that.

    Call this outside of transactions, when all new shares of a key are stored, and when a reshare has ended. Each
    deletion has a transaction of its own. With several in one, two workers could wait for each other for ever.
    """
    if not moved_ids:
        return set()
    confirmed = set()
    ready, keeping = queries.ready_deletions(moved_ids, at_once=AT_ONCE, unanswered=unanswered_after())
    for move, key, deletion in ready:
        if leave_out_changed([key]):
            continue
        try:
            with transaction.atomic():
                # With this lock, nothing is confirmed after a pause, and two workers can't both take the last place.
                queries.lock_places_later(move.id)
                if not queries.move_has_place(move.id, at_once=AT_ONCE, unanswered=unanswered_after()):
                    continue
                if not queries.try_lock_deletion(deletion):
                    continue  # a wait would hold up the whole move; the key's own worker tries again
                audit.deletion_confirm(
                    deletion_id=deletion,
                    actor=cast("str", move.approved_by),
                    reason=move_reason(move.id),
                    proposed_by=move.proposed_by,
                    exports_destroyed=True,  # or else the key would not be ready, or would have changed
                    is_automatic=True,
                )
            confirmed.add(key.pk)
        except ApiError:  # another worker, or an operator, has just decided about it
            log.info("deletion_decided_meanwhile", deletion=str(deletion))
    for move_id in keeping:
        kept_backups.ask_operators(move_id)
    return confirmed


@transaction.atomic
def pause(move: Move, *, actor: str) -> None:
    """Stop further deletions of a move. Raise ApiError `already_voted` if the move is not approved.

    Confirmations that are not cast wait until the move continues. Committed reshares go on, because a delay could cost
    the key.
    """
    if not Move.objects.filter(id=move.id, state=Move.State.APPROVED).update(state=Move.State.PAUSED):
        raise ApiError("already_voted", "only an approved quorum change can be paused")
    audit.record(action="move.paused", actor=actor, subject=str(move.id), data={})
    move.state = Move.State.PAUSED
