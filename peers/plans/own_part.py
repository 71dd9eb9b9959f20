"""This vertex's own part in a plan: its operators' decision, the outcomes of its attempts, and its position."""

from collections.abc import Mapping
from contextlib import suppress
from uuid import UUID

from django.db.models import Max
from django.utils.text import get_text_list

from audit import services as audit
from audit.models import Decision
from audit.peer_names import holders_of
from keys import queries as key_queries
from keys.accounts.queries import is_in_force
from keys.models import ApiUser, KeyShare, Policy
from keys.policies.callers import effective_callers
from keys.policies.check import Denied, policy_check
from peers.kits.checks import check_keys, custodian_refusal
from peers.kits.handler import MAX_RELEASES, releases_of
from peers.letters.plan_kinds import PartyProof, Position, Stage
from peers.models import FormerCard, Plan
from peers.models.peers import PeerParty
from peers.plans import attempts, facts, party_proofs, signatures
from peers.plans.content import RESHARE_KINDS, PlanContent
from peers.plans.decisions import kind_of
from peers.plans.members import STRANGER
from peers.plans.standing import use_standing
from peers.plans.state import IN_FLIGHT, KeyState, PlanState, changing
from peers.plans.storing import backups_of, open_refreshes_of
from reshare.models import Move
from reshare.orders.kept_backups import Waiting, waiting_decision
from reshare.orders.moves import CHANGED
from reshare.protocol.upgrades import upgrade_advice
from vertex.errors import ApiError


def advance(state: PlanState) -> None:
    """Bring this vertex's part up to date."""
    plan = state.plan
    if not plan.steps:
        plan.steps = 1
        plan.signature = plan.signature or signatures.sign_plan(state.digest)
        if plan.stop is None:
            party_proofs.sign_own_part(state)
    for key in state.in_stage("complete"):
        state.update(key, done=True)
    for key in state.in_stage("failed"):
        _fail(state, key)
    for key in state.in_stage("idle"):
        if key.seen.left_out:
            state.leave_out(key, state.own_refusal("changed", key.seen.left_out))
    if plan.kind == "kit":
        check_keys(state)
    _check_may_go_on(state)
    if plan.stop is None and state.in_stage("idle"):
        _ask_operators(state)
    if (stop := state.stop) is not None:
        for key in state.in_stage("starting", "joining"):
            attempts.abandon(state, key)
        for key in state.in_stage("idle"):
            state.leave_out(key, stop)
    elif state.joins and is_approved(state):
        party_proofs.make_parties(state)
    elif state.renews and is_approved(state):
        party_proofs.make_successors(state)


def is_approved(state: PlanState) -> bool:
    """Return whether this vertex has agreed. A move always needs its operators, whatever the keys' policies allow."""
    move = state.plan.move
    return state.plan.approved_at is not None if move is None else move.state == Move.State.APPROVED


def stage_of(state: PlanState) -> Stage:
    """Return how far this vertex is."""
    plan = state.plan
    if (stop := state.stop) is not None:
        return "rejected" if (stop.cause.code, stop.cause.vertex) == ("rejected", state.own) else "refused"
    if plan.move is not None and plan.move.state == Move.State.PAUSED:
        return "paused"
    if is_approved(state):
        return "paused" if plan.ended_at is None and key_queries.is_stopped() else "ready"
    return "approval" if plan.decision is not None else "checked"


def position(state: PlanState, *, with_proofs: bool) -> Position:
    """Return this vertex's position, for the driver."""
    stage, stop = stage_of(state), state.stop
    proofs = {key.index: state.proofs[key.index].get(state.own) for key in state.in_stage("idle") if with_proofs}
    stop_cause = stop.cause if stop is not None else None
    causes = {key.index: key.refusal.cause for key in state.in_stage("left_out") if key.refusal is not None}
    backups = backups_decision(state)
    return Position(
        state.plan.id,
        stage,
        state.plan.turn,
        state.plan.driver,
        cause=stop_cause,
        decision=state.plan.decision if stage == "approval" else backups.decision_id if backups else None,
        until=int(backups.until.timestamp()) if backups else None,
        proofs={index: proof for index, proof in proofs.items() if proof is not None},
        rules=state.rules.get(state.own) if with_proofs else None,
        left_out={index: cause for index, cause in causes.items() if cause.vertex == state.own and cause != stop_cause},
        busy=sorted(state.waiting.union(key.index for key in state.in_stage(*IN_FLIGHT))),
        done=[key.index for key in state.in_stage("done")],
        no_grant=state.joins and stage == "ready" and not _grants_initiator(state),
        callers=state.callers.get(state.own) if with_proofs else None,
    )


def backups_decision(state: PlanState) -> Waiting | None:
    """Return the decision about this vertex's old backups, if the move's stored keys wait for it."""
    waits = state.plan.move is not None and not state.joins and state.in_stage("stored")
    return waiting_decision(state.plan.id) if waits else None


def _grants_initiator(state: PlanState) -> bool:
    """Return whether the initiator may ask for signatures with each key that this vertex joins."""
    name, ids = (
        state.members.name(state.content.initiator),
        {key.row.policy_id for key in state.keys if not key.refusal},
    )
    owner = state.plan.owner_id
    default = ApiUser.objects.filter(id=owner).values_list("default_policy", flat=True).first() if owner else None
    named = [policy_id for policy_id in (*ids, default) if policy_id]
    policies = Policy.objects.filter(id__in=named, callers__contains=[name]).prefetch_related("rules")
    granting = {policy.id for policy in policies if effective_callers(policy, policy.rules.all())}
    return default in granting or ids <= granting


def open_plan(state: PlanState) -> None:
    """Fix the facts on which operators decide, now that the old quorum has signed its party proofs and rules."""
    plan, old = state.content, [vertex for vertex in state.content.old if vertex in state.present]
    holders = holders_of({facts.keygen_id(party) for key in plan.keys for party in key.parties})
    claimed = _former_holders(plan) | holders
    keeping, unverified, names = set(state.members.names(plan.new)), set[str](), set[str]()
    renewable = _parties_of_former_card(state) if plan.renews and not state.renews else None
    for key in state.in_stage("idle"):
        proofs = state.proofs[key.index]
        unproven = set(plan.keys[key.index].parties) - {proof.party for proof in proofs.values()}
        # A vertex of the new quorum must not pass for an absent one, whose share is never deleted.
        holding = {holders.get(facts.keygen_id(party)) or STRANGER for party in unproven}
        if false_claim := _false_claim(state, proofs, claimed):
            state.leave_out(key, state.own_refusal("invalid", false_claim))
        elif holding & keeping or not all(vertex in proofs for vertex in old):
            state.leave_out(key, state.own_refusal("invalid"))
        elif renewable is not None and proofs[plan.initiator].party not in renewable:
            state.leave_out(key, state.own_refusal("same_card", about=plan.initiator))
        else:
            unverified, names = unverified | (set(plan.old) - proofs.keys()), names | holding
    if not state.joins:  # the initiator's word on who holds these parties proves nothing
        state.plan.unseated = {"vertices": sorted(unverified), "names": sorted(names)}
    if state.plan.move is not None:
        _leave_out_replaced(state)
        facts.store_key_facts(state, with_forecast=True)
    state.plan.opened_at = state.now
    state.plan.save(update_fields=["opened_at", "unseated", *({"rules", "callers"} & vars(state).keys())])
    state.changed()


def _former_holders(plan: PlanContent) -> dict[str, str]:
    """Return the peer's name for each party of a plan that only that peer's new card may claim, by keygen id."""
    parties = [bytes.fromhex(party) for key in plan.keys for party in key.parties]
    rows = PeerParty.objects.filter(party__in=parties, former_peer__isnull=False)
    return {facts.keygen_id(bytes(party).hex()): name for party, name in rows.values_list("party", "former_peer__name")}


def _parties_of_former_card(state: PlanState) -> set[str]:
    """Return the parties that a plan's keys had before this vertex's operators ended the initiator's last card.

    Only those can be renewed. Otherwise the thief of a card could pass its own move off as the expected renewal.
    """
    ended = FormerCard.objects.filter(name=state.members.name(state.content.initiator)).aggregate(at=Max("ended_at"))
    if ended["at"] is None:
        return set()
    public_keys = KeyShare.objects.filter(planned__plan=state.plan).values("public_key")
    earlier = KeyShare.objects.filter(public_key__in=public_keys, created_at__lt=ended["at"])
    return {party for parties in earlier.values_list("parties", flat=True) for party in parties}


def _false_claim(state: PlanState, proofs: Mapping[str, PartyProof], holders: Mapping[str, str | None]) -> str:
    """Return the reason if a vertex has proved another peer's party, for which an old backup suffices, or else ""."""
    for vertex, proof in proofs.items():
        name, holder = state.members.name(vertex), holders.get(facts.keygen_id(proof.party))
        if holder not in (None, name):
            advice = f"If {name} has restored that share and {holder} is gone for good, first remove the peer {holder}"
            return f"{name} claims a party that belongs to {holder}. {advice}"
    return ""


def _leave_out_replaced(state: PlanState) -> None:
    for key in state.in_stage("idle") if not state.joins else ():
        if key.seen.share != KeyShare.State.ACTIVE:
            state.leave_out(key, state.own_refusal("changed", CHANGED))


def _check_may_go_on(state: PlanState) -> None:
    plan, content = state.plan, state.content
    needed = [*content.new, *([content.initiator] if content.initiator not in plan.absent else [])]
    if plan.move is not None and plan.move.state == Move.State.REJECTED:
        state.halt(state.own_refusal("rejected"))
    elif not state.in_stage("idle", "starting", "joining"):
        return
    elif plan.former_own is not None:
        state.halt(state.own_refusal("renewed"))
    elif plan.deadline < state.now:
        state.halt(state.own_refusal("late"))
    elif barred := [vertex for vertex in needed if not state.members.is_active(vertex)]:
        state.halt(state.own_refusal("stranger", about=barred[0]))
    elif plan.token and not is_in_force(plan.token):
        state.halt(state.own_refusal("revoked"))
    elif plan.kind == "kit" and (refusal := custodian_refusal(state)):
        state.halt(refusal)
    elif outdated := _must_upgrade(state):
        text = upgrade_advice(get_text_list(sorted(state.members.names(outdated)), "and"))
        state.halt(state.own_refusal("upgrade", text, about=outdated[0]))
    elif content.scheduled and plan.kind == "refresh":
        _check_scheduled(state)


def _must_upgrade(state: PlanState) -> list[str]:
    """Return the vertices whose hellos would be refused, so that no operator is asked to approve a reshare in vain.

    The driver waits until all have answered, so that its caller learns all names at once.
    """
    is_waiting = state.drives and any(state.heard[vertex].stage == "unknown" for vertex in state.others)
    if state.plan.kind not in RESHARE_KINDS or is_waiting:
        return []
    return [vertex for vertex in state.others if state.heard[vertex].is_outdated]


def _check_scheduled(state: PlanState) -> None:
    """End a scheduled refresh that would outdate a backup, or that another vertex has asked for at the same time.

    Each driver has stored the other's plan before either can begin, so both agree that the lower id goes on.
    """
    share = KeyShare.objects.only("identity", "gid").get(id=state.keys[0].share_id)
    if backups_of(share).exists():
        state.halt(state.own_refusal("backup"))
    elif state.drives and state.in_stage("idle") and open_refreshes_of(share).filter(id__lt=state.plan.id).exists():
        state.halt(state.own_refusal("cancelled", "another request is already refreshing this key"))


def _ask_operators(state: PlanState) -> None:
    """Keep one decision open until operators have answered, once all vertices have checked the plan."""
    plan, kind = state.plan, kind_of(state.plan)
    if plan.kind == "refresh" or plan.approved_at or (plan.move and plan.move.state != Move.State.WAITING):
        return
    last = audit.last_decision(kind=kind, subject=str(plan.id)) if plan.opened_at is not None else None
    if last is not None and last.state == Decision.State.REJECTED:
        state.halt(state.own_refusal("rejected"))
    elif plan.kind == "key" and use_standing(state):
        withdraw_decision(state)
    elif plan.opened_at is not None:
        plan.save(update_fields=["absent"])  # the question reads it
        with suppress(ApiError):  # the chosen owner or policy was deleted, so operators must choose again
            can_change = state.joins or plan.kind == "kit"  # its owner and policies, or its keys' kits
            if last is None or plan.changed_at == state.now or (can_change and not state.has_asked_operators):
                state.has_asked_operators = True
                last = audit.request_decision(kind=kind, subject=str(plan.id), arguments={}, asked_by=plan.asked_by)
        if last is not None and plan.decision != last.id:
            plan.decision = last.id
            state.changed()


def withdraw_decision(state: PlanState) -> None:
    """No longer ask operators about a plan."""
    if (waiting := audit.open_proposal(kind=kind_of(state.plan), subject=str(state.plan.id))) is not None:
        audit.withdraw([waiting.id], asked_by=waiting.asked_by)


def ask_policies(plan_id: UUID, asked_by: str) -> bool:
    """Check a refresh against the key's policies, which may hold it for an operator. Return whether that was due.

    Call this outside of transactions.
    """
    waiting = Plan.objects.filter(id=plan_id, kind="refresh", approved_at=None, stop__isnull=True).exclude(
        opened_at=None
    )
    share = KeyShare.objects.filter(planned__plan__in=waiting).select_related("user").defer("sealed_share").first()
    held = Decision.objects.filter(id__in=waiting.values("decision"), state=Decision.State.PROPOSED)
    if share is None or held.exists():
        return False
    denied = None
    try:
        policy_check(share=share, action="refresh", fields={"key_id": share.id}, asker=asked_by)
    except Denied as error:
        denied = error
    with changing(plan_id) as state:
        if state is None:
            return False
        state.changed()
        if denied is None:
            state.plan.approved_at = state.now
        elif denied.waits:
            state.plan.decision = denied.decision_id
        else:
            state.halt(state.own_refusal("policy", denied.message))
    return True


def _fail(state: PlanState, key: KeyState) -> None:
    """Record a failed attempt. A new key or a refresh can't abort, so it ends if its protocol has begun."""
    state.update(key, error=key.seen.error or f"the reshare was {key.seen.reshare}", tried_at=state.now)
    if state.plan.kind == "kit":
        if len(releases_of(state.plan.id, key.index)) >= MAX_RELEASES:
            text = f"{MAX_RELEASES} attempts failed after this vertex sent its part, most recently because"
            state.leave_out(key, state.own_refusal("released", f"{text} {key.row.error}"))
    elif state.plan.kind != "move" and key.seen.filled:
        state.leave_out(key, state.own_refusal("failed", key.row.error))
