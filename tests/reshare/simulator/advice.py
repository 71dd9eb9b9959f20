"""What operators do once the faults have ended: only what their own vertex's pages say, and only if it is true.

They want each reshare to complete, unless its page advises a rejection. They call the vertices that a page names, and
record as lost those that are gone for good. If a page asks, they take that back for the others.
"""

from audit import services as audit
from audit.holdings import LONGEST_PAUSE
from keys.models import KeyShare, PartyIdentity
from keys.policies.attaching import key_policy_set
from mpc.identity import decode_keygen_id
from reshare.models import Reshare
from reshare.status.observing import situation_of
from reshare.status.phases import Action, Phase
from tests.reshare.simulator import operators, requests
from tests.reshare.simulator.steps import reshare_of, reshares_of

MAX_ROUNDS = 12  # a file there and back, each waiver, a repair and its confirmation can need a round of their own
_ADVISE_REJECTION = (Phase.OUTBID, Phase.TOO_FEW_NEW_SHARES)
_DECISIONS = {Action.AGREE: "agree", Action.CONFIRM: "deletion", Action.WAIVE: "waive", Action.CARRY: "carry"}
_OTHER_PAGES = ("start", "move", "lift_bans")  # those of the vertex, the key and the move
_ON_ANY_PAGE = ("let_act", "vertex_found")


def rounds(world):
    """Yield for each round of `follow_pages`, until operators give up because nothing happens for an hour."""
    idle, progress = 0, None
    for _ in range(MAX_ROUNDS):
        idle = idle + 1 if progress == (progress := _progress(world)) else 0
        if idle == 3:
            return
        if idle == 2:
            world.wait(LONGEST_PAUSE + 1)
        yield


def _progress(world):
    return world.transitions.total(), [
        world.reached[kind] for kind in (*_DECISIONS.values(), *_OTHER_PAGES, *_ON_ANY_PAGE)
    ]


def follow_pages(world, key):
    """Let the operators of each vertex act once on what they see about a key, and let a minute pass."""
    for name in world.online:
        for steps in operators.offers(world, name, _OTHER_PAGES, rows=20).values():
            for offered in steps:
                if offered.name == "start" or dict(offered.arguments).get("key", 1) == key:
                    offered.run(world)
        _let_restored_shares_act(world, name, key)
    for name in world.online:
        world.enter(name)
        for number, row in enumerate(reshares_of(world, key)):
            if row.ended_at is None:
                _follow_page(world, at=name, key=key, row=number)
    world.wait(61)


def _let_restored_shares_act(world, name, key):
    """Agree on the key's page, which also shows a restored share whose vertex knows no reshare, and set its policy."""
    with world.process(name):
        suspended = KeyShare.objects.filter(public_key=world.truth.keys[key - 1], suspended=KeyShare.RESTORED)
        for share_id in suspended.order_by("created_at").values_list("id", flat=True):
            operators.approve_subject(world, "let_act", share_id)
        for share in KeyShare.objects.filter(public_key=world.truth.keys[key - 1], state__in=KeyShare.LIVING):
            if share.has_lost_policy:
                _approve_no_policy(share)
    world.settle()


def _approve_no_policy(share):
    proposal = key_policy_set(key_id=share.id, policy_id=None, actor=operators.ANN)
    answer = audit.OperatorAnswer(operators.BOB, "checked", audit.statement_hash(proposal.statement), in_person=True)
    audit.decide(kind=proposal.kind, subject=proposal.subject, answer=answer, arguments=proposal.arguments)


def _situation(world, *, at, key, row):
    world.enter(at)
    return situation_of(reshare_of(world, key, row))


def _follow_page(world, **where):
    truth, situation = world.truth, _situation(world, **where)
    if situation.is_held:
        operators.look(world, **where)  # that asks for proofs, which may end the hold
        situation = _situation(world, **where)
    if (delivery := situation.observed.reach.delivery) is not None:
        for name in _vertices(truth, delivery.recipients):
            operators.carry_file(world, to=name, **where)
        situation = _situation(world, **where)
    if situation.phase == Phase.ABORTING:
        for name in _vertices(truth, situation.waits_for):
            operators.exchange_receipts(world, to=name, **where)
        situation = _situation(world, **where)
    for party in situation.waits_for:
        if truth.is_gone(decode_keygen_id(party)):
            operators.record(world, at=where["at"], holder=party, what="vertex_lost")
    if found := [party for party in situation.held_by_records if not truth.is_gone(decode_keygen_id(party))]:
        for party in found:
            operators.record(world, at=where["at"], holder=party, what="vertex_found")
        return
    if situation.phase in _ADVISE_REJECTION:
        if Action.REJECT in situation.actions and situation.observed.me not in situation.observed.votes.against:
            operators.reject(world, **where)
        return
    for action, decision in _DECISIONS.items():
        if action in situation.actions:
            operators.approve(world, what=decision, **where)
            situation = _situation(world, **where)


def _vertices(truth, keygen_ids):
    return sorted({truth.vertex_of(decode_keygen_id(party)) for party in keygen_ids} - {None})


def supersede_failed(world, key):
    """Reshare a key again if a page says that an attempt has failed and still waits for votes.

    An old holder reshares it among the old holders. A joiner asks them to repeat the change.
    """
    for name in world.online:
        world.enter(name)
        for row in [row for row in reshares_of(world, key) if row.state in Reshare.OPEN]:
            world.enter(name)
            if situation_of(Reshare.objects.get(id=row.id)).phase != Phase.ABORTING:
                continue
            if row.old_share_id is None:
                to = "".join(_vertices_with(world, list(map(bytes.fromhex, row.new_parties))))
                requests.supersede(world, to=to, threshold=row.new_threshold, key=key)
            else:
                requests.repair(world, key, set(map(bytes.fromhex, row.old_parties)))
            world.settle()


def _vertices_with(world, parties):
    """Yield the vertex of each of these parties, even if it never had a share."""
    for name in world.online:
        world.enter(name)
        yield from [name] * PartyIdentity.objects.filter(public__in=parties).count()
