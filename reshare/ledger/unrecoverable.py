"""The keys that nothing could bring back if their vertices were lost, and the decision that accepts this."""

from collections.abc import Iterator, Mapping
from datetime import date, timedelta
from functools import lru_cache
from typing import Any

from django.contrib.postgres.aggregates import StringAgg
from django.db.models import Count, Exists, F, Max, Min, OuterRef, Q, QuerySet, TextField
from django.db.models.functions import MD5, Concat, Now

from audit import services as audit
from audit.declarations import FileState
from audit.holdings import usable_backups
from audit.models import Decision, Holding, KitDrill
from audit.services import DecisionKind, Question
from audit.services.decisions import FactsChanged
from keys import clock
from keys.models import AcceptedRisk, KeyShare
from keys.safeguards.secret_changes import without_current_backup
from keys.shares.kits import read_kits
from mpc.shares import chain_code_hash
from reshare.backups.approval import is_configured
from reshare.ledger.kits import with_drills
from reshare.ledger.selectors import ledgers_of
from reshare.ledger.survival import survival_of
from vertex.errors import ApiError

BATCH = 500
ALL = "all"  # the subject of the decision about all such keys
_WRITING = timedelta(minutes=2)  # the time that the holders of a new share have for their automatic backups
_LISTED = 20  # the keys that a decision's statement names


def unrecoverable_keys(*, accepted: bool = False) -> list[KeyShare]:
    """Return a present share of each key that has neither its threshold of usable backups nor a drilled kit.

    These are the keys for which operators have not accepted that, or with `accepted` the others. The oldest come first.
    """
    shares = _without_backups(accepted=accepted).order_by("created_at", "id")
    shares = shares.only("identity", "name", "scheme", "public_key", "chain_code", "created_at", "activated_at")
    with_kits = _keys_with_drilled_kits()
    return [
        share
        for share in shares
        if (bytes(share.public_key or b""), chain_code_hash(bytes(share.chain_code or b""))) not in with_kits
    ]


def count_unrecoverable_keys() -> int:
    """Return the number of `unrecoverable_keys`. The database reads every key, but only those with kits are loaded."""
    shares, with_kits = _without_backups(accepted=False), _keys_with_drilled_kits()
    rows = shares.filter(public_key__in=[key for key, _ in with_kits]).values_list("public_key", "chain_code")
    protected = [key for key, code in rows if (bytes(key or b""), chain_code_hash(bytes(code or b""))) in with_kits]
    return max(0, shares.count() - len(protected))


def _without_backups(*, accepted: bool) -> QuerySet[KeyShare]:
    """Return the present shares whose keys lack their threshold of usable backups."""
    present = KeyShare.objects.filter(state__in=KeyShare.SIGNING, exported_at=None)
    exported = present.filter(exports__isnull=False).values_list("id", flat=True)
    under_former_key = present.filter(id__in=without_current_backup(set(exported))).values("gid")
    is_outdated = Q(kind=Holding.Kind.BACKUP, party=OuterRef("identity__public"), gid__in=under_former_key)
    backups = usable_backups().filter(~is_outdated, key_id=OuterRef("identity"), gid=OuterRef("gid")).values("gid")
    enough = backups.annotate(parties=Count("party", distinct=True)).filter(parties__gte=OuterRef("threshold"))
    shares = present.exclude(Exists(enough))
    if is_configured():
        shares = shares.exclude(activated_at__gt=Now() - _WRITING)
    is_accepted = Exists(_acceptances().filter(key_id=OuterRef("identity")))
    return shares.filter(is_accepted if accepted else ~is_accepted)


def _acceptances() -> QuerySet[AcceptedRisk]:
    """Return the acceptances that hold. One ends when its key gets enough backups, so that losing those is noticed."""
    backups = Holding.objects.filter(key_id=OuterRef("key_id"), kind__in=Holding.BACKUPS)
    written = backups.exclude(file_state__in=[FileState.PENDING, FileState.UNWRITTEN]).values("gid")
    counted = written.annotate(parties=Count("party", distinct=True), needed=Min("threshold"), last=Max("since"))
    later = counted.filter(parties__gte=F("needed"), last__gt=OuterRef("accepted_at"))
    return AcceptedRisk.objects.exclude(Exists(later))


def _keys_with_drilled_kits() -> frozenset[tuple[bytes, bytes]]:
    """Return the public key and the chain code's hash of each key that a kit protects."""
    drill = Concat("id", "day", "since", output_field=TextField())
    digest = KitDrill.objects.aggregate(digest=MD5(StringAgg(drill, " ", order_by="id")))["digest"]
    return _protected_by_kits(digest, clock.now().date()) if digest else frozenset()


@lru_cache(maxsize=1)
def _protected_by_kits(drills_digest: str, today: date) -> frozenset[tuple[bytes, bytes]]:
    """Cached until a drill or the day changes, because each scrape of the metrics would decode all kits."""
    headers = (standing.kit.header for standing in with_drills(read_kits(Q(), user=None)) if standing.protects)
    return frozenset((header.public_key, header.chain_code_hash) for header in headers)


def unrecoverable_shares() -> Iterator[KeyShare]:
    """Yield the present shares that have no backup, and whose key has neither a drilled kit nor t backups."""
    shares = list(KeyShare.objects.filter(state__in=KeyShare.SIGNING).select_related("identity").defer("sealed_share"))
    for start in range(0, len(shares), BATCH):
        for ledger in ledgers_of(shares[start : start + BATCH]):
            share, survival = ledger.share, ledger.survival
            if survival is not None and (survival.by_kit or survival.backups >= (share.threshold or 1)):
                continue
            own = [holding for holding in ledger.protecting if bytes(holding.party) == bytes(share.identity.public)]
            if not survival_of(share, own, {}, by_kit=False).backups:
                yield share


class AcceptUnrecoverable(DecisionKind):
    """The decision that keys need no way of recovery. Its subject is the id of a share, or `ALL`."""

    name = "accept_unrecoverable"
    title = "Accept the risk"
    meaning = (
        "These keys have neither enough backups nor a drilled recovery kit, so their funds are lost for good if too "
        "many holders lose their keystores. This vertex will stop warning about that."
    )
    done = "Accepted. The warning returns if a key gets enough backups and then loses them."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        if not (shares := _shares_of(subject)):
            raise ApiError("bad_request_params", "no such key lacks a way of recovery, or that is already accepted")
        return Question(_statement(shares))

    def carry_out(self, decision: Decision) -> None:
        if _statement(shares := _shares_of(decision.subject)) != decision.statement:
            raise FactsChanged
        rows = [AcceptedRisk(key_id, clock.now()) for key_id in sorted({share.identity_id for share in shares})]
        AcceptedRisk.objects.bulk_create(
            rows, update_conflicts=True, unique_fields=["key_id"], update_fields=["accepted_at"]
        )


def _shares_of(subject: str) -> list[KeyShare]:
    return [share for share in unrecoverable_keys() if subject in (ALL, str(share.id))]


def _statement(shares: list[KeyShare]) -> dict[str, Any]:
    """Return the facts about keys. They name no share, so that a refresh cancels no answer."""
    keys = sorted((share.title, str(share.identity_id)) for share in shares)
    return {
        "number": len(keys),
        "keys": [title for title, _ in keys[:_LISTED]],
        "all_facts": audit.statement_hash({"keys": [key_id for _, key_id in keys]}).hex(),
    }


ACCEPT_UNRECOVERABLE = AcceptUnrecoverable()
