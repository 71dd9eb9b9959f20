"""The content of a key's page: its warnings, holders, limits, addresses and history.

All tabs are on one page, and CSS shows the one containing the URL's fragment. This keeps links such as `#ledger`
working, and prints every tab.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q
from django.http import Http404, HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString

from audit.names import RemovedName, TypedName, names_of
from audit.peer_names import keygen_ids_in
from audit.risks import Risk, caution, danger, note, ranked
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
from console.toolkit.status.key_warnings import link, operating_warnings, removed_holders
from console.toolkit.status.waiting import waiting_for
from console.toolkit.wording.events import names_for, sentence, vocabularies_for
from console.toolkit.wording.labels import Fact, plain_name, whole, with_capital
from console.toolkit.wording.parties import Unnamed, parties_text, quorum_text, vertex_label
from console.toolkit.wording.survival import loss_warning
from keys import selectors
from keys.chains.table import FAMILIES
from keys.exports import reactivation
from keys.exports.backup_decision import ShareBackup, may_download
from keys.models import KeyShare, Rule, ShareExport
from keys.names import verified_names
from keys.policies.conflicts import refuses_payments
from keys.policies.content import content_of_rule
from keys.selectors import public_key_hex
from keys.shares import bans
from keys.shares.generations import generations_of, share_standing_for
from keys.shares.wallet_facts import wallet_facts
from mpc.identity import decode_keygen_id, encode_keygen_id
from peers.models import PeerParty, Plan, SigningRequest
from peers.schedule.status import status_of
from reshare.ledger.decisions import HOLDER
from reshare.ledger.losses import LOST
from reshare.ledger.prospects import named_absent
from reshare.ledger.survival import Condition
from reshare.models import Reshare, ShareReport

_MEANING = {
    "created": "The key has been created here, but its holders have not generated it yet.",
    "quarantined": "The share is stored, but can't sign until the other holders have stored or erased theirs.",
    "active": "",
    "retiring": "The share is in use. A new one is about to replace it.",
    "superseded": "This vertex no longer holds the key. Its share is about to be erased.",
    "erased": "This vertex no longer holds the key: its last share is erased.",
    "parked": (
        "The reshare that created this share was aborted. The share is kept in case other holders completed it."
    ),
    "discarded": "The share was destroyed before it was ever used.",
}
_HISTORY = 200  # number of latest audit events that a key's page searches for events about the key
_WAITING = 3  # open decisions that the first tab lists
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
    def label(self) -> SafeString:
        return vertex_label(self.name or Unnamed(self.keygen_id))

    def tone(self, lost: Collection[str]) -> str:
        """Return the colour of this party in the picture, given the keygen ids of the lost ones."""
        return "bad" if self.banned or self.keygen_id in lost else "busy" if self.here else "gone"


class Address(NamedTuple):
    """A key's address on a family of chains, what wallets need for it, and what its rules may refuse."""

    chain: str
    facts: list[Fact]
    caveats: list[Risk]
    is_refused: bool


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
    rules, holders = spending.rules_of(share), [party.name for party in parties if party.verified]
    by_name = sorted(parties, key=lambda party: (not party.here, not party.verified, party.name.lower()))
    missing = _missing(share) - ledger["lost"]
    lost = missing | ledger["lost"]
    nodes = [(party.name or None, party.tone(lost), plain_name(party.keygen_id, names)) for party in by_name]
    context = {
        "title": share.title,
        "original": share,
        "share": share,
        "meaning": "" if share.is_missing else _MEANING[share.state],
        "missing": missing,
        "public_key": public_key_hex(share.scheme, share.public_key),
        "parties": by_name,
        "unverified": [party for party in parties if not party.verified and not isinstance(party.name, RemovedName)],
        "names": names,
        "ring": ring(share.threshold, nodes),
        **_listed_generations(request, share, shares),
        "open_reshare": reshares.filter(state__in=[Reshare.State.WAITING, *Reshare.OPEN]).order_by("created_at").last(),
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
        "has_rules": bool(rules),
        "daily_limits": spending.daily_limits(share, rules),
        "has_uncounted_ways": spending.has_uncounted_ways(rules),
        "addresses": list(_addresses(share, rules)),
        "decisions": (decisions := waiting_for(share, newest, holders, limit=_WAITING + 1))[:_WAITING],
        "has_more_decisions": len(decisions) > _WAITING,
        "waiting_calls": SigningRequest.objects.filter(share__in=newest, history__step="wait").count(),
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
    return context | {"warnings": ranked([*_warnings(share, context), *operating_warnings(share, holders)])}


def _warnings(share: KeyShare, page: Mapping[str, Any]) -> Iterator[Risk]:
    """Yield the warnings that follow from the variables of a key's page, whichever tab has the details."""
    ledger, names, signers, requests = page["ledger"], page["names"], page["signers"], page["signed_requests"]
    missing = format_html("Share missing: {}. ", parties_text(page["missing"], names)) if page["missing"] else ""
    if (found := ledger["losses"]) and (missing or found.recorded_lost or found.condition != Condition.WORKS):
        lost = format_html("Recorded as lost: {}. ", parties_text(ledger["lost"], names)) if ledger["lost"] else ""
        risk = loss_warning(found, has_new_shares=ledger["has_new_shares"])
        yield risk._replace(text=format_html("{}{}{}", missing, lost, risk.text))
    elif missing:
        yield danger(missing, "Ask that vertex's operators to repair its keystore.")
    if share.state in KeyShare.SIGNING and (unpaired := page["bans"]["parties"]):
        peers = parties_text([party["keygen_id"] for party in unpaired], names)
        is_lifted = all(party["lifted_by"] for party in unpaired)
        advice = "Refresh the shares." if is_lifted else "Lift the ban, then refresh the shares, or change the quorum."
        yield caution(format_html("This vertex can't sign together with {}.", peers), advice)
    if share.state in KeyShare.SIGNING:
        yield from removed_holders(share, [party.name for party in page["parties"]])
    if page["absent"]:
        text = "A reshare marked {} as absent, but this page still counts that share."
        advice = link("#losses", "If that vertex is gone for good, record it as lost")
        yield caution(format_html(text, parties_text(page["absent"], names)), advice)
    if ledger["needed_url"]:
        yield danger(ledger["verdict"][0], link(ledger["needed_url"], "See how to save the key"))
    elif ledger["verdict"][1] == "bad":
        yield danger(ledger["verdict"][0], link("#ledger", "See who holds them"))
    elif any(row.is_old and not row.lost_at for _, remains, _ in ledger["generations"] for row in remains.holdings):
        yield note("Old shares or their backups still exist, but too few to sign.", link("#ledger", "Have them erased"))
    if any(kit["is_lapsing"] for kit in ledger["kits"]):
        yield caution("A recovery kit needs new drills.", link("#ledger", "Ask its custodians"))
    if page["waiver"] and not page["has_left"]:
        yield danger(with_capital(page["waiver"]), link("#rules", "Attach a policy that checks what is signed"))
    elif share.state in KeyShare.SIGNING and not page["has_rules"]:
        yield caution("No rule limits what this vertex signs with this key.", link("#rules", "Attach a policy"))
    if share.state in KeyShare.SIGNING and {address.is_refused for address in page["addresses"]} == {True}:
        yield caution("This vertex's rules allow no payment with this key.", link("#rules", "Read them"))
    if signers and signers.refusing:
        advice = (
            f"Before you send money to this key, ask {', '.join(signers.refusing)} to accept your signing requests."
        )
        yield caution("This vertex can't get signatures from its peers.", advice)
    if requests and not requests.protects:
        text = f"This key may still sign unsigned requests. {requests.needed} holders need the “Signed requests” rule"
        yield caution(f"{text}, but it is reported only by {', '.join(requests.holders)}.", "Add it at more holders.")
    if page["schedule"] and page["schedule"].is_overdue:
        yield caution("The scheduled refresh is overdue.", link("#schedule", "See why"))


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


def _missing(share: KeyShare) -> set[str]:
    """Return the keygen ids of the holders whose share of this generation is reported as missing."""
    if share.gid is None or share.state in KeyShare.ENDED:
        return set()
    reported = {bytes(report.party) for report in ShareReport.objects.filter(gid=share.gid) if report.is_missing}
    own = {selectors.keygen_id(share)} if share.is_missing else set()
    return own | {encode_keygen_id(party) for party in reported if party.hex() in share.parties}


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


def _addresses(share: KeyShare, rules: Sequence[Rule]) -> Iterator[Address]:
    wallet, contents = wallet_facts(share), list(map(content_of_rule, rules))
    kinds = {rule.kind for rule in rules}
    for name, address in wallet["addresses"].items():
        family, caveat = FAMILIES[name], None
        is_refused = share.state in KeyShare.ENDED or refuses_payments(contents, share.scheme, family)
        if share.state in KeyShare.ENDED:
            caveat = danger("This vertex can no longer sign for this address.", "Don't send funds to it.")
        elif is_refused:
            text = f"This vertex's rules allow no payment on {family.title}."
            caveat = caution(text, "Don't send anything to this address until the holders have changed their policies.")
        elif kinds & {"ethereum", "transfers"}:
            caveat = note("The rules allow only some chains and assets.", link("#rules", "Send only those"))
        elif kinds & {"message_prefix", "hash_algorithms", Rule.EXTERNAL}:
            caveat = caution("A rule may refuse payments from this address.", "Try a small amount first.")
        account = format_html("{} <small>without a derivation path</small>", whole(address))
        facts: list[Fact] = (
            [(f"{family.title} address", account)] if family.has_sender else list(watching_facts(wallet))
        )
        yield Address(family.title, facts, [caveat] if caveat else [], is_refused)
