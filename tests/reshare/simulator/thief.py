"""The steps of a thief who has every API key, the relay's key, and one holder's backup of an earlier generation.

The backup has the victim's identity key and an outdated share of the first key, but not the key of the victim's vertex.
The thief may also control another vertex. In its quorums, `x` is a party that it makes up.

In the victim's seat it makes one of these claims: that it has `lost` the share, or that it deals. It then proves the
`outdated` share, sends a `copied` proof from an earlier hello, or leaves the proof out (`bare`).
"""

import os
from contextlib import suppress
from uuid import UUID

from cryptography.hazmat.primitives.asymmetric import ec

from keys.models import PartyIdentity
from keys.receipts import vertex_signatures
from keys.receipts.receipts import Bundle
from keys.shares.identities import identity_open
from mpc.identity import Identity, decode_keygen_id, encode_keygen_id
from mpc.quorums import ReshareConfig
from mpc.shares import Share
from mpc.wire import ReshareExtra, decode
from reshare.services.receive_receipts import receive
from tests.reshare.ledger.sites import NAMES
from tests.reshare.requests import departing_request, existing_request, joining_request, refresh_request
from tests.reshare.simulator.requests import RoomCall, holders_of, new_party
from tests.reshare.simulator.seats import Seat
from tests.reshare.simulator.secrecy import Thief
from tests.reshare.simulator.steps import action
from vertex.errors import ApiError

CLAIMS = ("lost", "outdated", "copied", "bare")
FORGERIES = ("CONFIRMED", "DELETED", "ABORTED", "FAILED")  # a STORED would need a proof of the new share
_API_USER = f"user:{UUID(int=0)}"


@action
def steal(world, *, at, holder=""):
    """Give the thief a vertex's backup of a replaced generation, and from now on all that the vertex `holder` has."""
    truth = world.truth
    shares = [x for x in truth.shares.values() if (x.vertex, x.public_key) == (at, truth.keys[0])]
    if truth.thief is None and (share := next((x for x in shares if truth.is_replaced(x.gid)), None)):
        truth.thief = Thief(share.party, _identity_seed(world, share), share.encoded, holder)


def _identity_seed(world, share):
    world.enter(share.vertex)
    return identity_open(PartyIdentity.objects.get(public=share.party)).reveal()


@action
def intrude(world, *, to="", threshold=2, claim="", absent="", again=0):
    """Ask the vertices for a reshare, or without `to` for a refresh. With a `claim`, take the victim's seat.

    With `again`, name the parties that operators have last asked for. The thief plays its own vertex's dealer itself,
    so that only the others' checks can stop it.
    """
    truth, thief = world.truth, world.truth.thief
    share, holders = holders_of(world, 1) if thief else (None, [])
    if share is None or (again and not world.machines.asked) or not set(to) <= {*world.online, "x"}:
        return
    old = {each.party: each for each in truth.generation(bytes(share.gid))}
    seats = {party: _identity_seed(world, each) for party, each in old.items() if _can_play(world, each)}
    seats |= {thief.victim: thief.identity_seed} if claim and thief.victim in old else {}
    is_refresh = not (to or again)
    if is_refresh:
        new, joiners, threshold = list(old), [], share.threshold
    elif again:
        named = world.machines.asked[-1].new
        new, joiners = [x.identity for x in named], [x for x in named if x.identity not in old]
    else:
        new, joiners = _new_quorum(world, to, old, share.scheme, seats)
    called = [x for x in holders if x.identity not in seats and (x.identity in new or x.name not in absent)]
    size = len({*new, *seats, *(party.identity for party in called)})
    if threshold > len(new):
        return
    room = world.sites.vertex.room(size)
    if not _is_wanted(world, share, new, threshold):
        thief.unasked_rooms.add(room)
    world.attacks["refreshes" if is_refresh else "reshares to strangers" if "x" in to else "other reshares"] += 1

    quorum = {"keygen_ids": list(map(encode_keygen_id, new)), "new_threshold": threshold, "approved": False}
    for party in called:
        ask = refresh_request if is_refresh else existing_request if party.identity in new else departing_request
        RoomCall(party, room, ask, {} if is_refresh else quorum).send(world)
    for party in (party for party in joiners if party.name in world.online):
        RoomCall(party, room, joining_request, quorum | {"expected_pubkey": bytes(share.public_key)}).send(world)
    for seed in seats.values():
        _sit_down(world, room, seed, old, new, threshold, claim)


def _can_play(world, share):
    """Return whether the thief can read a share and its identity key at its own vertex."""
    if share.vertex != world.truth.thief.holder or share.vertex not in world.working:
        return False
    world.enter(share.vertex)
    has_identity = not world.truth.is_gone(share.party) and PartyIdentity.objects.filter(public=share.party).exists()
    return has_identity and world.truth.is_intact(share)


def _new_quorum(world, to, old, scheme, seats):
    """Return a quorum's identities, and the parties that it creates at vertices. Add the made-up ones to `seats`."""
    new, joiners = [], []
    for name in to:
        if staying := [party for party, share in old.items() if share.vertex == name and party not in new]:
            new.append(staying[0])
        elif name == "x":
            stranger = Identity(os.urandom(32))
            world.truth.thief.strangers.add(stranger.public)
            seats[stranger.public] = stranger.reveal()
            new.append(stranger.public)
        else:
            joiners.append(new_party(world, name, scheme))
            new.append(joiners[-1].identity)
    return new, joiners


def _is_wanted(world, share, new, threshold):
    """Return whether a quorum is the present one, or one to which operators have asked to move this generation."""
    if (sorted(party.hex() for party in new), threshold) == (sorted(share.parties), share.threshold):
        return True
    asked = [each for each in world.machines.asked if (each.gid, each.threshold) == (bytes(share.gid), threshold)]
    return any({party.identity for party in each.new} == set(new) for each in asked)


@action
def take_seat(world, *, claim):
    """Take the victim's seat in each room that operators have asked for, and that still waits for the victim."""
    thief = world.truth.thief
    for call in [call for call in world.machines.late if thief and call.party.identity == thief.victim]:
        share, _ = holders_of(world, 1)
        old = {each.party: each for each in world.truth.generation(bytes(share.gid))} if share else {}
        if thief.victim in old:
            world.machines.late.remove(call)
            world.attacks["seats in operators' rooms"] += 1
            new = list(map(decode_keygen_id, call.fields["keygen_ids"]))
            _sit_down(world, call.room, thief.identity_seed, old, new, call.fields["new_threshold"], claim)


def _sit_down(world, room, seed, old, new, threshold, claim):
    """Join a room as the party with this identity seed, unless all vertices have refused it."""
    thief, party, found = world.truth.thief, Identity(seed).public, world.network.rooms.get(room)
    if found is None or not found.joined:
        return
    dealt, proof = old[party].encoded if party in old else None, None
    if party == thief.victim:
        world.attacks[f"claims `{claim}`"] += 1
        dealt = None if claim == "lost" else thief.outdated_share
        proof = {"copied": _last_proof(thief), "bare": b""}.get(claim)
    quorum = next(iter(old.values())).encoded
    config = ReshareConfig(
        room=room,
        size=found.size,
        scheme=Share.decode(quorum).scheme,
        new_identities=tuple(new),
        new_t=threshold,
        store_by=120,
        vote_by=86_400,
        role="joining" if party not in old else "existing" if party in new else "departing",
        deals=dealt is not None,
    )
    thief.seats.append(Seat(config, seed, quorum, dealt, proof))
    world.network.join_as_thief(room, party.hex())


def _last_proof(thief):
    """Return the proof in the last hello that the real victim has posted since the theft."""
    hellos = [each[thief.victim] for each in thief.hellos.values() if thief.victim in each]
    proofs = [decode(ReshareExtra, hello.extra).proof for hello in hellos if hello.ephemeral not in thief.ephemerals]
    return proofs[-1] if proofs else b""


@action
def forge(world, *, kind, to=NAMES, countersigned=0):
    """Post a receipt of the victim about the newest attempt. If `countersigned`, an unknown vertex signs it too."""
    truth, thief = world.truth, world.truth.thief
    attempt = truth.attempts_of(1)[-1] if thief else None
    if attempt is None or thief.victim not in attempt.old or (kind in ("CONFIRMED", "DELETED") and not attempt.digest):
        return
    thief.forged.add((attempt.rid, kind))
    world.attacks[f"forged {kind}"] += 1
    about = {"subject": attempt.rid, "gid": attempt.gid, "k": attempt.k, "body": {}}
    about["digest"] = attempt.digest if kind in ("CONFIRMED", "DELETED") else b""
    vertex = ec.derive_private_key(1, ec.SECP256R1()) if countersigned else None
    receipt = vertex_signatures.issue(Identity(thief.identity_seed), vertex, kind=kind, **about)
    for name in (name for name in to if name in world.online):
        with world.process(name), suppress(ApiError):
            receive(rid=attempt.rid, bundle=Bundle([receipt], None), actor=_API_USER)
