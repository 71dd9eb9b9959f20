"""The challenges and answers that travel in letters, for a party that can't read the attempt's room.

That party sends its challenge to its peers. Those in the room post it there, and send back all answers, so it needn't
be a peer of each new holder. Both kinds of message are signed, so the carrier needs no trust.
"""

from collections.abc import Collection, Iterator, Sequence

from reshare.engine import challenges
from reshare.models import ProofChallenge, Reshare
from reshare.orders.wake import wake_worker
from reshare.possession import messages, reports


def messages_for(gid: bytes, parties: Collection[bytes]) -> Iterator[bytes]:
    """Yield what the vertex of these parties needs: this vertex's challenges, and the answers to theirs."""
    stored = ProofChallenge.objects.filter(reshare__gid=gid, reshare__state__in=Reshare.OPEN).exclude(message=None)
    for challenge in stored.select_related("reshare__identity").defer("reshare__hellos"):
        row = challenge.reshare
        if challenge.party == row.identity.public and row.session_id is None:
            yield bytes(challenge.message or b"")
        elif challenge.letters and bytes(challenge.party) in parties:
            yield from [bytes(challenge.answer)] if challenge.answer else []
            yield from map(bytes.fromhex, challenge.other_answers.values())


def receive(gids: Collection[bytes], received: Sequence[bytes]) -> None:
    """Store the valid messages about the open attempts to replace these generations."""
    if not received:
        return
    parsed = [(encoded, message) for encoded in received if (message := messages.parse(encoded)) is not None]
    rows = Reshare.objects.filter(gid__in=gids, state__in=Reshare.OPEN, digest__isnull=False)
    for row in rows.select_related("identity", "session").defer("hellos"):
        news = [_store(row, encoded, message) for encoded, message in parsed]
        if any(news):
            wake_worker(row)


def _store(row: Reshare, encoded: bytes, message: messages.Challenge | messages.Report) -> bool:
    if isinstance(message, messages.Challenge):
        return challenges.store_challenge(row, encoded, message, by_letter=True)
    return row.session_id is None and message.gid == row.new_gid and reports.receive_answer(row, message, encoded)
