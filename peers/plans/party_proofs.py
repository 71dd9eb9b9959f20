"""The party proofs of a plan's keys: this vertex's own, and the checks of those that other vertices send.

Each party of a quorum must be signed by a different vertex, which is this one or an active peer. Otherwise one vertex
could hold several shares, and sign alone.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any
from uuid import UUID, uuid4

import msgspec
from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Lower

from keys.keygen.create import key_store
from keys.models import ApiUser, KeyShare, Policy
from keys.policies.changes import lock_policy
from keys.policies.content import policies_with_rules
from keys.selectors import public_key_hex
from keys.validation.fields import MAX_NAME
from keys.validation.name_forms import OUTSIDE_ASCII, looks, shortened
from mpc.wire import MAX_RULES_BYTES
from peers.letters.plan_kinds import PartyProof, Rules
from peers.parties import queries as parties
from peers.plans import grants, pacing, signatures
from peers.plans.causes import LetterRefused
from peers.plans.content import KeyInPlan
from peers.plans.state import KeyState, PlanState
from peers.plans.terms import policy_hash
from reshare.engine.successors import successor_of
from reshare.models import MovedKey
from reshare.orders.moves import own_facts

RULES_IN_LETTER = 400_000  # bytes for the rules of all old vertices


def take_proofs(state: PlanState, key: KeyState, proofs: Mapping[str, PartyProof]) -> None:
    """Verify and store the party proofs of these seats in a key. Raise LetterRefused if one is not valid.

    Nobody can change this vertex's own party proof, or one of the old quorum.
    """
    plan, known = state.content, state.proofs[key.index]
    new = {seat: proof for seat, proof in proofs.items() if seat not in known or known[seat].party != proof.party}
    for seat, proof in new.items():
        vertex = plan.vertex_in(seat)
        if vertex == state.own or vertex not in plan.members or (seat in plan.old and seat in known):
            raise LetterRefused("invalid")
        if (pem := state.members.pem(vertex)) is None:
            raise LetterRefused("stranger", vertex)
        is_old = proof.party in plan.keys[key.index].parties
        if is_old != (seat in plan.old) or not signatures.is_proof_of(pem, state.digest, key.index, proof):
            raise LetterRefused("invalid")
    if len({proof.party for proof in (known | new).values()}) < len(known | new):
        raise LetterRefused("invalid")
    state.proof(key, new)


def take_rules(state: PlanState, vertex: str, rules: Rules) -> None:
    """Verify and store the rules that a vertex passes on, unless some are stored. Raise LetterRefused for bad ones."""
    if vertex in state.rules or not state.content.passes_rules(vertex):
        return
    valid = signatures.are_rules_of(state.members.pem(vertex), state.digest, rules, keys=len(state.keys))
    if not valid or _is_too_large(state, rules):
        raise LetterRefused("invalid")
    try:
        grants.take(state, vertex, signatures.enclosed_callers(rules))
    except msgspec.ValidationError as error:
        raise LetterRefused("invalid") from error
    state.keep_rules(vertex, rules)


def _is_too_large(state: PlanState, rules: Rules) -> bool:
    most = max(2 * MAX_RULES_BYTES, RULES_IN_LETTER // max(1, len(state.content.old)))
    return len(msgspec.json.encode(rules)) > most


def remember_holders(state: PlanState, key: KeyState) -> None:
    """Record which peers hold the parties of a key, so that signatures and pages need not ask for that."""
    held = [(state.content.vertex_in(seat), proof) for seat, proof in state.proofs[key.index].items()]
    for vertex, proof in sorted(held, key=lambda pair: state.members.name(pair[0])):
        if (peer := state.members.peers.get(vertex)) is not None:
            parties.store_party_later(bytes.fromhex(proof.party), peer_id=peer.id, identity_key=peer.identity_key)


def sign_own_part(state: PlanState) -> None:
    """Sign the proofs of this vertex's old shares, its callers, and the rules that it passes on. This happens once."""
    held = KeyShare.objects.filter(planned__plan=state.plan)
    shares = held.select_related("identity", "policy", "user__default_policy").defer("sealed_share").in_bulk()
    for key in state.in_stage("idle") if not state.joins else ():
        proof = signatures.sign_proof(state.digest, key.index, shares[key.row.share_id].identity)
        state.proof(key, {state.own: proof})
    if state.plan.kind in ("refresh", "kit"):
        return
    if not state.content.passes_rules(state.own):
        grants.state_own(state, shares, [[]] * len(state.keys))
        return
    if state.joins:
        by_key = [rules_of_new_key(state)]
    else:
        own = own_facts(key.row.share_id for key in state.in_stage("idle"))
        by_key = [own.get(key.row.share_id, {}).get("policies", []) for key in state.keys]
    rules = signatures.sign_rules(state.digest, by_key, grants.state_own(state, shares, by_key))
    if _is_too_large(state, rules):
        state.halt(state.own_refusal("too_large"))
    else:
        state.keep_rules(state.own, rules)


def rules_of_new_key(state: PlanState) -> list[dict[str, Any]]:
    """Return the policies that the initiator of a new key passes on under its present terms."""
    owner_id = state.plan.owner_id or state.plan.terms.get("user_id")
    owner = ApiUser.objects.filter(Q(id=owner_id) if owner_id else Q(name=state.members.name(state.own))).first()
    policy = Policy.objects.filter(id__in=[state.plan.terms.get("policy_id")]).first()
    return policies_with_rules(KeyShare(user=owner or ApiUser(), policy=policy))


def make_parties(state: PlanState) -> None:
    """Create a party for each key that this vertex joins next. An attempt that has stored a share uses its party up.

    A move is exempt from the limit on unused keys. Operators have approved each of its keys, and waiting for the
    parties of other plans to be used could deadlock.
    """
    lacking = [key for key in _upcoming(state) if key.seen.share != KeyShare.State.CREATED]
    if not lacking:
        return
    state.lock_peers()
    owner_id = state.plan.owner_id
    owner = ApiUser.objects.select_for_update(no_key=True).filter(id=owner_id).first() if owner_id else None
    unused = KeyShare.objects.filter(user=owner, gid=None, state=KeyShare.State.CREATED).count()
    names = _Names(state, owner)
    hashes: dict[UUID | None, str] = {}
    shown = _shown_ids(lacking)
    # See `awaited_keys`. The first batch checks the hash, in case the policy changed before it counted as in use.
    has_begun = state.plan.kind == "move" and any(key.row.share_id for key in state.keys)
    for number, key in enumerate(lacking):
        row, about = key.row, state.content.keys[key.index]
        if row.policy_id not in hashes:
            hashes[row.policy_id] = policy_hash(lock_policy(row.policy_id) if row.policy_id else None)
        is_promised = has_begun and row.policy_id is not None
        if owner is None or not (is_promised or hashes[row.policy_id] == row.policy_hash):
            state.leave_out(key, state.own_refusal("changed", "its owner or policy has changed since the approval"))
        elif state.plan.kind != "move" and unused + number >= settings.VERTEX_MAX_UNUSED_KEYS:
            state.leave_out(key, state.own_refusal("busy", "its owner has too many keys without a share"))
        else:
            first = shown.get(row.moved_id) if not row.attempts else None
            share = KeyShare(id=first or uuid4(), user=owner, policy_id=row.policy_id)
            share.scheme, share.name = about.scheme, names.take(about, share.id)
            key_store(share, actor=state.plan.asked_by)
            key.moved.update(share=share)
            state.update(key, share_id=share.id, room="")
            key.seen = key.seen._replace(share=share.state)
            state.proof(key, {state.own: signatures.sign_proof(state.digest, key.index, share.identity)})


def make_successors(state: PlanState) -> None:
    """Create the new party of each key that this vertex renews next. `reshare.engine.successors` completes its row."""
    lacking = [key for key in _upcoming(state) if key.seen.successor != KeyShare.State.CREATED]
    if not lacking:
        return
    old = KeyShare.objects.defer("sealed_share").in_bulk([key.share_id for key in lacking])
    for key in lacking:
        share = successor_of(old[key.share_id])
        key_store(share, actor=state.plan.asked_by)
        state.update(key, successor_id=share.id)
        key.seen = key.seen._replace(successor=share.state)
        [seat] = state.content.joining_seats
        state.proof(key, {seat: signatures.sign_proof(state.digest, key.index, share.identity)})


def _upcoming(state: PlanState) -> list[KeyState]:
    """Return the idle keys that the driver has reached, and one further batch. Drivers start keys in their order."""
    reached = max([state.announced, *(key.index for key in state.keys if key.row.attempts)])
    idle = state.in_stage("idle")
    return [key for key in idle if key.index <= reached] + [key for key in idle if key.index > reached][: pacing.BATCH]


def _shown_ids(keys: list[KeyState]) -> dict[int | None, UUID]:
    """Return the key ids that operators were shown, by `moved_id`. After a database restore, some may be taken."""
    rows = MovedKey.objects.filter(id__in=[key.row.moved_id for key in keys if key.row.moved_id])
    shown = {moved_id: UUID(key_id) for moved_id, key_id in rows.values_list("id", "facts__key_id")}
    taken = set(KeyShare.objects.filter(id__in=shown.values()).values_list("id", flat=True))
    return {moved_id: key_id for moved_id, key_id in shown.items() if key_id not in taken}


class _Names:
    """The names of a peer's keys that the owner's other keys have, or had. Programs find keys by their names."""

    def __init__(self, state: PlanState, owner: ApiUser | None) -> None:
        keys = state.content.keys if state.content.initiator != state.own else []
        shares = KeyShare.objects.filter(user=owner).exclude(state=KeyShare.State.DISCARDED).alias(lower=Lower("name"))
        same = shares.filter(OUTSIDE_ASCII | Q(lower__in=[_folded(key.name) for key in keys if key.name]))
        self._public_keys = defaultdict[str, set[str | None]](set)  # by name. None is for a key that is not made yet.
        for name, scheme, public_key in same.values_list("name", "scheme", "public_key"):
            self._public_keys[_folded(name)].add(public_key_hex(scheme, public_key))

    def take(self, key: KeyInPlan, share_id: UUID) -> str:
        """Return the name for a key's new share. It has a suffix if another key has that name."""
        named = self._public_keys[_folded(key.name)]
        named.add(key.public_key)
        suffix = f" ({share_id.hex[:8]})" if key.name and len(named) > 1 else ""
        return shortened(key.name, MAX_NAME - len(suffix)) + suffix if suffix else key.name[:MAX_NAME]


def _folded(name: str) -> str:
    return looks(name).lower()
