"""The challenges and answers that travel in letters, to and from a party that doesn't read the attempt's room.

That party sends its challenges and answers to its peers. Those in the room post them there, and send back what it
needs, so it needn't be a peer of each holder. A holder answers by letter even if it knows no attempt.

Peers post up to 200 of such a party's challenges.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence, Set
from functools import cached_property
from uuid import UUID

from keys import clock
from keys.models import KeyShare
from keys.receipts.signed import Receipt
from reshare.engine import inbox
from reshare.engine.executor import advance
from reshare.engine.outside_room import outside_parties, overdue_parties, tell_peers
from reshare.engine.snapshot import OLD_STATES
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.orders.wake import wake_worker
from reshare.possession import messages
from reshare.possession.status import PATIENCE
from reshare.possession.topics import Topic, new_topic, old_topic


class Correspondence:
    """What this vertex must tell its peers about the attempts to replace one generation, because no room does."""

    def __init__(self, gid: bytes, signed: Sequence[Receipt]) -> None:
        self._gid, self._signed, self._now = gid, signed, clock.now()
        self._rows = list(Reshare.objects.filter(gid=gid, ended_at=None).select_related("identity").defer("hellos"))

    @property
    def lacks_room(self) -> bool:
        """Whether a party of this vertex takes part in an attempt without its room."""
        return any(row.session_id is None for row in self._rows)

    def is_needed_by(self, parties: Set[bytes]) -> bool:
        """Return whether the vertex with these parties needs letters about the open attempts."""
        askers = {bytes(challenge.party) for challenge in self._challenges if challenge.letters}
        if self.lacks_room or (askers and not self._rows):
            return True
        overdue = (overdue_parties(row, self._signed, self._now) for row in self._rows)
        return not parties.isdisjoint(askers.union(self._unreached, *overdue))

    def messages_for(self, parties: Set[bytes]) -> Iterator[bytes]:
        """Yield the challenges that the vertex with these parties must answer or post, and the answers it needs."""
        has_no_room = self.lacks_room or not self._rows
        for challenge in self._challenges:
            asker, is_own = bytes(challenge.party), challenge.asked_at is not None
            holders = self._holders[bytes(challenge.subject)] - set(map(bytes.fromhex, challenge.carried_answers))
            if (is_own and has_no_room) or (asker not in parties and holders & parties & self._unreached):
                yield bytes(challenge.message or b"")
            if challenge.letters and challenge.answer and (asker in parties or has_no_room):
                yield bytes(challenge.answer)
            if challenge.letters and asker in parties:
                yield from map(bytes.fromhex, (challenge.other_answers | challenge.carried_answers).values())

    @cached_property
    def _holders(self) -> defaultdict[bytes, set[bytes]]:
        """The holders of the old generation and of each open attempt's new one, by the subject of their challenges."""
        holders = defaultdict[bytes, set[bytes]](set, {self._gid: set()})
        for row in self._rows:
            holders[self._gid].update(map(bytes.fromhex, row.old_parties))
            if row.digest is not None and row.may_complete:
                holders[bytes(row.digest)].update(map(bytes.fromhex, row.new_parties))
        return holders

    @cached_property
    def _challenges(self) -> list[ProofChallenge]:
        return list(ProofChallenge.objects.filter(subject__in=list(self._holders)).exclude(message=None))

    @cached_property
    def _unreached(self) -> set[bytes]:
        """The parties that are outside a room, or have not answered a challenge in time."""
        if not self._rows:
            return set()
        gids = [self._gid, *(row.new_gid for row in self._rows if row.new_gid)]
        silent = ShareReport.objects.filter(gid__in=gids, asked_since__lt=self._now - PATIENCE)
        return set(map(bytes, silent.values_list("party", flat=True))).union(*map(outside_parties, self._rows))


def receive(gids: Collection[bytes], received: Sequence[bytes]) -> None:
    """Store the valid messages about these generations and the open attempts to replace them. Only for workers."""
    parsed = [(encoded, message) for encoded in received if (message := messages.parse(encoded)) is not None]
    for topics in _topics_of_parties(gids) if parsed else ():
        news = [inbox.receive(topics, encoded, message, by_letter=True) for encoded, message in parsed]
        unended = [row for row in topics[0].rows if row.ended_at is None]
        for row in unended if any(news) else ():
            wake_worker(row)
        if any(news) and not unended:
            advance(topics[0].me, topics[0].gid)


def _topics_of_parties(gids: Collection[bytes]) -> Iterator[list[Topic]]:
    """Yield the topics of each party of this vertex and each generation, the old generation first."""
    attempts = defaultdict[tuple[UUID, bytes], list[Reshare]](list)
    for row in Reshare.objects.filter(gid__in=gids).select_related("identity", "session").defer("hellos"):
        attempts[row.identity_id, bytes(row.gid or b"")].append(row)
    for rows in attempts.values():
        described = [row for row in rows if row.digest is not None and row.may_complete]
        yield [old_topic(rows), *map(new_topic, described)]
    shares = KeyShare.objects.filter(gid__in=gids, state__in=OLD_STATES).select_related("identity")
    for share in shares.defer("sealed_share"):
        if (share.identity_id, bytes(share.gid or b"")) not in attempts:
            yield [old_topic([], share)]


def record_outside(gid: bytes, parties: Collection[bytes]) -> None:
    """Record that these parties lack the rooms of a generation's attempts, so that challenges reach them at once."""
    for row in Reshare.objects.filter(gid=gid, ended_at=None).defer("hellos"):
        outside = {party.hex() for party in parties}.intersection([*row.old_parties, *row.new_parties])
        if not outside <= set(row.outside):
            Reshare.objects.filter(id=row.id).update(outside=sorted(outside.union(row.outside)))
            tell_peers(row.identity_id, gid)
