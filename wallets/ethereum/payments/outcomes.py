"""The outcome of a payment: the transaction that has used its nonce, and whether that is final.

Only a transaction that the account has signed counts, so a node can't invent a cancellation.

The node decides which blocks are final, and time does only on a chain whose node has never reported any. A node that
has just started looks like one that doesn't support `finalized`, so we remember each chain that has had such a block.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from django.db.models.functions import Now

from keys import clock
from mpc.group import SECP256K1
from transactions.ethereum import Unsigned, keccak256, recover_address
from vertex.errors import ApiError
from wallets.ethereum.chain import ChainClient, NodeFailed, block_number
from wallets.ethereum.node import NodeBusy, NodeError, NodeFaulty, NodeRefused, NodeUnavailable
from wallets.ethereum.params import BadParams, TransactionRequest, mined_transaction, quantity
from wallets.ethereum.payments import approvals, nonces
from wallets.ethereum.payments.versions import Versions, is_cancellation, pays_the_same, rows_of, versions_of
from wallets.history.notes import note_versions
from wallets.models import FinalizingChain, Payment
from wallets.steps import Steps

Outcome = Payment.Outcome
_CLOCK_SKEW = 15  # seconds by which a block's time may precede its transactions
UNMINED = {"used_at": None, "used_block": None, "outcome": "", "mined_hash": None, "is_final": False}
FINAL_AFTER = timedelta(hours=1)  # in a block of a chain without finalized blocks


class _NotShown(NodeUnavailable):
    """A node that answers, and doesn't show the transaction that has used a nonce."""


class _Mined(NamedTuple):
    transaction: Unsigned
    signed: bytes
    hash: str
    has_reverted: bool
    block: int
    time: int = 0  # of its block, in Unix seconds. It is read only for a transaction from elsewhere


@dataclass(frozen=True)
class Finality:
    """The number of the last finalized `block`. Without one, nothing is final unless the chain `goes_by_time`."""

    block: int | None = None
    goes_by_time: bool = False

    def covers(self, version: Payment, now: datetime) -> bool:
        """Return whether the use of a version's nonce can't be undone."""
        if self.goes_by_time:
            return version.used_at is not None and now - version.used_at >= FINAL_AFTER
        return self.block is not None and version.used_block is not None and version.used_block <= self.block


def finality_of(chain: ChainClient) -> Steps[Finality]:
    """Return what the node reports as final. The question needs no state, which nodes soon delete."""
    try:
        block = (yield from chain.answered("eth_getBlockByNumber", "finalized", False)).answer()
        number = None if block is None else block_number(block.get("number") if isinstance(block, dict) else None)
    except NodeRefused:
        number = None
    except NodeUnavailable:
        return Finality()
    is_finalizing = FinalizingChain.objects.filter(chain=chain.id).exists()
    if number is None:
        return Finality(goes_by_time=not is_finalizing)
    if not is_finalizing:
        FinalizingChain.objects.bulk_create([FinalizingChain(chain=chain.id)], ignore_conflicts=True)
    return Finality(number)


def mined_hash(chain: ChainClient, payment: Payment) -> Steps[str | None]:
    """Return the hash with which a version or its equal was mined, or None if that is unknown. Update `payment`.

    Raise ApiError if another transaction has its nonce.
    """
    try:
        is_known = (yield from settle(chain, versions_of(payment))) if chain.has_node else payment.is_final
    except NodeError:
        is_known = payment.is_final
    payment.refresh_from_db()
    is_known |= payment.is_void
    if is_known and payment.outcome in (Outcome.CANCELLED, Outcome.REPLACED, Outcome.UNKNOWN):
        raise ApiError("not_ready", "another transaction has used this nonce")
    return payment.mined_hash if is_known else None


def settle(chain: ChainClient, versions: Versions) -> Steps[bool]:
    """Store what the node shows about the payment's nonce. Return whether it is used. Raise NodeError."""
    first = versions.first
    if (yield from chain.count(first.sender)) <= (first.nonce or 0) or not versions.fixed:
        if any(version.used_at for version in versions.rows):
            _undo(first)
        return False
    finality = yield from finality_of(chain)  # this comes first, because a block may be undone in between
    try:
        mined = yield from _find(chain, versions)
    except NodeError as error:
        with nonces.locked(first):
            Payment.objects.filter(id__in=[row.id for row in versions.fixed], used_at=None).update(used_at=Now())
        if isinstance(error, _NotShown):
            _store_unknown(versions, (yield from _latest_block(chain)))
        raise
    _store(first, mined, finality)
    return True


def _store_unknown(versions: Versions, latest_block: int) -> None:
    """Record that an unknown transaction has the nonce. An outcome that was not final may have been undone."""
    with nonces.locked(versions.first):
        rows = Payment.objects.filter(id__in=[version.id for version in versions.fixed], is_final=False)
        rows.filter(used_block=None, used_at__isnull=False).update(used_block=latest_block)
        if rows.exclude(outcome="").exclude(due_at=None).update(outcome="", mined_hash=None, used_at=Now()):
            note_versions(rows.order_by("began_at"))


def _undo(first: Payment) -> None:
    """Forget an outcome, because a block was undone or the node has lied. A void version only gives up its nonce."""
    with nonces.locked(first):
        for row in rows_of([first.payment_id]).exclude(due_at=None).exclude(used_at=None):
            Payment.objects.filter(id=row.id).update(**({"due_at": None} if row.is_void else UNMINED))
        note_versions(rows_of([first.payment_id]).order_by("began_at"))


def _store(first: Payment, mined: _Mined, finality: Finality) -> None:
    with nonces.locked(first):
        rows, now = list(rows_of([first.payment_id]).select_for_update().order_by("began_at")), clock.now()
        fixed = [version for version in rows if version.is_fixed]
        before = [(version.outcome, version.mined_hash, version.is_final) for version in fixed]
        for row in rows:
            approvals.withdraw(row)  # the unused approval of a speed-up would pass another nonce
            if row.is_fixed and not row.is_void:
                if row.used_at is None or row.mined_hash not in (None, mined.hash):
                    row.used_at, row.is_final = now, False
                row.used_block = mined.block
                row.is_final |= finality.covers(row, now)
                row.outcome, row.mined_hash = _outcome(row, fixed, mined), mined.hash
                if row.unsigned == mined.transaction:
                    row.signed, row.is_accepted = mined.signed, True
            row.refusal = ""
            row.save(update_fields=[*UNMINED, "decisions", "signed", "is_accepted", "refusal"])
        if before != [(version.outcome, version.mined_hash, version.is_final) for version in fixed]:
            note_versions(fixed)


def _outcome(version: Payment, fixed: list[Payment], mined: _Mined) -> Outcome:
    found = mined.transaction
    if not pays_the_same(found, version.unsigned):
        return Outcome.CANCELLED if is_cancellation(found, version.sender) else Outcome.REPLACED
    # A lagging node can give a payment the nonce of an earlier, equal one. A speed-up is later, and outbids it.
    outbids = any(row.is_accepted and row.unsigned.max_fee_per_gas < found.max_fee_per_gas for row in fixed)
    outbids &= mined.time + _CLOCK_SKEW >= (fixed[0].began_at or version.created_at).timestamp()
    if not (fixed[0].names_nonce or outbids or found in (row.unsigned for row in fixed)):
        return Outcome.UNKNOWN
    return Outcome.REVERTED if mined.has_reverted else Outcome.PAID


def _find(chain: ChainClient, versions: Versions) -> Steps[_Mined]:
    """Return the transaction that has used the nonce. Raise NodeError if the node doesn't show it.

    A peer that has withheld its last message has a signature that this vertex never saw, with another hash.
    """
    for row in reversed(versions.rows):
        if row.signed is not None and (mined := (yield from _if_mined(chain, row.unsigned, bytes(row.signed)))):
            return mined
    return (yield from _find_in_blocks(chain, versions.first))


def forgotten_hash(chain: ChainClient, payment: Payment, request: TransactionRequest) -> Steps[str | None]:
    """Return the hash of an equal transaction with a request's named nonce. A restored database lacks its row."""
    try:
        if request.nonce is not None and (yield from chain.count(request.sender)) > request.nonce:
            mined = yield from _find_in_blocks(chain, payment)
            return mined.hash if pays_the_same(mined.transaction, request) else None
    except NodeError as error:
        if isinstance(error, NodeBusy):  # other errors can last, because a node may have pruned that block's state
            raise NodeFailed(error) from error
    return None


def _find_in_blocks(chain: ChainClient, payment: Payment) -> Steps[_Mined]:
    shown = yield from _mined_with_nonce(chain, payment)
    try:
        found = mined_transaction(shown, chain.id)
        r, s, v = (quantity(name, shown.get(name)) for name in "rsv")
        time = quantity("timestamp", shown.get("blockTimestamp"))
        parity = v if v < 2 else (v + 1) % 2
        signer = recover_address(keccak256(found.encode()), r, s, parity)
    except (BadParams, ValueError) as error:
        raise _NotShown("it did not return the transaction with this nonce") from error
    # Anybody can make a high s of a valid signature, and no chain takes it (EIP-2).
    if signer != payment.sender or s > SECP256K1.order // 2:
        raise NodeFaulty("it returned an invalid signature")
    signed = found.signed(r, s, parity)
    if (mined := (yield from _if_mined(chain, found, signed))) is None:
        is_as_before = payment.mined_hash == f"0x{keccak256(signed).hex()}"
        raise (NodeUnavailable if is_as_before else _NotShown)("it has no receipt for the transaction with this nonce")
    return mined._replace(time=time)


def _if_mined(chain: ChainClient, transaction: Unsigned, signed: bytes) -> Steps[_Mined | None]:
    wanted = f"0x{keccak256(signed).hex()}"
    receipt = (yield from chain.answered("eth_getTransactionReceipt", wanted)).answer()
    is_wanted = isinstance(receipt, dict) and str(receipt.get("transactionHash")).lower() == wanted
    if is_wanted and receipt.get("blockNumber"):
        return _Mined(transaction, signed, wanted, receipt.get("status") == "0x0", block_number(receipt["blockNumber"]))
    return None


def _mined_with_nonce(chain: ChainClient, payment: Payment) -> Steps[dict[str, Any]]:
    """Return the account's transaction with this payment's nonce, or an empty dict. Raise NodeError."""
    if payment.used_block is not None and (shown := (yield from _in_block(chain, payment, payment.used_block))):
        return shown
    # Steps back from the latest block double, because many nodes keep only the state of recent blocks.
    low, high, step = 1, (yield from _latest_block(chain)), 1
    while low < high and chain.asker.left:
        probe, count = max(high - step, (low + high) // 2), 0
        with suppress(NodeRefused):  # it lacks that state, so only later blocks can be searched
            count = yield from chain.count(payment.sender, hex(probe))
        if count > (payment.nonce or 0):
            high, step = probe, 2 * step
        else:
            low = probe + 1
    return (yield from _in_block(chain, payment, high))


def _latest_block(chain: ChainClient) -> Steps[int]:
    return block_number((yield from chain.answered("eth_blockNumber")).answer())


def _in_block(chain: ChainClient, payment: Payment, number: int) -> Steps[dict[str, Any]]:
    return (yield from chain.transaction_in(hex(number), payment.sender, payment.nonce or 0))
