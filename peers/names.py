"""The directory that gives the lower apps the names of peers, and the search for a peer's events."""

import re
from collections.abc import Collection, Mapping
from functools import lru_cache

from django.db.models import Func, Q, TextField
from django.db.models.fields.json import KT
from django.db.models.functions import Coalesce, Substr
from django.db.models.lookups import In

from audit import reshare_events
from audit.models import Event
from audit.models.events import BY_PEERS
from audit.searching import whole_pattern
from keys.party_lists import digits_of
from peers import queries, selectors
from peers.models import FormerCard, Peer, PeerParty, RemovedParty, RemovedPeer
from peers.parties.queries import store_party, unnamed_among

_PREFIX = "peer:"
_REMARK = re.compile(r" \(removed[, 0-9]*\)\Z")
# The events that can mention another vertex's party.
_WITH_PARTIES = (
    *(f"{kind}.failed" for kind in ("export", "import", "keygen", "kit", "reshare", "sign")),
    *("audit.head_conflict", "audit.log_replaced", "party.downgraded"),
    *("pair.banned", "party.named", "receipts.conflict", "receipts.refused", "share.restored"),
)
_FOUND = 10_000  # maximum number of such events that a search finds
_OF_HOLDERS = (*reshare_events.HOLDERS, "holder.share_missing", "holder.share_found")  # these name one party
_digits_of = lru_cache(maxsize=1024)(digits_of)


class PeerDirectory:
    """The `Directory` of `audit.peer_names`."""

    def holders(self, parties: Collection[bytes]) -> dict[bytes, str | None]:
        return {bytes(party): name for party, name in queries.holders_of(parties)}

    def last_holders(self, parties: Collection[bytes]) -> dict[bytes, str]:
        rows = PeerParty.objects.filter(party__in=parties)
        return {
            bytes(party): name for party, name in rows.values_list("party", Coalesce("peer__name", "former_peer__name"))
        }

    def names(self, parties: Collection[bytes]) -> dict[bytes, str | None]:
        return {bytes(party): name for party, name in queries.names_of(parties)}

    def learn_signers(self, signers: Mapping[bytes, str]) -> None:
        if not (unnamed := unnamed_among(list(signers))):
            return
        peers = {_digits_of(peer.identity_key): peer for peer in Peer.objects.only("identity_key")}
        for party in unnamed:
            if (peer := peers.get(signers[party])) is not None:
                store_party(party, peer_id=peer.id, identity_key=peer.identity_key)

    def names_by_digits(self) -> dict[str, str]:
        return {_digits_of(key): name for key, name in queries.identity_keys()}

    def suspended_names(self) -> set[str]:
        return set(Peer.objects.exclude(suspended_at=None).values_list("name", flat=True))

    def unreachable_names(self) -> set[str]:
        return set(Peer.objects.filter(suspended_at__isnull=False, receipts_only=False).values_list("name", flat=True))

    def former_cards(self) -> list[FormerCard]:
        return selectors.former_cards()


def events_of(text: str) -> Q:
    """Return the condition for the events by or about the peer with this name, and those that mention its parties.

    The name may be in any case, may have the prefix `peer:`, and may be that of a removed peer. Events name a peer
    as it was called then, so "c" and "c (removed)" find the same ones.
    """
    name = _REMARK.sub("", text[len(_PREFIX) :] if text.lower().startswith(_PREFIX) else text)
    present = Peer.objects.filter(name__regex=whole_pattern(name)).values_list("name", flat=True)
    removals = Event.objects.filter(action="peer.removed", subject__regex=whole_pattern(_PREFIX + name))
    names = {*present, *(subject.removeprefix(_PREFIX) for subject in removals.values_list("subject", flat=True))}
    actors = [_PREFIX + peer_name for peer_name in names]
    seqs = [
        seq
        for peer_name in names
        for seq in queries.events_with_parties_of(peer_name, actions=_WITH_PARTIES, limit=_FOUND)
    ]
    return Q(BY_PEERS, actor__in=actors) | Q(subject__in=actors) | Q(seq__in=seqs) | _as_holder(names)


def _as_holder(names: Collection[str]) -> Q:
    """Return the condition for these peers' votes and erasures. An event lacks a name that was not known yet."""
    if not names:
        return Q(pk__in=[])
    in_hex = Func("party", template="encode(%(expressions)s, 'hex')", output_field=TextField())
    parties = PeerParty.objects.filter(peer__name__in=names).values_list(in_hex)
    removed = [peer.id for peer in RemovedPeer.objects.only("name") if peer.former_name in names]
    former = RemovedParty.objects.filter(peer__in=removed).values_list(in_hex)
    named = Func(
        "data", template="(%(expressions)s -> 'party_names' ->> (data ->> 'holder'))", output_field=TextField()
    )
    party = Substr(KT("data__holder"), len("vtx1") + 1, 64, output_field=TextField())
    return Q(In(named, list(names)) | In(party, parties) | In(party, former), action__in=_OF_HOLDERS)
