"""The steps by which a vertex renews its identity, and its peers accept the new card and approve its moves."""

from contextlib import suppress

from audit import services as audit
from audit.services import OperatorAnswer
from keys.models import Renewal
from keys.vertex_identity import open_key
from peers.models import Peer, Plan
from peers.own_keys import OwnKeys
from peers.plans.content import parse
from peers.renewal import orders, progress
from peers.renewal.switching import _readable_key
from peers.services.accepting import peer_request
from tests.reshare.simulator.operators import ANN, BOB, approve_subject
from tests.reshare.simulator.steps import action, step
from vertex.errors import ApiError


@action
def renew(world, *, at, stolen=1):
    """Let a vertex's operators prepare a new card, and approve the switch."""
    if at not in world.working:
        return
    with world.process(at), suppress(ApiError):
        orders.renewal_prepare(actor=ANN)
    world.settle()
    with world.process(at), suppress(ApiError):
        _approve(orders.switch_request(actor=ANN, was_stolen=bool(stolen)))
        world.sites.cards[at] = OwnKeys.of(open_key(_readable_key(Renewal.objects.get(switched_at=None))))
    world.settle()
    world.find_letterboxes()


@action
def accept_cards(world, *, at):
    """Let these vertices' operators accept each peer's present card."""
    for name in (name for name in at if name in world.working):
        with world.process(name):
            for peer in Peer.objects.order_by("name"):
                _approve(peer_request(name=peer.name, card=world.sites.cards[peer.name].card(peer.name), actor=ANN))
    world.settle()
    world.find_letterboxes()


def _approve(asked):
    for actor in (ANN, BOB) if asked is not None else ():
        answer = OperatorAnswer(actor, "checked", bytes(asked.statement_hash), in_person=True, acknowledged=True)
        audit.decide(kind=asked.kind, subject=asked.subject, answer=answer, arguments=asked.arguments)


@action
def approve_renewal(world, *, at):
    """Let these vertices' operators approve the moves of renewals that they are asked about."""
    for name in (name for name in at if name in world.online):
        with world.process(name):
            for plan in Plan.objects.filter(move__state="waiting", stop__isnull=True).order_by("created_at"):
                if parse(plan.text).renews:
                    approve_subject(world, "move", plan.id)
        world.settle()


@action
def continue_renewal(world, *, at):
    if at in world.online:
        with world.process(at), suppress(ApiError):
            orders.renewal_continue(actor=ANN)


@action
def expect_renewal(world, *, at, state, peers="", keys=""):
    """State a renewal's progress. `keys` has the stage of each remaining key, with commas between them."""
    world.enter(at)
    found = progress.progress()
    shown = found.state, "".join(found.peers), ",".join(key.stage for key in found.keys)
    assert shown == (state, peers, keys), (found, world.truth.violations)


def random_renewal(draw, at, holders):
    """Return the steps up to a renewal's reshares. Some peers may be late, and some vertex may crash in them."""
    accepting = holders if draw.random() < 0.85 else holders.replace(draw.choice(holders), "")
    steps = [step("renew", at=at, stolen=draw.choice([0, 1])), step("accept_cards", at=accepting or at)]
    steps += [step("wait", seconds=70)] * 2
    faults = [
        step("crash", at=draw.choice([at, *holders]), after=draw.randint(1, 40)),
        step("set_places", at=holders, places=0),
        step("back_up_database", at=at),
    ]
    return [*steps, *draw.sample(faults, draw.choice([1, 1, 2])), step("approve_renewal", at=holders)]
