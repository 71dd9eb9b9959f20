"""The steps by which API users and operators ask for keys, reshares, refreshes and moves.

A quorum has one letter for each party, so `aab` has two parties at the vertex a. A capital letter is a new party even
if its vertex holds an old share, so with `abC` the company c leaves and joins again.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from keys.models import KeyShare, ProtocolSession
from keys.party_lists import sign_list
from keys.sessions.cancelling import cancel_room_request
from keys.sessions.services import UNSTARTED
from keys.shares.storage import ShareUnusable
from keystore import KeystoreError
from mpc.identity import encode_keygen_id
from peers.models import Plan
from peers.plans import requests as plans
from reshare.models import Reshare
from reshare.services.move_keys import move_request
from tests.life import Party, keygen_request
from tests.reshare.requests import (
    departing_request,
    existing_request,
    joining_request,
    new_quorum,
    refresh_request,
    request_fields,
)
from tests.reshare.simulator.operators import approve, approve_subject
from tests.reshare.simulator.steps import action
from vertex.errors import ApiError

REFUSALS = (ApiError, ShareUnusable, KeystoreError)


class Change(NamedTuple):
    """One key's reshare. `old` has the old holders that take part, and `share` is one of their shares."""

    share: KeyShare
    old: list
    new: list

    @property
    def parties(self):
        return [*self.old, *(party for party in self.new if party not in self.old)]


class Asked(NamedTuple):
    """A new quorum to which operators have asked to move the generation `gid`."""

    gid: bytes
    new: list
    threshold: int


class RoomCall(NamedTuple):
    """One party's request for a reshare. `ask` is the function for its role, and `fields` are the other arguments."""

    party: Party
    room: str
    ask: Callable
    fields: dict

    def send(self, world):
        with world.process(self.party.name), suppress(*REFUSALS):
            if KeyShare.objects.filter(id=self.party.key_id).exists():  # a restored database may lack it
                self.ask(**request_fields(world.sites.vertex, self.party, self.room), **self.fields)


@action
def create_keys(world, *, holders, threshold=2, scheme="ed25519", keys=1, strangers=""):
    """Generate keys. The vertices in `strangers` have no peers, so only rooms and files reach them."""
    vertex = world.sites.vertex
    world.truth.strangers |= set(strangers)
    world.end_peerings()
    for _ in range(keys):
        parties, room = [new_party(world, name, scheme) for name in holders], vertex.room(len(holders))
        for party in parties:
            world.enter(party.name)
            others = [each.keygen_id for each in parties if each is not party]
            fields = request_fields(vertex, party, room)
            keygen_request(**fields, num_parties=len(parties), threshold=threshold, keygen_ids=others)
        world.settle()
        for party in parties:
            world.enter(party.name)
            world.truth.find_shares()
        world.truth.keys.append(bytes(parties[-1].share.public_key))
    world.wait(2)
    for name in world.online:
        world.machines.backups[name] = world.sites.copy_database(name)


def new_party(world, name, scheme):
    world.enter(name)
    return world.sites.vertex.party(name, scheme)


def holders_of(world, key):
    """Return a share of the newest generation that a vertex has activated, and that generation's reachable parties."""
    rows = []
    for name in world.online:
        world.enter(name)
        shares = KeyShare.objects.filter(public_key=world.truth.keys[key - 1]).exclude(activated_at=None)
        rows += [(name, share) for share in shares.select_related("identity", "user").order_by("identity__public")]
    if not rows:
        return None, []
    order = [gid for _, gid in world.truth.shares]
    newest = max((share for _, share in rows), key=lambda share: order.index(bytes(share.gid)))
    return newest, [Party(name, x.user, x.id, bytes(x.identity.public)) for name, x in rows if x.gid == newest.gid]


def _change(world, key, to, absent):
    share, holders = holders_of(world, key) if key <= len(world.truth.keys) else (None, [])
    if share is None or not set(to.lower()) <= set(world.online):
        return None
    new = []
    for name in to:
        staying = next((party for party in holders if party.name == name and party not in new), None)
        new.append(staying or new_party(world, name.lower(), share.scheme))
    return Change(share, [party for party in holders if party in new or party.name not in absent], new)


def _numbers(keys):
    return [int(digit) for digit in str(keys)]


@action
def reshare(world, *, to, threshold=2, keys=1, absent="", deletions=0, late=""):
    """Reshare keys in rooms. `keys` has one digit for each key, and `deletions` is `deletions_required`.

    The users of the vertices in `late` send their requests only at the step `arrive`.
    """
    for key in _numbers(keys):
        if (change := _change(world, key, to, absent)) is not None:
            _call(world, change, threshold, deletions, late)


def _call(world, change, threshold, deletions=0, late=""):
    room, quorum = world.sites.vertex.room(len(change.parties)), new_quorum(change.new, threshold)
    world.machines.asked.append(Asked(bytes(change.share.gid), change.new, threshold))
    for party in change.parties:
        if party not in change.old:
            call = RoomCall(party, room, joining_request, quorum | {"expected_pubkey": bytes(change.share.public_key)})
        else:
            ask = existing_request if party in change.new else departing_request
            call = RoomCall(party, room, ask, quorum | {"deletions_required": deletions or None})
        if party.name in late:
            world.machines.late.append(call)
        else:
            call.send(world)


@action
def arrive(world):
    """Send the late requests of the vertices that are online."""
    for call in [call for call in world.machines.late if call.party.name in world.online]:
        world.machines.late.remove(call)
        call.send(world)


@action
def cancel(world, *, at):
    """Try to cancel each request of a vertex whose protocol has not begun there."""
    if at not in world.online:
        return
    with world.process(at):
        unstarted = ProtocolSession.objects.filter(kind="reshare", state__in=UNSTARTED).exclude(operation=None)
        for session in unstarted.order_by("created_at"):
            try:
                if cancel_room_request(session.operation, actor="operator:ann"):
                    world.truth.cancelled[session.room] = at
                    world.reached["cancel"] += 1
            except ApiError as error:
                if not world.network.traffic.is_faulty and world.network.rooms[session.room].filled is None:
                    world.truth.violate("a request whose room isn't full can't be cancelled", error.message)


@action
def supersede(world, *, to, threshold=2, key=1, absent="", late=""):
    """Let the old holders' operators allow another attempt, and start it."""
    _allow_another(world, key, set(world.online) - set(absent))
    reshare(world, to=to, threshold=threshold, keys=key, absent=absent, late=late)


def _allow_another(world, key, names):
    for name in sorted(names):
        world.enter(name)
        for row in range(Reshare.objects.filter(state__in=Reshare.OPEN).count()):
            approve(world, at=name, what="supersede", key=key, row=row)
    world.settle()


def repair(world, key, identities):
    """Reshare a key among exactly these parties. A vertex's other party may have lost its share."""
    _allow_another(world, key, {world.truth.vertex_of(identity) for identity in identities})
    share, holders = holders_of(world, key)
    if parties := [party for party in holders if party.identity in identities]:
        _call(world, Change(share, parties, parties), share.threshold)


@action
def refresh(world, *, key=1):
    share, holders = holders_of(world, key) if key <= len(world.truth.keys) else (None, [])
    if share is not None and len(holders) == len(share.parties):
        room = world.sites.vertex.room(len(holders))
        for party in holders:
            with world.process(party.name), suppress(*REFUSALS):
                refresh_request(**request_fields(world.sites.vertex, party, room))


@action
def move(world, *, to, threshold=2, keys=1, absent=""):
    """Let every vertex request and approve one move of these keys, and reshare them in rooms."""
    changes = list(filter(None, (_change(world, key, to, absent) for key in _numbers(keys))))
    names, lists = sorted({party.name for change in changes for party in change.parties}), {}
    own = {name: [(x, party) for x in changes for party in x.parties if party.name == name] for name in names}
    for name in names:
        with world.process(name), suppress(*REFUSALS):
            lists[name] = sign_list(name, [party.share for _, party in own[name]])
    for name in lists:
        with world.process(name), suppress(*REFUSALS):
            wanted = [_wanted(change, party, threshold) for change, party in own[name]]
            others = [signed for other, signed in lists.items() if other != name]
            asked = move_request(user=own[name][0][1].user, keys=wanted, party_lists=others)
            approve_subject(world, "move", asked.id)
    for change in changes:
        _call(world, change, threshold)


def _wanted(change, party, threshold):
    wanted = {"key_id": party.key_id, **new_quorum(change.new, threshold)}
    if party in change.old:
        return wanted
    old = [encode_keygen_id(bytes.fromhex(each)) for each in change.share.parties]
    described = {"old_keygen_ids": old, "old_threshold": change.share.threshold, "policies": []}
    return wanted | described | {"public_key": bytes(change.share.public_key)}


@action
def move_through(world, *, at, to, threshold=2, keys=1, absent=""):
    """Ask one vertex to move keys, and approve that everywhere. Several keys can only replace one holder."""
    found = [holders_of(world, key)[1] for key in _numbers(keys) if key <= len(world.truth.keys)]
    own = [party for holders in found for party in holders if party.name == at]
    if not own:
        return
    held_by = {party.name for party in found[0]} | set(absent)
    leaving, joining = sorted(held_by - set(to)), sorted(set(to) - held_by)
    if not joining:  # otherwise the vertices choose the new parties, which the thief can't guess
        staying = [party for party in found[0] if party.name in to]
        world.enter(at)
        world.machines.asked.append(Asked(bytes(own[0].share.gid), staying, threshold))
    asked, caller = [], plans.Requester("operator:ann")
    with world.process(at), suppress(*REFUSALS):
        shares, away = [party.share for party in own], list(absent)
        if len(shares) > 1 and len(leaving) == len(joining) == 1:
            replaced = {"leaving": leaving[0], "joining": joining[0]}
            asked, _ = plans.replacement_request(caller, shares=shares, **replaced, absent=away, every=False)
        else:
            asked = [
                plans.reshare_request(caller, share=shares[0], parties=list(to), new_threshold=threshold, absent=away)
            ]
    world.settle()
    for plan in asked:
        for name in world.online:
            with world.process(name):
                if Plan.objects.filter(id=plan.id).exists():
                    approve_subject(world, "move", plan.id)


@action
def refresh_through(world, *, at, key=1):
    """Ask one vertex to refresh a key."""
    holders = holders_of(world, key)[1] if key <= len(world.truth.keys) else []
    for party in [party for party in holders if party.name == at][:1]:
        with world.process(at), suppress(*REFUSALS):
            plans.refresh_request(plans.Requester("operator:ann"), share=party.share)
