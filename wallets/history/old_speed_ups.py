"""The catch-up job that joins rows from the event log which are versions of one Ethereum payment.

An event has a transaction's digest and effects, but no nonce. So a speed-up looks like a second, equal payment.
This module tries likely nonces, gas limits and tips until a transaction has the digest. Without that proof, rows stay
apart, because the list must not hide a payment.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import timedelta
from itertools import islice, product

from audit.models import Event
from keys import catch_up, clock
from keys.catch_up import Job
from keys.chains.ethereum import read_ethereum
from keys.effects import effects_in
from transactions.ethereum import Unsigned, keccak256
from wallets.history.merging import BATCH, locked, store
from wallets.history.notes import slots_of
from wallets.models import PaymentRecord, PaymentTerm

_WITHIN = timedelta(days=7)  # between two versions
_TWINS = 3  # the number of earlier, equal payments that a row is compared with
_TRIES = 20_000  # digests for one search
_USUAL_TIPS = [digits * 10**power for power in (8, 7, 9, 6, 5) for digits in (10, 20, 15, 30, 50, 25, 40)]
_ROUND_TIPS = [digits * 10**power for power in (7, 6, 8, 5, 4, 9) for digits in range(100, 1000)]


def join_old_speed_ups() -> bool:
    """Examine the next rows. Return whether to go on at once, which it doesn't after a search, to limit the load."""
    if catch_up.is_finished(Job.SPEED_UPS):
        return False
    is_log_read = catch_up.is_finished(Job.PAYMENTS)
    with locked() as cursor:
        unread = Event.objects.filter(seq__gt=cursor.seq).order_by("seq").values_list("time", flat=True).first()
    rows = PaymentRecord.objects.filter(is_payment=True, time__lt=unread or clock.now()).order_by("time")
    if cursor.joined_until is not None:
        rows = rows.filter(time__gt=cursor.joined_until)
    until, has_searched = cursor.joined_until, False
    for row in (batch := list(rows[:BATCH])):
        if has_searched and row.time != until:
            break
        until = row.time
        for twin in _cheaper_twins(row):
            has_searched = True
            if transaction := _common_transaction(twin, row):
                _join(twin, row, transaction)
                break
    with locked() as cursor:
        cursor.joined_until = until
        cursor.save()
        if is_log_read and len(batch) < BATCH and (not batch or batch[-1].time == until):
            catch_up.record_finished(Job.SPEED_UPS)
    return len(batch) == BATCH and not has_searched


def _cheaper_twins(row: PaymentRecord) -> list[PaymentRecord]:
    """Return the latest rows before an Ethereum transfer without a known nonce that pay the same for a lower fee."""
    kinds = [effect["kind"] for effect in row.effects]
    if row.slots or not row.is_released or not row.sender.startswith("0x") or kinds != ["transfer", "fee"]:
        return []
    terms = PaymentTerm.objects.filter(
        text=row.effects[0].get("to", "")[2:].lower(),
        time__range=(row.time - _WITHIN, row.time),
        record__user_id=row.user_id,
        record__sender=row.sender,
        record__effects__0=row.effects[0],
        record__outcome__in=("signed", "may_be_signed"),
    )
    latest = terms.exclude(record=row).select_related("record").order_by("-time")[:_TWINS]
    return [term.record for term in latest if _fee(term.record) < _fee(row)]


def _fee(row: PaymentRecord) -> int:
    return effects_in({"effects": row.effects})[-1].amount


def _common_transaction(earlier: PaymentRecord, later: PaymentRecord) -> Unsigned | None:
    """Return the transaction of one row if the other row's differs only in its fees."""
    signed = PaymentRecord.objects.filter(key_id=later.key_id, time__lt=later.time)[:_TRIES].count()
    nonces = range(3 * signed + 32)  # other quorums have used nonces too
    if earlier.slots:  # they reveal its nonce
        limits = _gas_limits(later)
        tried = (
            replace(transaction, nonce=nonce)
            for transaction in islice(_priced(later, limits, ()), 1)
            for nonce in nonces[:2_000]
        )
        known = [transaction.nonce for transaction in tried if _slots(later, transaction) == earlier.slots]
        return _search(later, known, limits, [*_USUAL_TIPS, *_ROUND_TIPS]) if known else None
    for one, other in ((earlier, later), (later, earlier)):
        if found := _search(one, nonces, _gas_limits(one), _USUAL_TIPS):
            tips = [found.max_priority_fee_per_gas * _fee(other) // max(1, _fee(one)), *_USUAL_TIPS, *_ROUND_TIPS]
            limits = _gas_limits(other) if _fee(other) % found.gas else [found.gas]
            return _search(other, [found.nonce], limits, tips)
    return None


def _gas_limits(row: PaymentRecord) -> list[int]:
    """Return the likely gas limits of a transfer. Its highest fee is a multiple of its limit."""
    fee = _fee(row)
    if not row.effects[0].get("asset") and fee % 21_000 == 0:
        return [21_000]
    divisors = (gas for gas in range(21_000, 200_001) if fee % gas == 0)
    return sorted(divisors, key=lambda gas: len(str(fee // gas).rstrip("0")))[:40]  # those with the roundest prices


def _search(row: PaymentRecord, nonces: Sequence[int], limits: list[int], tips: Iterable[int]) -> Unsigned | None:
    tried = (replace(transaction, nonce=nonce) for transaction in _priced(row, limits, tips) for nonce in nonces)
    return next(
        (transaction for transaction in islice(tried, _TRIES) if keccak256(transaction.encode()).hex() == row.digest),
        None,
    )


def _priced(row: PaymentRecord, limits: list[int], tips: Iterable[int]) -> Iterator[Unsigned]:
    """Yield transactions with a row's effects: of type 0, and of type 2 with each tip, none, or the whole price."""
    paid, fee = effects_in({"effects": row.effects})[0], _fee(row)
    if not isinstance(paid.chain, int) or not paid.to or paid.owner:  # its bytes are not those of a plain transfer
        return
    data = bytes.fromhex(f"{paid.selector[2:]}{paid.to[2:]:0>64}{paid.amount:064x}") if paid.asset else b""
    for tip, gas in product([None, 0, fee, *tips], limits):
        yield Unsigned(
            type=0 if tip is None else 2,
            chain_id=paid.chain,
            nonce=0,
            gas=gas,
            to=bytes.fromhex((paid.asset or paid.to)[2:]),
            value=0 if paid.asset else paid.amount,
            data=data,
            max_fee_per_gas=fee // gas,
            max_priority_fee_per_gas=min(tip or 0, fee // gas),
        )


def _slots(row: PaymentRecord, transaction: Unsigned) -> list[str]:
    request = {"msg": transaction.encode(), "hash_algo": "keccak256"}
    return slots_of(row.user_id, row.sender, read_ethereum(request), request)


def _join(earlier: PaymentRecord, later: PaymentRecord, transaction: Unsigned) -> None:
    """Add the later row to the earlier one, which each id and digest of both then finds."""
    with locked():
        present = PaymentRecord.objects.in_bulk([earlier.id, later.id])
        if len(present) < 2 or present[later.id].slots:  # changed during the search
            return
        kept, added = present[earlier.id], present[later.id]
        if added.outcome == "signed" and kept.wallet_payment_id is None:
            kept.outcome, kept.digest, kept.effects = added.outcome, added.digest, added.effects
        kept.slots = _slots(kept, transaction)
        kept.signers = sorted({*kept.signers, *added.signers})
        kept.terms = sorted({*kept.terms, *added.terms, *kept.slots})
        added.delete()
        store([kept])
