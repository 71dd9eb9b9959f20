"""The checks of a plan of kits at each step: its custodians, and the shares that refreshes replace meanwhile."""

from collections.abc import Collection

from django.db.models import Sum
from django.db.models.functions import Length

from audit.models import Kit
from keys.models import KeyShare
from keys.shares.generations import present_share
from peers.models import Custodian
from peers.plans.causes import Refusal
from peers.plans.state import KeyState, PlanState
from peers.plans.storing import conflicts_of, open_moves_of

MAX_CERTIFICATE_BYTES = 32_000  # of all kits of one key, because each reshare carries them in one message
MAX_IN_RECORD = 256_000  # the same for all parties together, because a reshare's record must fit into a letter
State = KeyShare.State


def enrolled_of(state: PlanState) -> dict[str, Custodian]:
    """Return those of a plan's custodians that this vertex has enrolled, by key."""
    rows = Custodian.objects.filter(key__in=[bytes.fromhex(each.key) for each in state.content.custodians])
    return {bytes(row.key).hex(): row for row in rows}


def custodian_refusal(state: PlanState) -> Refusal | None:
    """Return a refusal unless this vertex has enrolled each of a plan's custodians with the owner that it states."""
    enrolled = enrolled_of(state)
    for each in state.content.custodians:
        if each.key not in enrolled or enrolled[each.key].owner != each.owner:
            return state.own_refusal("custodian_owner" if each.key in enrolled else "custodian", about=each.key)
    return None


def full_keys(state: PlanState, shares: Collection[KeyShare]) -> set[bytes]:
    """Return the public keys of those shares whose certificates leave no room for one of this plan."""
    kits = Kit.objects.filter(public_key__in=[share.public_key for share in shares]).values("public_key")
    longest = 400 + 240 * len(state.content.old) + 90 * len(state.content.custodians)
    most = min(MAX_CERTIFICATE_BYTES, MAX_IN_RECORD // len(state.content.old))
    full = kits.annotate(size=Sum(Length("certificate"))).filter(size__gt=most - longest)
    return {bytes(each["public_key"]) for each in full}


def check_keys(state: PlanState) -> None:
    """Leave out the idle keys that can get no kit. Let those wait that are suspended, or in a reshare or a move."""
    for key in state.in_stage("idle"):
        if stored := [vertex for vertex, heard in state.heard.items() if key.index in heard.done]:
            state.leave_out(key, state.own_refusal("stored_there", about=stored[0]))
        elif key.seen.share not in KeyShare.SIGNING:
            _follow_refresh(state, key)
    idle = state.in_stage("idle")
    shares = KeyShare.objects.defer("sealed_share").in_bulk([key.share_id for key in idle])
    listed = list(shares.values())
    full, held = full_keys(state, listed), {*conflicts_of(listed), *open_moves_of(listed, every=False)}
    for key in idle:
        if shares[key.share_id].exported_at is not None:
            state.leave_out(key, state.own_refusal("changed", "the key was exported whole since the request"))
        elif bytes(shares[key.share_id].public_key or b"") in full:
            state.leave_out(key, state.own_refusal("many_kits"))
    state.waiting = {key.index for key in state.in_stage("idle") if key.share_id in held}


def _follow_refresh(state: PlanState, key: KeyState) -> None:
    """Go on with the key's present share, if it has the parties and the threshold that operators have read."""
    old = KeyShare.objects.filter(id__in=[key.row.share_id]).values_list("identity", flat=True).first()
    share, quorum = old and present_share(old), (state.content.keys[key.index].parties, state.content.old_threshold)
    if not share or share.state in KeyShare.ENDED or (sorted(share.parties), share.threshold) != quorum:
        state.leave_out(key, state.own_refusal("changed", "the key has got another quorum, or was deleted: ask again"))
    elif share.state == State.ACTIVE:
        state.update(key, share_id=share.id, room="")
        key.seen = key.seen._replace(share=share.state)
