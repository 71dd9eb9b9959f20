"""The answer to "what could still sign?", for the pages Old shares and Overview, and for a key's page."""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django.core.paginator import Paginator
from django.db.models import Count, Min, Value
from django.http import HttpRequest
from django.template.defaultfilters import pluralize

from audit import holdings
from audit.declarations import SHARE_COPIES
from audit.holdings import Remains
from audit.models import Holding, Kit
from audit.names import names_of
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.summaries.reshares import signed_names
from console.toolkit.kit_links import download_urls
from console.toolkit.parties import vertex_label
from keys.models import KeyShare
from peers.models import KitFile
from reshare.ledger.decisions import DESTROYED, HOLDER, LOST
from reshare.ledger.kits import shares_with_kits
from reshare.ledger.selectors import KeyLedger, kits_of, ledgers_of, ledgers_of_keys
from reshare.models import Reshare
from reshare.orders.decisions import Discard

PAGE = "keys"  # the query's parameter for the page of keys
_SHOWN = 10


class Action(NamedTuple):
    """A link to a decision."""

    title: str
    url: str


def verdict_of(ledger: KeyLedger) -> tuple[str, str]:
    """Return a sentence about what could still sign, and its tone."""
    exposure = ledger.exposure
    if exposure.has_old_quorum:
        return "An old quorum could still sign. Have these shares and copies destroyed, or move the funds.", "bad"
    if exposure.has_whole_key:
        return "A copy of the whole key could sign. No reshare revokes it.", "bad"
    if ledger.kits:
        also = " So could the backups of the present shares." * exposure.could_sign
        return f"The custodians of a recovery kit could sign, and no reshare revokes that.{also}", "warn"
    if exposure.could_sign:
        return "The backups of the present shares could sign together, so keep them apart.", "warn"
    if exposure.generations:
        return "What exists besides the present shares is too little to sign.", "busy"
    return "The ledger has no old share, no parked share and no copy of this key.", "good"


def survival_of(ledger: KeyLedger) -> tuple[str, str] | None:
    """Return sentences about the lost vertices that a key survives, and their tone."""
    if (found := ledger.survival) is None:
        return None
    text = f"By its shares, this key survives the loss of {found.by_shares or 'none'} of its {found.parties} vertices."
    if found.by_kit:
        return f"{text} With its drilled recovery kit, it survives the loss of all.", "good"
    if found.lost_vertices == found.parties:
        return (
            f"{text} With the backups of {found.backups} shares it survives all, until the next reshare or refresh.",
            "busy",
        )
    lost = f"{found.by_shares + 1} {pluralize(found.by_shares + 1, 'vertex,vertices')}"
    if found.backups:
        text, lost = f"{text} Backups can restore {found.backups} of them.", f"{lost} without a backup"
    if ledger.kits:
        return (
            f"{text} Losing {lost} may lose the funds for ever, because too few custodians have drilled its kit.",
            "warn",
        )
    return f"{text} Losing {lost} loses the funds for ever. A recovery kit prevents that.", "warn"


def _cards(request: HttpRequest, ledgers: Sequence[KeyLedger]) -> list[dict[str, Any]]:
    rows = [row for ledger in ledgers for row in ledger.exposure.holdings]
    actions = _actions(rows) if rows and request.user.has_perm(PROPOSE) else {}
    unnamed = [row for row in rows if row.keygen_id not in ledgers[0].names]
    claimed = signed_names(Reshare.objects.filter(gid__in=[row.origin for row in unnamed])).values()
    names = {party: name for each in claimed for party, name in each.items()}
    names |= names_of(row.keygen_id for row in unnamed) if unnamed else {}
    names |= ledgers[0].names if ledgers else {}
    kit_ids = [each.kit.id for ledger in ledgers for each in ledger.kits]
    unfinished = set(KitFile.objects.filter(id__in=kit_ids, data=None).values_list("id", flat=True))
    urls = download_urls(kit_ids) if kit_ids and request.user.has_perm(PROPOSE) else {}
    return [
        {
            "share": ledger.share,
            "verdict": verdict_of(ledger),
            "survival": survival_of(ledger),
            "kits": [
                kit | {"url": urls.get(kit["kit_id"]), "unfinished": kit["kit_id"] in unfinished}
                for kit in kits_of(ledger)
            ],
            "generations": [
                (_title(each, ledger), each, [(row, _holder(row, names), actions.get(row.id)) for row in each.holdings])
                for each in ledger.exposure.generations
            ],
        }
        for ledger in ledgers
    ]


def _holder(row: Holding, names: dict[str, str]) -> str:
    """Return the words for a holder. An absent peer can't prove its parties, so an unverified one may be a peer."""
    return vertex_label(names.get(row.keygen_id), unknown="an unverified vertex")


def _title(remains: Remains, ledger: KeyLedger) -> str:
    if remains.state != "old":
        return "The present generation" if remains.state == "present" else "A reshare that did not complete"
    number = ledger.numbers.get(remains.gid)
    return f"Old generation {number}" if number else "An old generation without this vertex"


def _actions(rows: Collection[Holding]) -> dict[UUID, Action]:
    found = {
        pk: Action(kind.title, decision_url(kind.name, str(pk)))
        for kind in (DESTROYED, LOST)
        for pk in kind.candidates().filter(id__in=[row.id for row in rows]).values_list("id", flat=True)
    }
    parked = {(bytes(row.party), bytes(row.gid)): row.id for row in rows if row.kind == Holding.Kind.PARKED}
    aborted = Reshare.objects.filter(new_gid__in=[gid for _, gid in parked], new_share__state=KeyShare.State.PARKED)
    for reshare_id, party, gid in aborted.values_list("id", "identity__public", "new_gid"):
        if (pk := parked.get((bytes(party), bytes(gid or b"")))) is not None:
            found[pk] = Action(Discard.title, decision_url(Discard.name, str(reshare_id)))
    return found


def _actions_by_holder() -> Iterator[Action]:
    """Yield the decisions that cover several holdings of one vertex."""
    texts = {DESTROYED: "State the destruction of all {n} old backups here", LOST: "Record all {n} at {holder} as lost"}
    for kind, text in texts.items():
        for each in kind.of_holders().values("holder").annotate(n=Count("pk")).filter(n__gt=1).order_by("holder"):
            yield Action(text.format(**each), decision_url(kind.name, HOLDER + each["holder"]))


def card_of(request: HttpRequest, share: KeyShare) -> dict[str, Any]:
    """Return the variable `card` of the template `console/parts/ledger.html`, for one key."""
    return _cards(request, ledgers_of([share]))[0]


def whole_ledger(request: HttpRequest, number: str | None) -> dict[str, Any]:
    """Return the totals by company, and one page of keys. The most urgent keys come first."""
    only_kits = shares_with_kits().exclude(identity__in=holdings.standing().values("key_id")).values("identity")
    last: Any = only_kits.annotate(rank=Value(4), oldest=Min("created_at")).order_by()
    keys: Any = holdings.keys_by_urgency().order_by().union(last)
    page = Paginator(keys.order_by("rank", "oldest", "key_id"), _SHOWN).get_page(number)
    return {
        "page": page,
        "kits": Kit.objects.count(),
        "cards": _cards(request, ledgers_of_keys([each["key_id"] for each in page])),
        "totals": [each | {"what": Holding.Kind(each["kind"]).label} for each in holdings.totals()],
        "actions": list(_actions_by_holder()) if request.user.has_perm(PROPOSE) else [],
    }


def alarms() -> Iterator[tuple[str, str, datetime]]:
    """Yield the title, the advice and the start of each alarm for the overview."""
    quorums = holdings.old_quorums()
    if number := quorums.count():
        title = f"{number} old quorum{pluralize(number)} could still sign"
        yield title, "Have the shares and copies destroyed, or move the funds", quorums[0]["oldest"]
    if due := [each for each in holdings.totals() if each["state"] == "due" and each["kind"] in Holding.COPIES]:
        title = f"Old backups or whole keys still count: {sum(each['number'] for each in due)}"
        yield title, "Their holders must destroy them, and state that", min(each["oldest"] for each in due)


def remain_of(key_ids: Any) -> bool:
    """Return whether anything but backups of present shares remains of these `Key`s. A query can give the ids."""
    held = holdings.standing().filter(key_id__in=key_ids).exclude(kind__in=SHARE_COPIES, is_old=False)
    return held.values("key_id").union(shares_with_kits().filter(identity__in=key_ids).values("identity")).exists()
