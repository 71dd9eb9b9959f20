"""Pages of the list of payments, the newest first. Each query follows one index, and stops when the page is full."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

from django.db.models import QuerySet

from audit.searching import stored_id, terms, whole_pattern
from keys.models import KeyShare, NamedAddress
from transactions.addresses import canonical_address
from transactions.effects import Unreadable
from wallets.history.filters import Filters, callers_named
from wallets.history.merging import merge_notes
from wallets.key_search import shares_for
from wallets.models import PaymentRecord, PaymentTerm

_FEW_KEYS = 10  # up to so many keys get a query each
_CHUNK = 500


def page(filters: Filters, limit: int) -> list[PaymentRecord]:
    """Return the newest payments that meet the filters."""
    merge_notes()
    equal = {name: value for name in ("user_id", "chain", "outcome") if (value := getattr(filters, name))}
    found: set[PaymentRecord] = set()
    of_key = _keys(filters.key, filters) if filters.key else [{}]
    searched: list[dict[str, Any]] = [{}]
    texts: list[str] = []
    if filters.q:
        texts = terms(filters.q)
        searched = [condition for text in texts for condition in _keys(text, filters)]
        if not stored_id(texts[-1]):
            searched += [{"caller": caller} for caller in callers_named(filters.q)]
            if filters.user_id is None:  # API users must not learn the names in the address book
                entries = NamedAddress.objects.filter(name__regex=whole_pattern(filters.q))
                texts += entries.values_list("address", flat=True)
    for caller in [{"caller": caller} for caller in filters.caller] or [{}]:
        for key in of_key:
            conditions = {"is_payment": True, **equal, **caller, **key}
            for named in searched:
                found.update(_newest(PaymentRecord.objects.filter(**conditions).filter(**named), "id", filters)[:limit])
            for text in texts:
                found.update(_with_term(replace(filters, q=text), conditions, limit))
    return sorted(found, key=lambda record: (record.time, record.id), reverse=True)[:limit]


def pages(filters: Filters) -> Iterator[list[PaymentRecord]]:
    """Yield all payments that meet the filters, a page at a time."""
    while found := page(filters, _CHUNK):
        yield found
        filters = replace(filters, after=(found[-1].time, found[-1].id))


def latest_of(share: KeyShare, limit: int) -> list[PaymentRecord]:
    """Return the newest rows of a share's key, also those of unsigned calls that are no payments."""
    merge_notes()
    return list(_newest(PaymentRecord.objects.filter(key_id=share.identity_id), "id", Filters())[:limit])


def _newest(rows: QuerySet[Any], id_column: str, filters: Filters) -> QuerySet[Any]:
    period = {"time__gte": filters.since, "time__lt": filters.until}
    rows = rows.filter(**{lookup: time for lookup, time in period.items() if time})
    if filters.after:
        time, last = filters.after
        rows = rows.filter(time__lte=time).exclude(time=time, **{f"{id_column}__gte": last})
    return rows.order_by("-time", f"-{id_column}")


def _with_term(filters: Filters, conditions: dict[str, Any], limit: int) -> list[PaymentRecord]:
    text = stored_id(filters.q) or filters.q
    with suppress(Unreadable):
        address = canonical_address(filters.q)[1]
        text = text if address.startswith("0x") else address
    rows = PaymentTerm.objects.filter(text=text, **{f"record__{name}": value for name, value in conditions.items()})
    return [term.record for term in _newest(rows.select_related("record"), "record_id", filters)[:limit]]


def _keys(text: str, filters: Filters) -> list[dict[str, Any]]:
    """Return conditions that together cover the keys with this name, public key, address, or id of any share."""
    shares = KeyShare.objects.filter(user_id=filters.user_id) if filters.user_id else KeyShare.objects.all()
    keys = shares.filter(shares_for(text)).values_list("identity_id", flat=True)
    first = list(keys[:_CHUNK])
    if len(first) == _CHUNK or len(set(first)) > _FEW_KEYS:
        return [{"key_id__in": keys}]
    return [{"key_id": key_id} for key_id in set(first)]
