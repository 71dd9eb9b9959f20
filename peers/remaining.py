"""The one list of what a company can still do at this vertex. Its page, the API, moves and its removal all use it.

The list ends in "nothing". It knows only the parties that a company has proved, or that were named as its own here.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils.text import get_text_list

from audit.holdings import holdings_of
from audit.models import Decision, Holding
from audit.services.decisions import DECISION_KINDS
from keys.models import ApiUser, KeyShare, ProtocolSession
from keys.names import parties_called
from keys.shares.kits import read_kits
from peers import queries
from peers.models import Peer, PeerParty, Plan, RemovedPeer, StandingApproval
from peers.plans.members import fingerprint
from peers.selectors import policies_naming, removed_parties

Company = Peer | RemovedPeer
LISTED = 20  # the entries that an item names


class Kind(StrEnum):
    """The kinds of items, in the order in which operators should end them."""

    KEYS = "keys"
    REQUESTS = "open_requests"
    CALLERS = "callers"
    STANDING = "standing_approvals"
    CONNECTION = "connection"
    UNERASED = "unerased"
    RELAY = "relay"
    KITS = "kits"
    REFUSED = "refused"
    LOST = "lost"
    STOLEN = "stolen"


FINAL = (Kind.KITS, Kind.REFUSED, Kind.LOST, Kind.STOLEN)  # no step at this vertex ends these
_DESTROY_BACKUPS = "If other holders have backups of these old shares, have them destroyed."
# For each kind, its noun for one and for several entries, and how it ends.
_WORDS = {
    Kind.KEYS: ("a share of 1 key", "shares of {} keys", "Reshare these keys without it."),
    Kind.REQUESTS: ("1 open request", "{} open requests", "Finish, reject or cancel them."),
    Kind.CALLERS: (
        "permission to request signatures in 1 policy",
        "permission to request signatures in {} policies",
        "Limiting or removing the peer ends them.",
    ),
    Kind.STANDING: (
        "1 standing approval for new keys",
        "{} standing approvals for new keys",
        "End them, or limit or remove the peer.",
    ),
    Kind.CONNECTION: (
        "a connection for requests and new keys",
        "",
        "Once it has left every key, limit it to receipts or remove it.",
    ),
    Kind.UNERASED: (
        "1 share or copy that is not erased",
        "{} shares or copies that are not erased",
        "Wait for its receipts, or record that it refuses or is lost.",
    ),
    Kind.RELAY: (
        "access to your relays (as far as this vertex knows)",
        "",
        "When you expect no more receipts, have its relay API keys revoked, and record that.",
    ),
    Kind.KITS: ("a custodian in 1 recovery kit", "custodians in {} recovery kits", "Only moving the funds ends this."),
    Kind.REFUSED: (
        "1 old share or copy that it refuses to erase",
        "{} old shares or copies that it refuses to erase",
        _DESTROY_BACKUPS,
    ),
    Kind.LOST: ("1 lost share or copy", "{} lost shares or copies", _DESTROY_BACKUPS),
    Kind.STOLEN: ("1 stolen share", "{} stolen shares", _DESTROY_BACKUPS),
}


class Entry(NamedTuple):
    """One thing that an item counts. An entry about a key has the id of this vertex's share, and its owner."""

    id: UUID
    name: str
    user_id: UUID | None = None


@dataclass(frozen=True)
class Item:
    """All that remains of one kind. `entries` names at most `LISTED` of them."""

    kind: Kind
    count: int = 1
    entries: tuple[Entry, ...] = ()

    @property
    def text(self) -> str:
        one, several, _ = _WORDS[self.kind]
        return one if self.count == 1 else several.format(self.count)

    @property
    def advice(self) -> str:
        return _WORDS[self.kind][2]

    @property
    def unlisted(self) -> int:
        """The number of entries beyond those in `entries`."""
        return max(0, self.count - LISTED)

    @property
    def names(self) -> str:
        """The names of the entries as one text."""
        more = [f"{self.unlisted} more"] if self.unlisted else []
        return str(get_text_list([*(f'"{entry.name}"' for entry in self.entries), *more], "and"))


@dataclass(frozen=True)
class Remaining:
    """What a company can still do."""

    company: Company
    items: list[Item]

    def get(self, kind: Kind) -> Item | None:
        return next((item for item in self.items if item.kind == kind), None)

    @property
    def is_final(self) -> bool:
        """True if this vertex's operators have no step left."""
        return all(item.kind in FINAL for item in self.items)

    @property
    def summary(self) -> str:
        texts = get_text_list([item.text for item in self.items], "and")
        if not self.is_final:
            return f"{self.company.name} still has {texts}."
        return f"Nothing remains but {texts}." if self.items else "Nothing remains."

    def to_data(self, user: ApiUser | None) -> dict[str, Any]:
        """Return the list for the API. An API user gets all counts, but only the names of its own keys."""
        items = [
            {
                "kind": item.kind,
                "count": item.count,
                "text": item.text,
                "advice": item.advice,
                "entries": [
                    {"id": str(entry.id), "name": entry.name}
                    for entry in item.entries
                    if user is None or entry.user_id == user.id
                ],
            }
            for item in self.items
        ]
        return {"summary": self.summary, "is_final": self.is_final, "items": items}


def remaining_of(company: Company) -> Remaining:
    """Return what a peer or a removed peer can still do."""
    parties = parties_of(company)
    items = [keys_held_by(parties), *_ledger(parties), _kits(parties), _requests(company)]
    approvals = standing_approvals_with(company).select_related("peer").order_by("created_at")
    items.append(_item(Kind.STANDING, [Entry(row.id, str(row)) for row in approvals]))
    last_contact = None
    if isinstance(company, Peer):
        items.append(_item(Kind.CALLERS, [Entry(policy.id, policy.name) for policy in policies_naming(company.name)]))
        items.append(Item(Kind.CONNECTION, 1 if company.suspended_at is None else 0))
        last_contact = company.activity.last_contact
    # A relay doesn't say whose API keys it has, so this rests on an operator's statement, until a letter disproves it.
    if company.relay_revoked_at is None or (last_contact is not None and last_contact > company.relay_revoked_at):
        items.append(Item(Kind.RELAY))
    return Remaining(
        company, sorted((item for item in items if item.count), key=lambda item: list(Kind).index(item.kind))
    )


def parties_of(company: Company) -> set[bytes]:
    """Return a company's parties: those that its cards have proved, and the unproved ones that bear its name."""
    proved = removed_parties().filter(peer__identity_key=company.identity_key).values_list("party", flat=True)
    present = PeerParty.objects.filter(Q(peer=company.id) | Q(former_peer=company.id)).values_list("party", flat=True)
    return {*map(bytes, proved), *map(bytes, present), *parties_called(company.name)}


def standing_approvals_with(company: Company) -> QuerySet[StandingApproval]:
    """Return the standing approvals under which a company asks for new keys, or gets shares of them."""
    return StandingApproval.objects.filter(
        Q(peer=company.id) | Q(members__contains=[fingerprint(company.identity_key)])
    )


def keys_held_by(parties: Collection[bytes]) -> Item:
    """Return the keys of all users in which one of these parties has a current or a pending new share."""
    share_ids = list({key_id: share_id for share_id, key_id, _ in queries.shares_with_parties(parties)}.values())
    shares = KeyShare.objects.only("name", "scheme", "created_at", "user").filter(id__in=share_ids[:LISTED])
    shares = shares.order_by("-created_at")
    return Item(Kind.KEYS, len(share_ids), tuple(Entry(share.id, share.title, share.user_id) for share in shares))


def _item(kind: Kind, entries: list[Entry]) -> Item:
    return Item(kind, len(entries), tuple(entries[:LISTED]))


def _ledger(parties: Collection[bytes]) -> Iterator[Item]:
    """Yield the ledger's entries by the reason why they remain. A thief's copy stands for the share or backup too."""
    by_kind = defaultdict[Kind, list[Holding]](list)
    for row in holdings_of(parties):
        if row.kind == Holding.Kind.STOLEN:
            by_kind[Kind.STOLEN].append(row)
        elif row.stolen_at is None and not row.is_present_share:
            by_kind[Kind.LOST if row.lost_at else Kind.REFUSED if row.refused_at else Kind.UNERASED].append(row)
    keys = {row.key_id for rows in by_kind.values() for row in rows[:LISTED]}
    newest = KeyShare.objects.filter(identity__in=keys).order_by("identity", "-created_at").distinct("identity")
    shares = {share.identity_id: share for share in newest.only("identity", "name", "scheme", "created_at", "user")}
    for kind, rows in by_kind.items():
        listed = ((row, shares[row.key_id]) for row in rows[:LISTED] if row.key_id in shares)
        entries = (Entry(share.id, f"{share.title}: {row.label}", share.user_id) for row, share in listed)
        yield Item(kind, len(rows), tuple(entries))


def _kits(parties: Collection[bytes]) -> Item:
    kits = read_kits(Q(), user=None) if parties else []
    owned = [kit for kit in kits if any(custodian.owner in parties for custodian in kit.header.custodians)]
    newest = KeyShare.objects.filter(public_key__in=[kit.public_key for kit in owned[:LISTED]])
    shares = newest.order_by("public_key", "-created_at").distinct("public_key").defer("sealed_share")
    return Item(Kind.KITS, len(owned), tuple(Entry(share.id, share.title, share.user_id) for share in shares))


def _requests(company: Company) -> Item:
    """Return the open plans that name a company, and its calls that are running or wait for operators."""
    plans = Plan.objects.filter(ended_at=None, text__contains=fingerprint(company.identity_key))
    entries = [Entry(plan_id, f"{kind} request") for plan_id, kind in plans.values_list("id", "kind")]
    if isinstance(company, Peer):
        decisions = Decision.objects.filter(state=Decision.State.PROPOSED, asked_by=company.actor)
        decisions = decisions.exclude(id__in=plans.exclude(decision=None).values("decision"))
        entries += [Entry(pk, DECISION_KINDS[kind].title) for pk, kind in decisions.values_list("id", "kind")]
        sessions = ProtocolSession.objects.filter(kind="sign", finished_at=None, peer=company.name)
        entries += [Entry(session_id, "signature") for session_id in sessions.values_list("id", flat=True)]
    return _item(Kind.REQUESTS, entries)
