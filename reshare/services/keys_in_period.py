"""The part of a period's proof that lists every key, with its refreshes and its present backups."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime

from django.db.models import Q

from audit.models import Holding
from keys import clock
from keys.models import ApiUser, KeyShare
from keys.selectors import public_key_hex
from reshare.ledger.selectors import KeyLedger, ledgers_of
from reshare.proofs.lines import KeyInPeriod

_BATCH = 500


def keys_in_period(first: datetime | None, after: datetime | None, user: ApiUser | None) -> list[KeyInPeriod]:
    """Return each key of which this vertex had an active share between these times. None leaves a side open."""
    end = min(filter(None, (after, clock.now())))
    shares = KeyShare.objects.filter(activated_at__lt=end).select_related("identity").defer("sealed_share")
    if first is not None:
        shares = shares.filter(Q(erased_at=None) | Q(erased_at__gt=first))
    if user is not None:
        shares = shares.filter(user=user)
    by_key = defaultdict[str, dict[bytes, KeyShare]](dict)
    for share in shares.order_by("activated_at"):  # this vertex may have several shares of one generation
        by_key[_public_key(share)].setdefault(bytes(share.gid or b""), share)
    ledgers = _ledgers([share for generations in by_key.values() for share in generations.values()], user)
    return [
        _key(public_key, list(generations.values()), ledgers[public_key], first, end)
        for public_key, generations in by_key.items()
    ]


def _ledgers(shares: Sequence[KeyShare], user: ApiUser | None) -> dict[str, list[KeyLedger]]:
    """Return the ledgers of these shares' keys by public key: those of the shares in use, or else of the last one.

    A private key that was imported twice has two generations in use.
    """
    in_use = KeyShare.objects.filter(state__in=KeyShare.SIGNING, public_key__in={share.public_key for share in shares})
    present = (in_use if user is None else in_use.filter(user=user)).select_related("identity").defer("sealed_share")
    by_generation = {(_public_key(share), bytes(share.gid or b"")): share for share in present.order_by("activated_at")}
    held = {public_key for public_key, _ in by_generation}
    last = {public_key: share for share in shares if (public_key := _public_key(share)) not in held}
    rows, found = [*by_generation.values(), *last.values()], defaultdict[str, list[KeyLedger]](list)
    for start in range(0, len(rows), _BATCH):
        for ledger in ledgers_of(rows[start : start + _BATCH], user):
            found[_public_key(ledger.share)].append(ledger)
    return found


def _public_key(share: KeyShare) -> str:
    return public_key_hex(share.scheme, share.public_key) or ""


def _key(
    public_key: str, shares: Sequence[KeyShare], ledgers: Sequence[KeyLedger], first: datetime | None, end: datetime
) -> KeyInPeriod:
    """Return a key's entry, with the backups of its newest ledger and the risks of all."""
    renewed = (share for share in shares if share.generation > 1 and share.backed_up_at is None)
    refreshes = [share for share in renewed if first is None or (share.activated_at or first) >= first]
    ledger = ledgers[-1]
    survival = ledger.survival
    is_held = survival is not None
    backups = {row.keygen_id for row in ledger.protecting if is_held and row.is_usable_backup}
    holdings = [row for each in ledgers for row in each.exposure.holdings]
    remains = [row for row in holdings if row.is_old or row.is_whole_key or not is_held]
    present = [row for each in ledgers for row in each.present]
    return KeyInPeriod(
        public_key=public_key,
        name=shares[-1].title,
        refreshes=len(refreshes),
        longest_seconds=max(_ages(shares, end)),
        threshold=ledger.share.threshold if is_held else None,
        backups=sorted(ledger.names.get(party, "") for party in backups),
        has_drilled_kit=survival is not None and survival.by_kit,
        old_entries=len(remains) + sum(len(each.keystore_copies) for each in ledgers),
        stolen=len([row for row in present if row.kind == Holding.Kind.STOLEN and not row.is_old]),
        missing=sum(len(each.missing) for each in ledgers) if is_held else 0,
    )


def _ages(shares: Sequence[KeyShare], end: datetime) -> Iterator[int]:
    """Yield the seconds for which each share was in use until `end`. A restored share is as old as its backup."""
    replaced_at = [*(share.activated_at for share in shares[1:]), None]
    for share, replaced in zip(shares, replaced_at, strict=True):
        since = share.backed_up_at or share.activated_at or end
        until = min(time for time in (end, share.erased_at, replaced) if time is not None)
        yield max(0, int((until - since).total_seconds()))
