"""The handling of letters about plans. Nothing in them is trusted, except that their sender has written them.

Vertices validate a plan before asking their operators, which costs one letter but spares them impossible requests. Even
a leaving vertex's rejection ends a move, so that the others decide again knowing about it. A peer's pending move
doesn't block reshares with a room, or a leaver could block its own removal. A move has a single old and new set of
vertices, so nobody learns of keys that they don't hold.
"""

from collections.abc import Collection
from datetime import UTC, datetime, timedelta
from functools import partial

import msgspec
import structlog
from django.db import IntegrityError, transaction
from django.db.models import Count, Q, QuerySet

from audit import services as audit
from audit.services import revived
from peers.letters.opening import MAX_SKEW, ReceivedLetter
from peers.letters.plan_kinds import MAX_KEYS, Ask, Cause, End, Position, Start
from peers.models import Peer, Plan, PlannedKey
from peers.plans import attempts, driving, ending, grants, own_part, pacing, party_proofs, relay_choice, signatures
from peers.plans.causes import LetterRefused
from peers.plans.content import LIFE, PlanContent, digest_of, is_sound, parse, works_without
from peers.plans.members import Members, fingerprint
from peers.plans.state import PlanState
from peers.plans.steps import step
from peers.plans.storing import plan_store
from reshare.models import Move
from reshare.protocol.upgrades import is_outdated
from vertex.http import is_too_deep
from vertex.liveness import reconciled
from vertex.locks import locked_fairly
from vertex.requests import bound_request_id, valid_request_id

log = structlog.get_logger()
MAX_OPEN = 100  # plans of one peer that are open, or have just ended without an approval
MAX_IN_VAIN = 10_000  # keys in similar plans of one peer that have ended without an approval within a day
# The same for all of its plans. The largest request fits, so a vertex that joins, and knows no key, admits its retry.
MAX_TOTAL_IN_VAIN = MAX_OPEN * MAX_KEYS
MOST_ABSENT = 3  # plans with this many absent vertices or more are similar
MAX_TEXT = 400_000  # characters of a plan
ENDED_COUNT = timedelta(minutes=10)


def handle(received: ReceivedLetter, letter: Ask | Position | Start | End) -> None:
    """Do what a letter about a plan asks for, or answer why not."""
    if reconciled():
        with bound_request_id(valid_request_id(letter.request_id) if isinstance(letter, Ask) else ""):
            _handle(received, letter)


def _handle(received: ReceivedLetter, letter: Ask | Position | Start | End) -> None:
    sender = fingerprint(received.peer.identity_key)
    try:
        if not received.is_timely:
            _answer_untimely(received, sender, letter)
        elif isinstance(letter, Ask):
            _on_ask(received, sender, letter)
        elif isinstance(letter, Position):
            step(letter.plan, partial(_on_position, received, sender, letter))
        elif isinstance(letter, Start):
            step(letter.plan, partial(_on_start, received, sender, letter))
        else:
            step(letter.plan, partial(_on_end, sender, letter))
    except LetterRefused as refused:
        _record_refusal(received, letter, refused)
        if isinstance(letter, Ask):
            received.answer(
                Position(letter.plan, "refused", cause=Cause(Members.read().own, refused.code, refused.about))
            )


def _record_refusal(received: ReceivedLetter, letter: Ask | Position | Start | End, refused: LetterRefused) -> None:
    data = {"plan": str(letter.plan), "cause": refused.code}
    log.info("plan_refused", peer=received.peer.name, **data)
    audit.record_refusal(action="plan.refused", actor=received.peer.actor, subject=received.peer.actor, data=data)


def _answer_untimely(received: ReceivedLetter, sender: str, letter: Ask | Position | Start | End) -> None:
    """Let a plan that nobody has decided about fail with an error that names the clock. Later letters are repeated."""
    if isinstance(letter, Ask) and letter.text:
        raise LetterRefused("clock")
    if isinstance(letter, Position) and letter.cause is not None and letter.cause.code == "clock":
        refusal = Position(letter.plan, "refused", cause=letter.cause)
        step(letter.plan, partial(_on_position, received, sender, refusal))


def _on_ask(received: ReceivedLetter, sender: str, letter: Ask) -> None:
    news = partial(_on_question, received, sender, letter)
    if step(letter.plan, news):
        return
    if not letter.text:
        received.answer(Position(letter.plan, "unknown"))
    elif _store(received, sender, letter):
        step(letter.plan, news)


def _store(received: ReceivedLetter, sender: str, letter: Ask) -> bool:
    """Store a peer's plan. Return False if the peer must ask again later, because it has too many open ones."""
    members = Members.read()
    content = _verified(received, sender, letter, members)
    unproven = _unproven_keys(content, sender, letter, members) if members.own in content.old else set()
    asked_by = members.peers[content.initiator].actor
    try:
        with transaction.atomic(), audit.recorded_last():
            locked_fairly(Peer, no_key=True).get(id=members.peers[content.initiator].id)
            if Plan.objects.filter(id=content.id).exists():
                return True
            if _counted(asked_by, received) >= MAX_OPEN:
                return False
            ended = _ended_in_vain(asked_by, received)
            if _similar_keys(ended, content.kind, len(set(letter.absent))) > MAX_IN_VAIN or _is_over_total(
                ended, content
            ):
                raise LetterRefused("busy")
            if Move.objects.filter(id=content.id).exists():
                raise LetterRefused("invalid")
            plan_store(
                content,
                letter.text,
                members,
                unproven=unproven,
                absent=sorted(set(letter.absent)),
                signature=letter.signature,
                asked_by=asked_by,
                driver=sender,
                relay=received.relay,
            )
    except IntegrityError as error:  # another initiator has just used this id
        raise LetterRefused("invalid") from error
    return True


def _counted(asked_by: str, received: ReceivedLetter) -> int:
    recent = Plan.objects.filter(asked_by=asked_by, created_at__gt=received.now - 2 * LIFE)
    in_vain = Q(ended_at__gt=received.now - ENDED_COUNT, approved_at=None, move__approved_at=None)
    return recent.filter(Q(ended_at=None) | in_vain).count()


def _ended_in_vain(asked_by: str, received: ReceivedLetter) -> QuerySet[Plan]:
    """Return a peer's plans of the last day that have ended without an approval."""
    today = Plan.objects.filter(asked_by=asked_by, created_at__gt=received.now - timedelta(days=1))
    return today.filter(approved_at=None, move__approved_at=None, ended_at__isnull=False)


def _is_over_total(ended: QuerySet[Plan], content: PlanContent) -> bool:
    """Return whether the ended plans have too many keys, unless the new plan has only keys that are among them.

    Only keys that this vertex holds are recognised, because a peer can invent others.
    """
    counted = PlannedKey.objects.filter(plan__in=ended)
    if counted.count() <= MAX_TOTAL_IN_VAIN:
        return False
    gids = [bytes.fromhex(key.gid) for key in content.keys if key.gid]
    return counted.filter(share__gid__in=gids).values("share__gid").distinct().count() < len(content.keys)


def _similar_keys(ended: QuerySet[Plan], kind: str, absent: int) -> int:
    """Count the keys of the ended plans of this kind, and with this number of absent vertices.

    Any member can end a plan, so a leaver can use up the initiator's allowance. That must block neither the retry in
    which it is absent, nor other kinds of plans. Only the driver could say who ended a plan, and it may lie.
    """
    by_absent = ended.filter(kind=kind).values_list("absent").annotate(number=Count("keys"))
    return sum(number for names, number in by_absent if min(len(names), MOST_ABSENT) == min(absent, MOST_ABSENT))


def _verified(received: ReceivedLetter, sender: str, letter: Ask, members: Members) -> PlanContent:
    """Return a plan that its initiator has signed, and whose vertices are all this one or active peers."""
    if len(letter.text) > MAX_TEXT:
        raise LetterRefused("invalid")
    try:
        content = parse(letter.text)
        if is_too_deep(msgspec.json.decode(letter.text)):  # an older Python could not read the stored plan
            raise LetterRefused("invalid")
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise LetterRefused("invalid") from error
    present = [vertex for vertex in content.members if vertex not in letter.absent]
    if content.id != letter.plan or not is_sound(content) or not works_without(content, letter.absent):
        raise LetterRefused("invalid")
    if members.own not in present or content.initiator == members.own or sender not in present:
        raise LetterRefused("invalid")
    for vertex in (content.initiator, *present):
        if not members.is_active(vertex):
            raise LetterRefused("stranger", vertex)
    signed = signatures.is_plan_of(members.pem(content.initiator), digest_of(letter.text), letter.signature or "")
    if not signed or not content.may_drive(sender):
        raise LetterRefused("invalid")
    if not 0 < content.not_after - received.now.timestamp() <= LIFE.total_seconds() + MAX_SKEW:
        raise LetterRefused("late")
    return content


def _unproven_keys(content: PlanContent, sender: str, letter: Ask, members: Members) -> set[int]:
    """Return the keys of which the sender proves no party. Raise LetterRefused unless it left out these, not all.

    The answer must not reveal whether this vertex holds such a key, or the key's rules.
    """
    proofs, pem, digest = letter.proofs.get(sender, {}), members.pem(sender), digest_of(letter.text)
    unproven = set(range(len(content.keys)))
    for index, key in enumerate(content.keys):
        if (
            (proof := proofs.get(index))
            and proof.party in key.parties
            and signatures.is_proof_of(pem, digest, index, proof)
        ):
            unproven.remove(index)
    if not unproven <= letter.left_out.keys() or len(unproven) == len(content.keys):
        raise LetterRefused("invalid")
    return unproven


def _follow(state: PlanState, received: ReceivedLetter, sender: str, turn: int, absent: Collection[str]) -> bool:
    """Accept the sender as the driver. Return False if another vertex has taken over from it."""
    plan = state.plan
    if not state.content.may_drive(sender):
        raise LetterRefused("invalid")
    if sender in plan.absent or turn < plan.turn or (turn == plan.turn and state.drives and sender > state.own):
        return False
    absent = sorted({*plan.absent, *absent})
    if {state.own, sender} & set(absent) or not works_without(state.content, absent):
        raise LetterRefused("invalid")
    if absent != plan.absent and not state.content.may_dismiss(sender):
        return False
    if (plan.driver, plan.absent) != (sender, absent):
        state.changed()
    plan.driver, plan.turn, plan.absent, plan.relay, plan.heard_at = sender, turn, absent, received.relay, state.now
    return True


def _on_question(received: ReceivedLetter, sender: str, letter: Ask, state: PlanState) -> None:
    if letter.text and letter.text != state.plan.text:
        raise LetterRefused("invalid")
    follows = _follow(state, received, sender, letter.turn, letter.absent)
    state.answers = sender, follows and letter.wants_proofs
    if not follows or state.plan.ended_at is not None:
        return
    _confirm_decision(state, as_of=state.now)
    state.heard[sender].queued = letter.queued
    state.heard[sender].is_outdated = is_outdated(received.reshare_protocol)
    for vertex, stage in letter.stages.items():
        if vertex in state.heard:
            state.heard[vertex].stage, state.heard[vertex].decision = stage, None
    for key in state.in_stage("idle"):
        if key.index in letter.left_out:
            state.leave_out(key, state.reported(letter.left_out[key.index], sender, letter.turn))
    if letter.open and state.plan.opened_at is None and state.plan.stop is None:
        _open(state, letter)


def _open(state: PlanState, letter: Ask) -> None:
    """Verify the old quorum's answers, and let this vertex's operators decide."""
    old = [vertex for vertex in state.others if vertex in state.content.old]
    for key in state.in_stage("idle"):
        proofs = {vertex: proof for vertex in old if (proof := letter.proofs.get(vertex, {}).get(key.index))}
        party_proofs.take_proofs(state, key, proofs)
    for vertex in filter(state.content.passes_rules, state.others):
        if vertex in letter.rules:
            party_proofs.take_rules(state, vertex, letter.rules[vertex])
        elif state.joins:  # a vertex that stays needs the rules only to warn its operators
            raise LetterRefused("invalid")
    for vertex, callers in letter.callers.items():
        grants.take(state, vertex, callers)
    own_part.open_plan(state)


def _on_position(received: ReceivedLetter, sender: str, letter: Position, state: PlanState) -> None:
    plan = state.plan
    if sender not in state.heard or not state.drives:
        return
    if plan.ended_at is not None:
        if letter.cause is None and len({*letter.done, *letter.left_out}) < len(state.keys):
            state.letters.append((sender, ending.end_letter(state, sender)))
        return
    if sender in plan.absent:
        return
    taken_over = letter.turn > plan.turn and (sender == letter.driver or sender in state.content.new)
    if taken_over and letter.driver in state.others and state.content.may_drive(letter.driver or ""):
        plan.driver, plan.turn, plan.heard_at = letter.driver or "", letter.turn, state.now
    else:
        if letter.driver == state.own:
            plan.turn = max(plan.turn, letter.turn)  # this vertex's database may have been restored
        relay_choice.record_answer(state, sender, received.relay)
        state.heard[sender].is_outdated = is_outdated(received.reshare_protocol)
        driving.record(state, sender, letter)
        _confirm_decision(
            state, as_of=datetime.fromtimestamp(min(state.heard[vertex].at for vertex in state.others), UTC)
        )


def _confirm_decision(state: PlanState, *, as_of: datetime) -> None:
    """Record that the plan was open at the other vertices at this time, in case a restore has revived its decision."""
    if state.plan.decision is not None and state.plan.stop is None and not own_part.is_approved(state):
        revived.confirm([state.plan.decision], as_of=as_of)


def _on_start(received: ReceivedLetter, sender: str, letter: Start, state: PlanState) -> None:
    if not _follow(state, received, sender, letter.turn, letter.absent):
        state.answers = sender, False
        return
    is_ready = state.plan.ended_at is None and own_part.stage_of(state) == "ready"
    state.heard[sender].queued = False
    by_index = {attempt.index: attempt for attempt in letter.attempts if attempt.index < len(state.keys)}
    state.announced = max(by_index, default=-1)
    if is_ready and state.joins and len(state.keys) > 1:
        state.lock_peers()  # the next batch's parties need this lock, and upgrading `accept`'s shared one can deadlock
    refusals = []
    for attempt in by_index.values():
        try:
            if not is_ready:
                raise LetterRefused("not_approved")
            attempts.accept(state, attempt)
        except LetterRefused as refused:
            refusals.append((attempt, refused))
    for attempt, _ in refusals[: pacing.BATCH]:
        attempts.decline(state, attempt)
    if refusals:
        state.afterwards.append(partial(_record_refusal, received, letter, refusals[0][1]))
        state.answers = sender, True


def _on_end(sender: str, letter: End, state: PlanState) -> None:
    if state.content.may_drive(sender) and sender not in state.plan.absent and letter.turn >= state.plan.turn:
        if (heard := state.heard.get(letter.cause.vertex)) is not None and letter.cause.code == "rejected":
            heard.stage = "rejected"
        if state.in_stage("idle", "starting", "joining"):
            state.halt(state.reported(letter.cause, sender, letter.turn))
