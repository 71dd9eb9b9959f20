"""The letters by which peers learn which parties of their keys belong to each other, and for whom those sign.

A vertex asks each peer about the parties that have no name yet. It proves that it knows the key's chain code, so a peer
outside the key learns nothing from an answer, and only random ids from a question. Answers are entries of party lists.

Importing a backup therefore never renames a holder: operators must first replace or remove the lost vertex's card.
"""

import hmac
import logging
from contextlib import suppress
from datetime import datetime
from functools import lru_cache
from uuid import UUID, uuid4

import msgspec
from celery import shared_task
from django.conf import settings
from django.db.models import QuerySet

from keys import vertex_identity
from keys.models import KeyShare, PartyIdentity
from keys.party_lists import is_member, sign_membership
from keys.shares.storage import ShareUnusable
from mpc.hashing import TH
from peers import routine
from peers.letters.envelope import fingerprint_of
from peers.letters.kinds import MAX_LISTED, Parties, WhichParties
from peers.letters.opening import ReceivedLetter
from peers.letters.sending import channel_to, send_if_possible
from peers.models import Peer
from peers.own_keys import own_keys
from peers.parties import queries, statements
from vertex import redis_commands
from vertex.celery import enqueue

logger = logging.getLogger(__name__)

_ANSWERED_WITHIN = 120  # seconds for which the parties of a question are remembered


def membership(party: PartyIdentity) -> bytes:
    """Return the signature by which one of this vertex's parties states that it belongs to this vertex."""
    return _membership(party, own_keys())


@lru_cache(maxsize=4096)
def _membership(party: PartyIdentity, keys: object) -> bytes:
    return sign_membership(party, vertex_identity.ensure_node().public_pem)


def learn(peer: Peer, party: bytes, signature: bytes) -> bool:
    """Record that a party belongs to the peer that has sent its signature. Return False if that is not so."""
    if not is_member(party, signature, peer.identity_key):
        return False
    return queries.store_party(party, peer_id=peer.id, identity_key=peer.identity_key)


def _proof(chain_code: bytes, party: bytes, asking: str) -> str:
    return TH("holder", chain_code, party, asking.encode()).hex()


def question_for(topic: UUID, chain_codes: dict[bytes, bytes], cursor: str = "") -> WhichParties:
    """Return the question about these parties, each with its key's chain code. Only they count in an answer."""
    asking = fingerprint_of(own_keys().identity.public_key())
    proofs = {party.hex(): _proof(code, party, asking) for party, code in list(chain_codes.items())[:MAX_LISTED]}
    if proofs:
        redis_commands.send(("SADD", _asked(topic), *proofs), ("EXPIRE", _asked(topic), _ANSWERED_WITHIN))
    return WhichParties(topic, proofs, cursor)


def _asked(topic: UUID) -> str:
    return f"{settings.VERTEX_NAME}:parties:{topic.hex}"


def question_about(share: KeyShare, topic: UUID) -> WhichParties:
    """Return the question about all other parties of a key."""
    others = set(map(bytes.fromhex, share.parties)) - {bytes(share.identity.public)}
    return question_for(topic, dict.fromkeys(sorted(others), bytes(share.chain_code or b"")))


def answer_question(received: ReceivedLetter, asked: WhichParties) -> None:
    """Send a peer the signatures of those parties that are this vertex's, and whose keys the peer knows."""
    asking, memberships = channel_to(received.peer).fingerprint, {}
    shares = KeyShare.objects.filter(identity__public__in=list(map(bytes.fromhex, asked.proofs))).exclude(
        chain_code=None
    )
    for share in shares.distinct("identity", "chain_code").select_related("identity").defer("sealed_share", "parties"):
        party = bytes(share.identity.public)
        if hmac.compare_digest(asked.proofs[party.hex()], _proof(bytes(share.chain_code or b""), party, asking)):
            with suppress(ShareUnusable):  # the party has left its key
                memberships[party.hex()] = membership(share.identity).hex()
    statements.store(received, asked.statements)
    _ask_about_claimed(asked, shares.filter(identity__public__in=list(map(bytes.fromhex, memberships))))
    stated = statements.statements_for(received.peer.name, list(map(bytes.fromhex, memberships)))
    received.answer(Parties(asked.topic, memberships, asked.cursor, stated))


def _ask_about_claimed(asked: WhichParties, shares: QuerySet[KeyShare]) -> None:
    """Ask again about those parties of these shares that have no name, and that the peer states as its own.

    The peer may have restored one from a backup since its last answer.
    """
    claimed = [bytes.fromhex(party) for stated in asked.statements for party in stated.parties]
    statements.ask_again_about(queries.unnamed_among(claimed), shares)


def learn_answer(received: ReceivedLetter, answer: Parties) -> set[str]:
    """Record the parties in a peer's answer, and return them (hex). Ignore parties that this vertex did not ask for."""
    asked = {party.decode() for party in redis_commands.send(("SMEMBERS", _asked(answer.topic)))[0]}
    given = {party: signature for party, signature in answer.memberships.items() if party in asked}
    peer, unnamed = received.peer, queries.unnamed_among(list(map(bytes.fromhex, given)))
    learned = {party for party, signature in given.items() if learn(peer, *map(bytes.fromhex, (party, signature)))}
    statements.store(received, answer.statements)
    if answer.cursor and any(party.hex() in learned for party in unnamed):
        enqueue(which_parties_task, peer.name)  # the question lacked the statements for this holder
    elif asked and answer.cursor:
        at, _, change_id = answer.cursor.partition(" ")
        with suppress(ValueError, OverflowError):  # a changed cursor only leaves that peer's parties without a name
            queries.advance_cursor(peer.name, datetime.fromisoformat(at).astimezone(), UUID(change_id))
        if len(asked) > MAX_LISTED // 2:  # the letter may have been full
            sweep()
    return learned


def sweep() -> None:
    """Have workers ask the peers about the parties of new keys and reshares, and new peers about those of all keys."""
    queries.date_callers_changes()
    if peers := queries.take_peers_to_ask():
        enqueue(which_parties_task, *peers, expires=60)


@shared_task(name="peers.which_parties")
def which_parties_task(*peers: str) -> None:
    """Send each of these peers its next question."""
    for peer in peers:
        try:
            routine.run(("which parties", peer), _ask, peer)
        except Exception:
            logger.exception("The question to %s has failed, and will be repeated", peer)


def _ask(peer: str) -> None:
    """Ask a peer about the next parties that have no name or are its own, and state this vertex's callers."""
    changes = queries.changes_for(peer, limit=MAX_LISTED)
    listed = [bytes.fromhex(party) for change in changes for party in change.parties]
    wanted = queries.unnamed_among(listed) | statements.held_by(peer, listed)
    chain_codes: dict[bytes, bytes] = {}
    last = None
    for change in changes:
        more = {
            party: change.chain_code
            for party in map(bytes.fromhex, change.parties)
            if party in wanted and change.chain_code
        }
        if last is not None and len(chain_codes | more) > MAX_LISTED:
            break
        chain_codes, last = chain_codes | more, change
    if last is not None and chain_codes:
        question = question_for(uuid4(), chain_codes, f"{last.at.isoformat()} {last.id}")
        send_if_possible(peer, msgspec.structs.replace(question, statements=statements.statements_for(peer, listed)))
    elif last is not None:
        queries.advance_cursor(peer, last.at, last.id)
        if len(changes) == MAX_LISTED:
            sweep()
