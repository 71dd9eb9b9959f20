"""The letters by which a vertex tells a key's other holders when an erased share left its memory and snapshots.

Each change of the facts is queued for each holder, and sent until that peer answers. The ledger and the
verifier read the fact about snapshots, but the commit rule reads no claim.
"""

from collections import defaultdict
from collections.abc import Collection
from datetime import timedelta
from functools import cache
from uuid import UUID, uuid4

from celery import shared_task
from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from audit.peer_names import peers_by_digits
from keys import clock, vertex_identity
from keys.cards.signed import digits_of
from keys.erasures.facts import Claim
from keys.erasures.memory import settling_time
from keys.erasures.queries import store_claims
from keys.erasures.selectors import own_claims
from keys.models import Erasure, ErasureClaim, KeyShare, Receipt
from keys.models.erasures import MEMORY_IS_FINAL, ROTATION_IS_FINAL, UNANNOUNCED
from keys.receipts.signed import parse_unverified
from keys.receipts.signers import signer_of
from peers import queries, routine
from peers.letters.kinds import MAX_LISTED, Parties, WhichParties
from peers.letters.opening import MAX_SKEW, ReceivedLetter
from peers.letters.sending import send_if_possible
from peers.models import Peer, QueuedClaim
from peers.own_keys import follow_renewal, own_keys
from reshare.models import Reshare
from vertex.celery import enqueue
from vertex.scheduling import age_backoff_expression, claim_due

CURSOR = "erasures"  # marks these letters and their answers, because an answer repeats its question's cursor
GIVE_UP_AFTER = timedelta(days=30)


def sweep() -> None:
    """Have a worker send the claims that are new, or due again."""
    if _unannounced().exists() or QueuedClaim.objects.filter(due_at__lte=Now()).exists():
        enqueue(claims_task, expires=60)


@shared_task(name="peers.erasure_claims")
def claims_task() -> None:
    """Queue a batch of changed facts, and send each peer one letter with the claims that are due."""
    routine.run("erasure claims", _send_claims)


def _send_claims() -> None:
    peers = {peer.name: peer for peer in Peer.objects.all()}
    _queue_changes(peers)
    wanted = Q(peer_id__in=[peer.id for peer in peers.values()], created_at__gt=Now() - GIVE_UP_AFTER)
    QueuedClaim.objects.filter(~wanted, due_at__lte=Now()).delete()
    again_at = Now() + age_backoff_expression((Now() - F("created_at")) / 4, timedelta(seconds=30), timedelta(hours=1))
    letters = []
    for peer in peers.values():
        topic, queued = uuid4(), QueuedClaim.objects.filter(peer_id=peer.id)
        if due := claim_due(queued, "share_id", limit=MAX_LISTED, topic=topic, due_at=again_at):
            letters.append((peer.name, topic, frozenset(share_id for (share_id,) in due)))
    # Most peers get the same claims. An answer deletes the claimed rows, so the facts must be read after all of them.
    signed = cache(_signed_claims)
    for name, topic, share_ids in letters:
        send_if_possible(name, WhichParties(topic, {}, CURSOR, erasures=signed(share_ids)))


def _signed_claims(share_ids: Collection[UUID]) -> list[Claim]:
    follow_renewal(vertex_identity.public_pem())
    return [claim.signed(own_keys().identity) for claim in own_claims(Q(id__in=share_ids), at=clock.now())]


def receive(received: ReceivedLetter, letter: WhichParties) -> None:
    """Store a peer's claims about its own shares of generations that this vertex knows, and defer all others."""
    peer, digits = received.peer, digits_of(received.peer.identity_key)
    holders = holders_of({bytes.fromhex(claim.gid) for claim in letter.erasures})
    accepted, deferred = [], []
    for claim in letter.erasures:
        is_holder = holders[bytes.fromhex(claim.gid)].get(claim.party) == peer.name
        if is_holder and abs(claim.at.timestamp() - received.sent) <= MAX_SKEW and claim.signer() == digits:
            accepted.append(claim)
        else:
            deferred.append(claim.gid)  # the receipts that name its holder may still arrive
    store_claims(accepted, digits)
    received.answer(Parties(letter.topic, cursor=CURSOR, deferred=deferred))


def record_answer(peer: Peer, answer: Parties) -> None:
    """Stop sending the claims of the letter that a peer has answered, except those that it has deferred."""
    deferred = KeyShare.objects.filter(gid__in=list(map(bytes.fromhex, answer.deferred))).values("id")
    QueuedClaim.objects.filter(peer_id=peer.id, topic=answer.topic).exclude(share_id__in=deferred).delete()


def _unannounced() -> QuerySet[Erasure]:
    """Return the erasures with news. Fresh ones wait, so that no letter prolongs a reshare's pause."""
    return Erasure.objects.filter(UNANNOUNCED, created_at__lte=Now() - settling_time()).order_by("created_at")


@transaction.atomic
def _queue_changes(peers: dict[str, Peer]) -> None:
    """Store a claim about each changed erasure, and queue it for its generation's holders and their successors."""
    erasures = list(_unannounced().select_for_update(skip_locked=True)[:MAX_LISTED])
    shares = KeyShare.objects.filter(id__in=[row.share_id for row in erasures if row.share_id]).values_list("id", "gid")
    gids = {share_id: bytes(gid) for share_id, gid in shares if gid}
    store_claims(_signed_claims(gids), ErasureClaim.OWN)
    holders = holders_of(set(gids.values()), with_adjacent=True)
    QueuedClaim.objects.bulk_create(
        QueuedClaim(peer_id=peers[name].id, share_id=share_id)
        for share_id, gid in gids.items()
        for name in peers.keys() & holders[gid].values()
    )
    Erasure.objects.filter(id__in=[row.id for row in erasures]).update(
        is_announced=True, is_memory_announced=MEMORY_IS_FINAL, is_rotation_announced=ROTATION_IS_FINAL
    )


def holders_of(gids: Collection[bytes], *, with_adjacent: bool = False) -> dict[bytes, dict[str, str | None]]:
    """Return the parties (hex) of each generation, with their peers' names where those are known.

    `with_adjacent` adds the other parties of the reshares that were to replace it, and of an unused one's reshare.
    A party that has not proved its membership belongs to the vertex that signed its first receipt. That covers a
    leaver and a joiner that have never shared a generation.
    """
    parties, origins = defaultdict[bytes, set[str]](set), set(gids)
    for gid, listed in KeyShare.objects.filter(gid__in=gids).values_list("gid", "parties"):
        parties[bytes(gid or b"")].update(listed)
    reshares = Reshare.objects.filter(Q(gid__in=gids) | Q(new_gid__in=gids))
    for row in reshares.only("gid", "new_gid", "old_parties", "new_parties", "completed_at"):
        old, new = bytes(row.gid or b""), bytes(row.new_gid or b"")
        parties[old].update(row.old_parties, row.new_parties if with_adjacent else ())
        parties[new].update(row.new_parties, row.old_parties if with_adjacent and not row.completed_at else ())
        origins.add(old)
    everybody = {bytes.fromhex(party) for gid in gids for party in parties[gid]}
    names = {bytes(party): name for party, name in queries.holders_of(everybody)}
    if unnamed := everybody - names.keys():
        cards = peers_by_digits()
        for first in (
            Receipt.objects.filter(gid__in=origins, party__in=unnamed).order_by("party", "id").distinct("party")
        ):
            names[bytes(first.party)] = cards.get(signer_of(parse_unverified(bytes(first.encoded))) or "")
    return {gid: {party: names.get(bytes.fromhex(party)) for party in parties[gid]} for gid in gids}
