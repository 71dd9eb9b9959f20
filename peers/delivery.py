"""The handling of each kind of letter, and the start of a worker's threads for letters."""

from typing import Any

from celery.signals import worker_ready

from keys.sessions import signature_queue
from peers import backups, erasures, ledger, missing_shares, revived, routine
from peers.letters.arrivals import LetterReader
from peers.letters.kinds import (
    Answer,
    Content,
    Decided,
    Invitation,
    LedgerEvidence,
    Parties,
    Reply,
    Settled,
    WhichParties,
)
from peers.letters.opening import ReceivedLetter, open_letter
from peers.letters.plan_kinds import Ask, End, Position, Start
from peers.parties import exchange as parties
from peers.plans import answering
from peers.signing import awaited, replies
from peers.signing.history import PeerStatus
from peers.signing.received_invitations import handle_invitation
from vertex.scheduling import lanes


def deliver(relay: str, letterbox: str, letter: bytes) -> None:
    """Check a letter that has come through this relay, and do what it asks for."""
    received = open_letter(relay, letterbox, letter)
    if received is not None and isinstance(received.content, Ask | Position | Start | End):
        answering.handle(received, received.content)
    elif received is not None and not received.is_timely:
        _report_clock(received)
    elif received is not None and _is_routine(received.content):
        run = routine.run if _is_repeated(received.content) else lanes.run
        run(("letters", received.peer.id), _handle, received)
    elif received is not None:
        _handle(received)


def _is_routine(content: Content) -> bool:
    """Return whether a letter belongs to a periodic exchange, for which no request and no challenge waits."""
    if isinstance(content, WhichParties):
        is_urgent = content.possession or content.share_reports or content.without_room
        return bool(content.cursor or content.ledger) and not is_urgent
    return isinstance(content, LedgerEvidence)


def _is_repeated(content: Content) -> bool:
    """Return whether the sender repeats a letter until it is answered. That is not so for those about the ledger."""
    return isinstance(content, WhichParties) and not content.ledger


def _handle(received: ReceivedLetter) -> None:
    peer, content = received.peer, received.content
    match content:
        case Invitation():
            handle_invitation(received, content)
        case Answer():
            replies.record_answer(peer.name, content)
        case Decided() if content.revived or content.requests:
            revived.answer(received, content)
        case Decided():
            replies.record_decided(peer.name, content.decisions)
            received.answer(Settled(content.decisions, is_receipt=True))
        case Settled():
            awaited.settle(peer, content.decisions, is_receipt=content.is_receipt)
            revived.record_answer(received, content)
        case WhichParties(cursor=erasures.CURSOR):
            missing_shares.receive(content)
            erasures.receive(received, content)
        case Parties(cursor=erasures.CURSOR):
            erasures.record_answer(peer, content)
        case WhichParties() if content.ledger:
            ledger.answer(received, content)
        case WhichParties():
            parties.answer_question(received, content)
        case LedgerEvidence() if content.backups:
            backups.receive(received, content)
        case LedgerEvidence():
            ledger.compare(received, content)
        case Parties():
            holds = parties.learn_answer(received, content)
            replies.record_parties(content.topic, peer.name, holds=bool(holds))


def _report_clock(received: ReceivedLetter) -> None:
    """Let the call that a letter is about fail with an error that names the clock.

    The answer to a vertex with a wrong clock is not timely there either. Only its topic is used, which is fresh.
    """
    content = received.content
    if isinstance(content, Invitation | WhichParties):
        received.answer(Answer(content.topic, others=Reply("clock")))
    elif isinstance(content, Answer | Parties):
        replies.record_status(content.topic, received.peer.name, others=PeerStatus("clock", out=True))


@worker_ready.connect
def _start_readers(sender: Any, **kwargs: Any) -> None:
    """Start the threads for letters in each worker that runs signatures."""
    if signature_queue.NAME in sender.app.amqp.queues.consume_from:
        LetterReader(deliver).end_with_worker()
