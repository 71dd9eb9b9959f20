"""The oracle for what a page says that an action will do (`reshare.status.phases.EFFECTS`).

A page can only speak of what its vertex knows. So a promise of progress is checked only if no fault is in its way, and
a statement about the count only if the vertex knows all votes.
"""

from dataclasses import dataclass

from django.conf import settings

from keys.models import KeyShare
from mpc.identity import decode_keygen_id
from reshare.models import Reshare
from reshare.orders.attempt_orders import may_supersede
from reshare.status.observing import situation_of
from reshare.status.phases import Effect, Phase

ANSWER_PAUSE = 11  # seconds until a holder answers again, if it was asked too often
_WAITS_FOR_PROOFS = (Phase.HOLDER_SILENT, Phase.CANNOT_ASK, Phase.NEW_SHARE_LOST, Phase.PAIR_STATE_MISSING)


@dataclass(frozen=True)
class Promise:
    """The effect that a page has stated just before operators acted, and the facts at that moment."""

    effect: Effect
    at: str
    row_id: object
    rid: bytes
    party: bytes
    votes: dict
    knows_votes: bool
    named: frozenset  # the old holders whose shares the page says will be erased
    waivable: frozenset  # the new holders that were lost, unpaired or not responding
    silent: frozenset  # the vertices of those that were not responding
    awaited: frozenset  # the vertices of the old holders that were not responding
    phase: Phase


def read_promise(world, row, action):
    """Return what the current vertex's pages say about an action, or None if they don't offer it."""
    situation, attempt = situation_of(row), world.truth.attempts.get(bytes(row.rid))
    if attempt is None or action not in situation.actions or world.truth.has_lies:
        return None
    seen = situation.observed
    return Promise(
        effect=situation.actions[action],
        at=settings.VERTEX_NAME,
        row_id=row.id,
        rid=attempt.rid,
        party=bytes(row.identity.public),
        votes=dict(sorted(attempt.votes)),
        knows_votes=len(seen.votes.confirmed) + len(seen.votes.against) == len(attempt.votes),
        named=frozenset(map(decode_keygen_id, set(seen.votes.old) - {*seen.reach.untold, *seen.votes.recorded_lost})),
        waivable=frozenset(holder.keygen_id for holder in seen.new_shares.holders if holder.is_blocking),
        silent=frozenset(
            world.truth.vertex_of(holder.party) for holder in seen.new_shares.holders if holder.is_unresponsive
        ),
        awaited=frozenset(world.truth.vertex_of(holder.party) for holder in seen.old_shares.awaited),
        phase=situation.phase,
    )


def check_promise(world, promise):
    if promise.at not in world.online:
        return  # it has crashed before it could act
    world.effects[promise.effect] += 1
    if any(_broken_claims(world, promise)):
        world.wait(ANSWER_PAUSE)
    for claim in _broken_claims(world, promise) if promise.at in world.online else ():
        world.truth.violate(f"a page promised `{promise.effect}`, but it is false that {claim}", promise.phase)


def _broken_claims(world, promise):
    world.enter(promise.at)
    return [claim for claim, holds in _CLAIMS[promise.effect](_Aftermath(world, promise)) if not holds]


class _Aftermath:
    """The facts after an action, and the conditions under which the vertex could keep a promise."""

    def __init__(self, world, promise):
        truth, traffic = world.truth, world.network.traffic
        self.world, self.promise, self.attempt = world, promise, truth.attempts[promise.rid]
        self.row = Reshare.objects.get(id=promise.row_id)
        self.vote = dict(sorted(self.attempt.votes)).get(promise.party)
        faulty, new = truth.damaged | truth.restored, {share.vertex for share in truth.new_shares(promise.rid)}
        # All work has settled, so only a crashed worker can have a lease. The order waits until that expires.
        is_leased = self.row.session is not None and self.row.session.lease_until is not None
        self.is_healthy = promise.at not in faulty and promise.at not in traffic.deaf | traffic.cut and not is_leased
        self.has_quiet_network = not (traffic.deaf or traffic.mute or traffic.is_faulty or world.machines.crashed)
        self.can_prove = self.is_healthy and self.has_quiet_network and new <= set(world.online) - faulty
        if promise.party not in self.attempt.in_room:  # letters need equal clocks, and a peer in the room
            room = set(map(truth.vertex_of, self.attempt.in_room))
            self.can_prove &= room <= set(world.online) - faulty and len(set(world.machines.offsets.values())) == 1
        old = [share for share in truth.generation(self.attempt.gid) if share.party in self.attempt.dealers]
        proving = [share for share in old if truth.is_intact(share) and share.vertex in set(world.online) - faulty]
        self.can_prove_old = self.is_healthy and self.has_quiet_network and promise.party in self.attempt.in_room
        self.can_prove_old &= bool(old) and len(proving) >= old[0].threshold and not truth.has_records
        self.knows_losses = self.has_quiet_network and not (
            truth.has_repairs or truth.restored or traffic.drops_reports
        )
        self.is_only_attempt = sum(1 for each in truth.attempts.values() if each.gid == self.attempt.gid) == 1

    def before(self, kind):
        """Return the number of votes of this kind before the action."""
        return sum(1 for vote in self.promise.votes.values() if vote == kind)

    def has_erased(self, party):
        share = self.world.truth.shares[party, self.attempt.gid]
        return share.is_destroyed or share.was_absent

    def erasures(self):
        """Yield the claims that this party and the named holders in the room have erased their shares."""
        truth = self.world.truth
        if truth.has_records or not (self.can_prove and self.is_only_attempt):
            return
        yield "its own old share was erased", self.has_erased(self.promise.party)
        working = set(self.world.online) - truth.damaged - truth.restored
        if self.promise.party in self.attempt.in_room:
            others = [party for party in self.promise.named & self.attempt.in_room if truth.vertex_of(party) in working]
            yield "the named old shares were erased", all(map(self.has_erased, others))


def _last_confirmation(after):
    yield "it was the last confirmation", after.before("CONFIRMED") + 1 >= after.attempt.needed
    if after.promise.knows_votes:
        yield from after.erasures()


def _counts(after):
    if after.promise.knows_votes:
        yield "further confirmations are needed", after.before("CONFIRMED") + 1 < after.attempt.needed
        if after.can_prove:
            yield "the vote was cast", after.vote == "CONFIRMED"


def _waits(after):
    """The hold ends at once if a silent holder has returned, or a peer turns out to bring the proofs by letter."""
    promise = after.promise
    has_returned = promise.silent and promise.silent <= set(after.world.online)
    asks_peers = promise.party not in after.attempt.in_room and promise.at not in after.world.truth.strangers
    if after.knows_losses and promise.knows_votes and not (has_returned or asks_peers):
        yield "the confirmation was held", after.vote is None


def _follows(after):
    yield "enough holders had confirmed", after.before("CONFIRMED") >= after.attempt.needed
    if after.promise.party in after.attempt.in_room:  # a party outside may be unable to ask for proofs
        yield from after.erasures()


def _orders_erasure(after):
    yield "its vote against stays", after.vote == "ABORTED"
    if after.is_only_attempt and not after.attempt.is_committed:
        yield "it erases only after the commit", not after.has_erased(after.promise.party)


def _vote_against(after):
    if after.can_prove_old and after.promise.knows_votes:
        yield "the vote was cast", after.vote == "ABORTED"


def _aborts(after):
    yield from _vote_against(after)
    if after.vote == "ABORTED":
        yield "the reshare was aborted", after.attempt.is_aborted
        if after.is_healthy and after.is_only_attempt:
            yield "the old share stays in use", after.row.old_share.state == KeyShare.State.ACTIVE


def _opposes(after):
    yield from _vote_against(after)
    if after.promise.knows_votes:
        left = len(after.attempt.old) - after.before("ABORTED") - 1
        yield "the others can still complete it", left >= after.attempt.needed


def _rejection_waits(after):
    has_returned = not after.promise.awaited.isdisjoint(after.world.online)
    if after.knows_losses and not (has_returned or after.attempt.is_aborted):
        yield "no vote was cast", after.vote != "ABORTED"


def _too_late(after):
    yield "enough holders had confirmed", after.before("CONFIRMED") >= after.attempt.needed


def _withdraws_order(after):
    yield "it had voted to abort", after.promise.votes.get(after.promise.party) == "ABORTED"
    yield "the order was withdrawn", "erase" not in after.row.orders


def _skips_proofs(after):
    situation = situation_of(after.row)
    still_waits = situation.phase in _WAITS_FOR_PROOFS and after.promise.waivable & set(situation.waits_for)
    if after.is_healthy and situation.phase == after.promise.phase:
        yield "the waiting has stopped", not still_waits


def _allows_another(after):
    if after.is_only_attempt and after.row.state in Reshare.OPEN:
        yield "another reshare is allowed", may_supersede(after.row.old_share)


def _proposes_again(after):
    if after.is_healthy and after.row.state == Reshare.State.COMMITTED:
        yield "it was proposed again", after.promise.party in after.attempt.carriers


def _resumes(after):
    yield "the alarm no longer holds it", situation_of(after.row).phase != Phase.DISPUTED


def _destroys_new_share(after):
    """With too few votes, the page relies on an override, which ends if another holder turns out to be silent."""
    old = after.world.truth.generation(after.attempt.gid)
    if after.can_prove_old and after.attempt.count("ABORTED") >= old[0].threshold:
        own = [share for share in after.world.truth.new_shares(after.promise.rid) if share.party == after.promise.party]
        yield "the new share was destroyed", all(share.is_destroyed for share in own)


def _risks_key(after):
    """An override ends as soon as a holder that it names responds, or another one doesn't."""
    promise, truth = after.promise, after.world.truth
    away = {truth.vertex_of(party) for party in after.attempt.old}.difference(after.world.online)
    is_calm = after.is_healthy and after.has_quiet_network and after.attempt.dealers.issuperset(after.attempt.old)
    is_calm &= not (truth.damaged or truth.restored or truth.has_records)
    if promise.phase == Phase.OLD_HOLDER_SILENT and is_calm and promise.awaited == away and not promise.votes:
        yield "the held vote was cast", after.vote is not None


def _exports_new_share(after):
    yield "there is a backup", (bytes(after.row.new_gid), after.promise.party) in after.world.machines.rescued


# Each function yields pairs of a claim and whether it holds.
_CLAIMS = {
    Effect.ERASES_IF_PROVED: _last_confirmation,
    Effect.COUNTS: _counts,
    Effect.WAITS: _waits,
    Effect.FOLLOWS: _follows,
    Effect.ORDERS_ERASURE: _orders_erasure,
    Effect.ABORTS: _aborts,
    Effect.OPPOSES: _opposes,
    Effect.REJECTION_WAITS: _rejection_waits,
    Effect.TOO_LATE: _too_late,
    Effect.WITHDRAWS_ORDER: _withdraws_order,
    Effect.SKIPS_PROOFS: _skips_proofs,
    Effect.ALLOWS_ANOTHER: _allows_another,
    Effect.PROPOSES_AGAIN: _proposes_again,
    Effect.RESUMES: _resumes,
    Effect.DESTROYS_NEW_SHARE: _destroys_new_share,
    Effect.RISKS_KEY: _risks_key,
    Effect.EXPORTS_NEW_SHARE: _exports_new_share,
}
