"""The answer to "what could still sign?", for the pages Old shares and Overview, and for a key's page."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import UTC, datetime, time, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.core.paginator import Paginator
from django.db.models import Count, Min, Q, Value
from django.http import HttpRequest
from django.template.defaultfilters import pluralize
from django.urls import reverse
from django.utils.html import format_html_join

from audit import holdings
from audit.declarations import WHOLE_KEY
from audit.exposure import Remains, as_listed
from audit.losses import SHARES, lost_among
from audit.models import Holding, Kit
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.summaries.reshares import party_names
from console.toolkit.wording.labels import counted
from console.toolkit.wording.parties import vertex_label
from console.toolkit.wording.survival import loss_words, survival_note, tone_of
from keys import clock
from keys.erasures.uncopied import uncovered_shares
from keys.models import KeyShare
from mpc.identity import encode_keygen_id
from node.notices.subjects import companies
from peers.kits.files import stored_kits
from peers.models import Custodian, KitFile
from reshare.backups.decisions import DELETE_FILES
from reshare.ledger.decisions import DESTROYED, HOLDER
from reshare.ledger.keystore_copies import KEYSTORE_UNCOPIED, keys_in_copies
from reshare.ledger.kits import NOTICE, lapsing_kits, shares_with_kits
from reshare.ledger.losses import FOUND, LOST
from reshare.ledger.selectors import KeyLedger, keystore_copies_of, kits_of, ledgers_of, ledgers_of_keys, rejoined_keys
from reshare.ledger.survival import Condition, Survival
from reshare.ledger.write_offs import REFUSED, STOLEN
from reshare.models import Reshare, ShareReport
from reshare.orders.decisions import Discard
from reshare.possession.messages import ShareState
from reshare.possession.needed_shares import NeededShares, needed_shares
from reshare.status.observing import situation_of
from vertex.kits.custodians import fingerprint

PAGE = "keys"  # the query's parameter for the page of keys
_SHOWN, _READ = 10, 1_000  # keys
_AFTER_THEFT = "Replace its holder, or have it renew its identity. Then have the old backups destroyed"
_TITLES = {
    "present": "Current shares",
    "waiting": "Pending new shares",
    "parked": "New shares from a reshare that did not complete",
}


class Action(NamedTuple):
    """A link to a decision."""

    title: str
    url: str


class LedgerAlarm(NamedTuple):
    """Something abnormal, with the page that has its details. Neither text ends with a full stop."""

    title: str
    advice: str
    since: datetime
    url: str


class Loss(NamedTuple):
    """Keys that have each lost so many `vertices`, with the words of `wording.survival` about the first."""

    shares: list[KeyShare]
    vertices: int
    state: str
    further_losses: str
    tone: str
    needed_url: str  # of the reshare whose new shares can save the first key, if there is one


def _needed_by(ledger: KeyLedger, needed: Iterable[NeededShares]) -> list[NeededShares]:
    gids = {generation.gid for generation in ledger.exposure.generations}
    return [shares for shares in needed if shares.new_gid.hex() in gids]


def _saving(ledger: KeyLedger, needed: Iterable[NeededShares]) -> list[NeededShares]:
    return [shares for shares in _needed_by(ledger, needed) if shares.are_enough]


def _reshare_url(needed: Sequence[NeededShares]) -> str:
    return reverse("admin:reshare_reshare_change", args=[needed[0].reshare_id]) if needed else ""


def _verdict_with(needed: Iterable[NeededShares], ledger: KeyLedger) -> str:
    """Return the verdict about a key that depends on new shares. Other threats must still show."""
    kept = {shares.new_gid.hex() for shares in needed}
    sentences = [
        "Too few old shares are left to sign, so this key depends on the new shares of a reshare. Keep those "
        "shares and their backups, and protect them from theft."
    ]
    if any(generation.is_old_quorum and generation.gid not in kept for generation in ledger.exposure.generations):
        sentences.append("An old quorum of another generation could still sign.")
    if ledger.exposure.has_whole_key:
        sentences.append("A copy of the whole key could sign.")
    return " ".join(sentences)


def verdict_of(ledger: KeyLedger, needed: Sequence[NeededShares]) -> tuple[str, str]:
    """Return a sentence about what could still sign, and its tone. `needed` are the new shares that this key needs."""
    exposure = ledger.exposure
    if needed:
        return _verdict_with(needed, ledger), "bad"
    if exposure.has_old_quorum:
        return "An old quorum could still sign. Have these shares and copies destroyed, or move the funds.", "bad"
    if exposure.has_whole_key:
        return "A copy of the whole key could sign. A reshare doesn't revoke it.", "bad"
    if any(row.kind == Holding.Kind.STOLEN and not row.is_old for row in exposure.holdings):
        return f"A current share was stolen. {_AFTER_THEFT}.", "bad"
    quorums = {generation.state: generation for generation in exposure.generations if generation.is_quorum}
    sentences = ["The custodians of a recovery kit could sign, and no reshare revokes that."] if ledger.kits else []
    if "present" in quorums and any(row.lost_at for row in quorums["present"].holdings):
        sentences.append(
            "If someone finds the lost shares or copies, they could sign, alone or with the backups listed here."
        )
    elif "present" in quorums:
        sentences.append(
            "So could the backups of the current shares."
            if ledger.kits
            else "The backups of the current shares could sign together, so keep them apart."
        )
    if ledger.keystore_copies:
        sentences.append(
            "Erased shares may survive in copies of their holders' keystores or backups, and could then sign."
        )
    tone = "warn" if sentences else "busy"  # every reshare has pending new shares for a while
    if (waiting := quorums.get("waiting")) is not None:
        sentences.append(
            "New shares are waiting for the old holders to confirm. The vertices refuse to sign with them, but a "
            f"thief with any {waiting.threshold} of them could."
        )
    if sentences:
        return " ".join(sentences), tone
    if any(row.is_old and not row.is_written_off for row in exposure.holdings):
        advice = "Ask their holders to erase them. If a company refuses, or its vertex is gone for good, record that."
        return f"Old shares or backups remain, but too few to sign. {advice}", "busy"
    if exposure.generations:
        return "Other shares or backups exist, but too few to sign.", "busy"
    return "Only the current shares. This vertex knows of no other shares or copies of this key.", "good"


def _is_routine(ledger: KeyLedger) -> bool:
    """Return whether a key's only entries are the pending new shares of a reshare."""
    rows = ledger.exposure.holdings
    is_pending = all(generation.state == "waiting" for generation in ledger.exposure.generations)
    are_plain = all(row.kind == Holding.Kind.PARKED and not (row.is_written_off or row.dispute) for row in rows)
    return is_pending and are_plain and not (ledger.kits or ledger.keystore_copies)


def _cards(request: HttpRequest, ledgers: Sequence[KeyLedger]) -> list[dict[str, Any]]:
    rows = [row for ledger in ledgers for row in ledger.exposure.holdings]
    needed = needed_shares({bytes(row.origin) for row in rows if row.kind == Holding.Kind.PARKED})
    actions = _actions(rows, needed) if rows and request.user.has_perm(PROPOSE) else {}
    unnamed = [row for row in rows if row.keygen_id not in ledgers[0].names]
    reshares = Reshare.objects.filter(gid__in=[row.origin for row in unnamed])
    names = party_names((row.keygen_id for row in unnamed), reshares) if unnamed else {}
    names |= ledgers[0].names if ledgers else {}
    old = [row.id for row in rows if row.kind == Holding.Kind.SHARE]
    originals = set(holdings.originals().filter(id__in=old).values_list("id", flat=True))
    kit_ids = [standing.kit.id for ledger in ledgers for standing in ledger.kits]
    unfinished = set(KitFile.objects.filter(id__in=kit_ids, data=None).values_list("id", flat=True))
    urls = download_urls(kit_ids)
    enrolled = {fingerprint(bytes(row.key)): row.name for row in Custodian.objects.all()} if kit_ids else {}
    return [
        {
            "share": ledger.share,
            "verdict": verdict_of(ledger, _needed_by(ledger, needed)),
            "is_routine": _is_routine(ledger) and not _needed_by(ledger, needed),
            "needed_url": _reshare_url(_saving(ledger, needed) or _needed_by(ledger, needed)),
            "survival": survival_note(ledger, has_new_shares=bool(_saving(ledger, needed))),
            "has_new_shares": bool(_saving(ledger, needed)),
            "originals": originals,
            "keystore_copies": [(vertex_label(holder["holder"]), holder) for holder in keystore_copies_of(ledger)],
            "losses": ledger.survival,
            "lost": set(map(encode_keygen_id, lost_among(ledger.present))),
            "may_download": bool(urls) and request.user.has_perm(PROPOSE),
            "kits": [
                kit
                | {"url": urls.get(kit["kit_id"]), "unfinished": kit["kit_id"] in unfinished}
                | {
                    "custodians": [
                        custodian | {"name": enrolled.get(custodian["fingerprint"])} for custodian in kit["custodians"]
                    ]
                }
                for kit in kits_of(ledger)
            ],
            "generations": [
                (
                    _title(generation, ledger),
                    generation,
                    [_line(rows, names, actions) for rows in as_listed(generation.holdings)],
                )
                for generation in ledger.exposure.generations
            ],
        }
        for ledger in ledgers
    ]


def _line(
    rows: list[Holding], names: dict[str, str], actions: dict[UUID, list[Action]]
) -> tuple[Holding, str, list[Action]]:
    """Return an entry's holding, the words for its possible holders, and what this vertex's operators can do."""
    row = next((holding for holding in rows if holding.id in actions or holding.stated_at or holding.dispute), rows[0])
    holders = format_html_join(
        " or ", "{}", ((holding,) for holding in sorted(_holder(holding, names) for holding in rows))
    )
    return row, holders, actions.get(row.id, [])


def _holder(row: Holding, names: dict[str, str]) -> str:
    return vertex_label(names.get(row.keygen_id))


def _title(remains: Remains[Holding], ledger: KeyLedger) -> str:
    if remains.state != "old":
        return _TITLES[remains.state]
    number = ledger.numbers.get(remains.gid)
    return f"Old shares of generation {number}" if number else "Old shares from a quorum without this vertex"


def _actions(rows: Collection[Holding], needed: Iterable[NeededShares]) -> dict[UUID, list[Action]]:
    found = defaultdict[UUID, dict[str, Action]](dict)
    lost = {bytes(row.party) for row in rows if row.lost_at is not None}
    # The backup of a present share doesn't invite the record before its vertex is lost.
    is_offered = {row.place: row.id for row in rows if row.is_old or row.is_whole_key or bytes(row.party) in lost}
    is_stealable = {row.place: row.id for row in rows if row.is_old or row.kind in Holding.BACKUPS}
    for kind in (DESTROYED, DELETE_FILES, LOST, FOUND, REFUSED, STOLEN):
        listed = {LOST.name: is_offered, STOLEN.name: is_stealable}.get(kind.name, {row.place: row.id for row in rows})
        for row in kind.candidates().filter(origin__in={row.origin for row in rows}):
            if (pk := listed.get(row.place)) is not None:
                # After a rejoin, one of a share's two rows may be lost. It then counts as lost, so offer only FOUND.
                if kind is FOUND:
                    found[pk].pop(LOST.name, None)
                found[pk][kind.name] = Action(kind.title, decision_url(kind.name, str(pk)))
    parked = {(bytes(row.party), bytes(row.gid)): row.id for row in rows if row.kind == Holding.Kind.PARKED}
    aborted = Reshare.objects.filter(new_gid__in=[gid for _, gid in parked], new_share__state=KeyShare.State.PARKED)
    aborted = aborted.exclude(new_gid__in=[shares.new_gid for shares in needed])
    for reshare_id, party, gid in aborted.values_list("id", "identity__public", "new_gid"):
        if (pk := parked.get((bytes(party), bytes(gid or b"")))) is not None:
            found[pk][Discard.name] = Action(Discard.title, decision_url(Discard.name, str(reshare_id)))
    return {pk: list(actions.values()) for pk, actions in found.items()}


def _actions_by_holder() -> Iterator[Action]:
    """Yield the decisions that cover several holdings of one vertex."""
    for group in DESTROYED.of_holders().values("holder").annotate(n=Count("pk")).filter(n__gt=1).order_by("holder"):
        title = f"Declare all {group['n']} old backups here destroyed"
        yield Action(title, decision_url(DESTROYED.name, HOLDER + group["holder"]))
    for group in DELETE_FILES.of_holders().values("holder").annotate(n=Count("pk")).filter(n__gt=1).order_by("holder"):
        title = f"Delete all {group['n']} old automatic backups here"
        yield Action(title, decision_url(DELETE_FILES.name, HOLDER + group["holder"]))
    old = LOST.of_holders().filter(is_old=True, stolen_at=None, refused_at=None).exclude(holder="")
    old = old.exclude(id__in=holdings.originals().values("id"))
    for group in old.values("holder").annotate(n=Count("gid", distinct=True)).filter(n__gt=1).order_by("holder"):
        yield Action(f"Record all at {group['holder']} as lost", decision_url(LOST.name, HOLDER + group["holder"]))


def card_of(request: HttpRequest, share: KeyShare) -> dict[str, Any]:
    """Return the variable `card` of the template `console/parts/ledger.html`, for one key."""
    return _cards(request, ledgers_of([share]))[0]


def whole_ledger(request: HttpRequest, number: str | None) -> dict[str, Any]:
    """Return the totals by company, and one page of keys. The most urgent keys come first."""
    later = rejoined_keys()
    merged = holdings.standing().filter(key_id__in=list(later)).values_list("key_id", flat=True)
    in_copies = {later.get(key_id, key_id) for key_id in keys_in_copies().values_list("key_id", flat=True)}
    others = KeyShare.objects.filter(Q(id__in=shares_with_kits().values("id")) | Q(identity__in=in_copies))
    others = others.exclude(identity__in=holdings.standing().values("key_id"))
    others = others.exclude(identity__in=[*later, *(later[key_id] for key_id in merged)])
    last: Any = others.values("identity").annotate(rank=Value(4), oldest=Min("created_at")).order_by()
    keys: Any = holdings.keys_by_urgency(later).order_by().union(last)
    page = Paginator(keys.order_by("rank", "oldest", "key"), _SHOWN).get_page(number)
    totals = list(holdings.totals([shares.new_gid for shares in needed_shares()]))
    waiting = [total for total in totals if total["state"] == "waiting" and total["kind"] == Holding.Kind.PARKED]
    return {
        "page": page,
        "waiting": sum(total["number"] for total in waiting),
        "kits": Kit.objects.count(),
        "in_copies": len(in_copies),
        "uncopied_url": _uncopied_url(request),
        "cards": _cards(request, ledgers_of_keys([row["key"] for row in page])),
        "totals": [total | {"what": _what(total["kind"], total["state"])} for total in totals if total not in waiting],
        "actions": list(_actions_by_holder()) if request.user.has_perm(PROPOSE) else [],
    }


def _uncopied_url(request: HttpRequest) -> str:
    """Return the address for the form that rules out copies of this vertex's keystore, if it would cover a share."""
    uncovered = uncovered_shares(clock.now()).filter(state__in=KeyShare.ENDED)  # the state has an index
    is_offered = request.user.has_perm(PROPOSE) and uncovered.exists()
    return decision_url(KEYSTORE_UNCOPIED.name, "new") if is_offered else ""


def _what(kind: str, state: str) -> str:
    return "current share" if state == "present_lost" else Holding(kind=kind, is_old=True).label


def all_alarms() -> list[LedgerAlarm]:
    """Return what is abnormal about the shares and copies that remain."""
    needed, url = needed_shares(), reverse("admin:audit_deletion_changelist") + "#ledger"
    kept = {shares.new_gid for shares in needed}
    quorums = [quorum for quorum in holdings.old_quorums() if bytes.fromhex(quorum.gid) not in kept]
    others = (LedgerAlarm(*alarm, url) for alarm in _copy_alarms(kept))
    return [*_needed_alarms(needed), *_quorum_alarms(quorums, url), *others]


def _needed_alarms(needed: Sequence[NeededShares]) -> Iterator[LedgerAlarm]:
    """Yield the alarm about keys that need new shares."""
    if keys := len({shares.old_gid for shares in needed}):
        title = f"{keys} {pluralize(keys, 'key depends,keys depend')} on the new shares of a reshare"
        url = _reshare_url(needed) if keys == 1 else reverse("admin:audit_deletion_changelist") + "#ledger"
        yield LedgerAlarm(title, "Keep those shares and their backups", needed[-1].since, url)


def _quorum_alarms(quorums: Sequence[holdings.OldQuorum], url: str) -> Iterator[LedgerAlarm]:
    """Yield the alarms about old and parked quorums. That about the aborted reshares leads to the oldest one."""
    parked = [bytes.fromhex(quorum.gid) for quorum in quorums if quorum.is_parked]
    rows = Reshare.objects.filter(new_gid__in=parked, state=Reshare.State.ABORTED)
    aborted = {bytes(gid or b"").hex() for gid in rows.values_list("new_gid", flat=True)} if parked else set()
    if others := [quorum for quorum in quorums if quorum.gid not in aborted]:
        title = f"{len(others)} old quorum{pluralize(len(others))} could still sign"
        yield LedgerAlarm(title, "Have the shares and copies destroyed, or move the funds", others[0].since, url)
    if first := next((quorum for quorum in quorums if quorum.gid in aborted), None):
        row = rows.filter(new_gid=bytes.fromhex(first.gid)).earliest("created_at")
        more = f" and {counted(len(aborted) - 1, 'other reshare')}" if len(aborted) > 1 else ""
        title = f"Unused shares from the aborted reshare of “{row.key_title}”{more} could still sign"
        yield LedgerAlarm(
            title, _advice_after_abort(row), first.since, reverse("admin:reshare_reshare_change", args=[row.pk])
        )


def _advice_after_abort(row: Reshare) -> str:
    """Return why an aborted reshare's shares are still there, and who can destroy them."""
    seen = situation_of(row).observed
    if awaited := seen.old_shares.awaited:
        return f"They are kept until {companies(holder.keygen_id for holder in awaited)} has proved its old share"
    missing = companies(party for party in seen.votes.old if party not in seen.votes.against)
    cause = f"They are kept because {missing} has not voted to abort. " if missing else ""
    if row.new_share is not None and row.new_share.state == KeyShare.State.PARKED:
        return f"{cause}Destroy this vertex's unused share on the reshare's page"
    parked = holdings.standing().filter(key_id=row.identity_id, gid=row.new_gid, kind=Holding.Kind.PARKED)
    return f"{cause}Ask {companies(holding.keygen_id for holding in parked)} to destroy the unused share"


def _copy_alarms(kept: Collection[bytes]) -> Iterator[tuple[str, str, datetime]]:
    """Yield the title, the advice and the start of each alarm about copies, other than those of the `kept` shares."""
    stolen = holdings.standing().filter(kind=Holding.Kind.STOLEN, is_old=False)
    if (thefts := stolen.aggregate(keys=Count("gid", distinct=True), since=Min("since")))["keys"]:
        yield f"A current share of {counted(thefts['keys'], 'key')} was stolen", _AFTER_THEFT, thefts["since"]
    if (disputed := holdings.disputed().order_by("since").first()) is not None:
        title = "A statement about a share or copy was signed by someone other than its vertex"
        yield title, "Somebody has read a backup. Remove its holder from the quorum, or move the funds", disputed.since
    if due := [total for total in holdings.totals(kept) if total["state"] == "due" and total["kind"] in Holding.COPIES]:
        title = f"Old backups or whole keys not yet destroyed: {sum(total['number'] for total in due)}"
        yield (
            title,
            "Their holders must destroy them and declare that they have done so",
            min(total["oldest"] for total in due),
        )
    lapsing = [kit for _, kit in lapsing_kits()]
    for protects, state in ((False, "too old, so they no longer count"), (True, "almost a year old")):
        if days := [standing.lapses_on for standing in lapsing if standing.lapses_on and standing.protects == protects]:
            title = f"The drills for the recovery kits of {len(days)} key{pluralize(len(days))} are {state}"
            since = datetime.combine(min(days), time.min, UTC) - (NOTICE if protects else timedelta())
            yield title, "Ask the custodians for new drills", since


def losses() -> list[Loss]:
    """Return the keys that have lost a present holder, in groups with the same survival. The worst come first.

    Read only the keys with the most losses, because a lost vertex may have had very many.
    """
    lost = holdings.standing().filter(kind__in=SHARES, is_old=False).exclude(lost_at=None)
    worst: Any = lost.values("gid").annotate(parties=Count("party", distinct=True)).order_by("-parties", "gid")
    present = KeyShare.objects.filter(state__in=KeyShare.SIGNING)
    reported = ShareReport.objects.filter(state=ShareState.MISSING, gid__in=present.values("gid")).values("gid")
    shares = present.filter(gid__in=worst.values("gid")[:_READ].union(reported[:_READ]))
    ledgers = ledgers_of(list(shares.defer("sealed_share").order_by("created_at")))
    needed = needed_shares([bytes(ledger.share.gid or b"") for ledger in ledgers])
    groups: dict[tuple[Survival, bool], Loss] = {}
    listed = set()
    for ledger in ledgers:
        found, gid = ledger.survival, bytes(ledger.share.gid or b"")
        if found is None or not (found.recorded_lost or found.missing) or (found, gid) in listed:
            continue
        listed.add((found, gid))
        saving = _saving(ledger, needed)
        state, advice = loss_words(found, has_new_shares=bool(saving))
        first = Loss([], found.recorded_lost + found.missing, state, advice, tone_of(found), _reshare_url(saving))
        groups.setdefault((found, bool(saving)), first).shares.append(ledger.share)
    worst_first = sorted(groups, key=lambda group: (-list(Condition).index(group[0].condition), group[0].lost_vertices))
    return [groups[group] for group in worst_first]


def remain_of(key_ids: Any) -> bool:
    """Return whether anything old, a whole key or a kit remains of these `Key`s. A query can give the ids."""
    held = holdings.standing().filter(key_id__in=key_ids).filter(Q(is_old=True) | Q(kind__in=WHOLE_KEY))
    return held.values("key_id").union(shares_with_kits().filter(identity__in=key_ids).values("identity")).exists()


def download_urls(kit_ids: Iterable[str]) -> dict[str, str]:
    """Return the address of each of these kits whose file this vertex has. It needs the permission `PROPOSE`."""
    stored = stored_kits().filter(id__in=list(kit_ids)).values_list("id", flat=True)
    return {kit_id: reverse("admin:kit_download", args=[kit_id]) for kit_id in stored}
