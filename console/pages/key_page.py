"""The content of a key's page: its holders, its limits, its last signatures, and its generations."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q
from django.http import Http404, HttpRequest
from django.utils.safestring import SafeString

from audit.names import TypedName, names_of
from audit.peer_names import keygen_ids_in
from audit.selectors import last_events
from audit.services.people import PROPOSE
from console.chains.bitcoin import watching_facts
from console.pages import attaching, callers, signatures, spending
from console.pages.decisions import decision_url, links
from console.pages.ledger import card_of
from console.pages.plans import lines_of
from console.toolkit.drawings import ring
from console.toolkit.forms.decision import actor_of
from console.toolkit.status import skipped
from console.toolkit.wording.events import names_for, sentence, vocabularies_for
from console.toolkit.wording.labels import plain_name
from console.toolkit.wording.parties import quorum_text
from keys import selectors
from keys.chains.table import FAMILIES
from keys.exports import reactivation
from keys.exports.backup_decision import ShareBackup, may_download
from keys.models import KeyShare, ShareExport
from keys.names import verified_names
from keys.selectors import public_key_hex
from keys.shares import bans
from keys.shares.generations import generations_of, share_standing_for
from keys.shares.wallet_facts import wallet_facts
from mpc.identity import decode_keygen_id, encode_keygen_id
from peers.models import PeerParty, Plan
from peers.schedule.status import status_of
from reshare.ledger.decisions import HOLDER
from reshare.ledger.losses import LOST
from reshare.ledger.prospects import named_absent
from reshare.models import Reshare

_MEANING = {
    "created": "It exists here only by name. Its parties have not generated the key yet.",
    "quarantined": "The share is stored, and can't sign yet: the other parties must store or erase theirs.",
    "active": "",
    "retiring": "The share is in use. A reshare is about to replace it.",
    "superseded": "This vertex no longer holds the key. Its share is about to be erased.",
    "erased": "This vertex no longer holds the key: its last share is erased. The quorum below is that share's.",
    "parked": "The reshare that made this share was aborted. It is kept in case that other parties have completed it.",
    "discarded": "The share was destroyed before it was ever used.",
}
_HISTORY = 200  # number of latest audit events that a key's page searches for events about the key
_NEWEST, _OLDER = 5, 100  # the shares that the page lists at first, with their events, and on each further page


@dataclass(frozen=True, slots=True)
class PartyRow:
    """A party of a key, as the key's page shows it in a picture and in a list."""

    number: int
    keygen_id: str
    name: str
    here: bool
    banned: bool

    @property
    def verified(self) -> bool:
        """True if the party is known to be a peer's or this vertex's. Operators can't type a name for it."""
        return bool(self.name) and not isinstance(self.name, TypedName)

    @property
    def tone(self) -> str:
        return "bad" if self.banned else "busy" if self.here else "gone"


class GenerationRow(NamedTuple):
    """A share in a key's history, with its quorum in words and the reshare that has replaced it."""

    share: KeyShare
    quorum: SafeString | str
    reshare_id: UUID | None


def shown_share(named: KeyShare) -> KeyShare:
    """Return the share that stands for a share's key. A suspended share has its own page, for its decision."""
    if named.suspended and named.state not in KeyShare.ENDED:
        return named
    return share_standing_for(named)


def context_of(request: HttpRequest, share: KeyShare) -> dict[str, Any]:
    """Return the variables of the page of this share's key."""
    shares = list(generations_of(share)[: _NEWEST + 1])
    newest = list(dict.fromkeys(generation.pk for generation in (share, *shares)))[:_NEWEST]
    reshares = Reshare.objects.filter(Q(old_share__in=newest) | Q(new_share__in=newest)).values_list("id", flat=True)
    events = last_events(subjects=list(map(str, (*newest, *reshares))), limit=_HISTORY)
    history = [event for event in events if not event.action.startswith("sign.")][:20]
    banned = bans.describe_bans(share)
    parties = parties_of(share, {party["keygen_id"] for party in banned["parties"] if party["lifted_by"] is None})
    names = names_for(history) | {str(share.user_id): share.user.name}
    names |= {party.keygen_id: party.name for party in parties if party.name}
    known = vocabularies_for(history)
    names |= names_of(keygen_ids_in([banned, share.received_policies]))
    ledger = card_of(request, share)
    others = (
        [party for party in parties if not party.here and party.keygen_id not in ledger["lost"]]
        if ledger["survival"]
        else []
    )
    return {
        "title": share.title,
        "original": share,
        "share": share,
        "meaning": _MEANING[share.state],
        "public_key": public_key_hex(share.scheme, share.public_key),
        "parties": parties,
        "unverified": [party for party in parties if not party.verified],
        "names": names,
        "ring": ring(
            share.threshold, [(party.number, party.tone, plain_name(party.keygen_id, names)) for party in parties]
        ),
        **_listed_generations(request, share, shares),
        "open_reshare": reshares.filter(state__in=Reshare.OPEN).order_by("created_at").last(),
        "has_left": share.state in KeyShare.ENDED,
        "exports": ShareExport.objects.filter(share__in=generations_of(share))
        .select_related("share")
        .order_by("created_at"),
        "signers": callers.signers_of(share) if share.state in KeyShare.SIGNING else None,
        "signed_requests": callers.signed_requests_of(share) if share.state in KeyShare.SIGNING else None,
        **attaching.policies_of_key(request, share),
        "callers": callers.callers_of_key(share),
        "waiver": callers.waiver_of_key(share),
        "schedule": status_of(share),
        "ledger": ledger,
        "losable": [(party, decision_url(LOST.name, HOLDER + party.keygen_id)) for party in others],
        "absent": _absent(share, [party.keygen_id for party in others]),
        "daily_limits": spending.daily_limits(share),
        **address_context(share),
        "signed": signatures.last_calls(share, events),
        "history": [(event.time, sentence(event, names, known)) for event in history],
        "may_propose": request.user.has_perm(PROPOSE),
        "requests": lines_of(
            Plan.objects.filter(keys__share__identity=share.identity_id, ended_at=None).order_by("created_at")
        ),
        "outdated": skipped.warnings_of(share=share),
        "backup_url": decision_url(ShareBackup.name, str(share.id)),
        "backup_is_approved": may_download(share, actor_of(request)),
        "bans": banned,
        "restored": reactivation.pending_reactivation(share),
        "choices": links({bans.KIND: str(share.id), reactivation.KIND: str(share.id)}),
    }


def parties_of(share: KeyShare, banned: Collection[str]) -> list[PartyRow]:
    """Return the parties of a key, numbered from 1 in the order of their x coordinates.

    Before the key generation, only this vertex's party is known.
    """
    here = selectors.keygen_id(share)
    ids = [encode_keygen_id(bytes.fromhex(party)) for party in share.parties] or [here]
    names = names_of(ids)
    return [
        PartyRow(n, keygen_id, names.get(keygen_id, ""), keygen_id == here, keygen_id in banned)
        for n, keygen_id in enumerate(ids, 1)
    ]


def _absent(share: KeyShare, parties: Collection[str]) -> set[str]:
    """Return those of these parties that a move has named as absent, and whose vertex has been silent since."""
    named = {party: time for party, time in named_absent(share).items() if party in parties} if parties else {}
    held = PeerParty.objects.filter(party__in=list(map(decode_keygen_id, named)))
    heard = {
        encode_keygen_id(bytes(party)): last_contact
        for party, last_contact in held.values_list("party", "peer__activity__last_contact")
    }
    return {party for party, time in named.items() if (heard.get(party) or time) <= time}


def _listed_generations(request: HttpRequest, share: KeyShare, newest: list[KeyShare]) -> dict[str, Any]:
    """Return the variables of the list of generations. The query's `skip` is the number of newer ones to leave out."""
    text = request.GET.get("skip", "0")
    if not re.fullmatch("[0-9]{1,9}", text):
        raise Http404
    skip, size, shares = int(text), _NEWEST, newest
    if skip:
        size, shares = _OLDER, list(generations_of(share)[skip : skip + _OLDER + 1])
    return {"generations": _generations(shares[:size]), "skip_to_older": skip + size if shares[size:] else None}


def _generations(shares: Sequence[KeyShare]) -> list[GenerationRow]:
    ids = {party: encode_keygen_id(bytes.fromhex(party)) for share in shares for party in share.parties}
    names = verified_names(ids.values())
    replaced = dict(Reshare.objects.filter(old_share__in=shares).order_by("created_at").values_list("old_share", "id"))
    return [
        GenerationRow(
            share,
            quorum_text(share.threshold, [names.get(ids[party]) for party in share.parties]),
            replaced.get(share.id),
        )
        for share in shares
        if share.threshold
    ]


def address_context(share: KeyShare) -> dict[str, Any]:
    """Return the variables of a key's page: its `accounts` by chain, and the facts of its `bitcoin` wallet."""
    facts = wallet_facts(share)
    accounts = {chain: address for chain, address in facts["addresses"].items() if FAMILIES[chain].has_sender}
    return {"accounts": accounts, "bitcoin": list(watching_facts(facts)) if facts["xpub"] else []}
