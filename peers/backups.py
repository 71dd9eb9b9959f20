"""The letters by which a vertex announces its automatic backups. Comparing ledgers makes up for a lost one."""

from collections import defaultdict
from collections.abc import Collection, Mapping
from typing import Any

from peers.ledger import is_flood
from peers.letters.kinds import MAX_LISTED, LedgerEvidence
from peers.letters.opening import ReceivedLetter
from peers.letters.sending import send_each_if_possible
from peers.queries import holders_of
from reshare.backups import news
from vertex.liveness import reconciled


def announce(*, declared: Mapping[bytes, Collection[bytes]], **_: Any) -> None:
    """Send each encoded declaration to the vertices of its parties. This vertex may have several of them."""
    holders = {bytes(party): name for party, name in holders_of(set[bytes]().union(*declared.values()))}
    by_peer, for_own_parties = defaultdict[str, list[bytes]](list), []
    for encoded, parties in declared.items():
        names = [holders[party] for party in parties if party in holders]
        for name in set(filter(None, names)):
            by_peer[name].append(encoded)
        if names.count(None) > 1:
            for_own_parties.append(encoded)
    for start in range(0, max(map(len, by_peer.values()), default=0), MAX_LISTED):
        parts = {name: listed[start : start + MAX_LISTED] for name, listed in by_peer.items()}
        send_each_if_possible({name: LedgerEvidence(turn=1, backups=part) for name, part in parts.items() if part})
    if for_own_parties:
        news.take(for_own_parties)


def receive(received: ReceivedLetter, letter: LedgerEvidence) -> None:
    """Store the declarations that a peer announces. Each proves itself."""
    if reconciled() and not is_flood(received.peer, 10 * len(letter.backups)):
        news.take(letter.backups)
