"""The earlier versions that a request with a named nonce must outbid."""

from collections.abc import Sequence
from contextlib import suppress

from django.conf import settings

from transactions.ethereum import Unsigned
from wallets.ethereum.chain import ChainClient, before_signing
from wallets.ethereum.fees import Rivals
from wallets.ethereum.node import NodeError, NodeRefused
from wallets.ethereum.params import BadParams, TransactionRequest, mined_transaction
from wallets.ethereum.payments.versions import is_cancellation, pays_the_same
from wallets.ethereum.refusals import NothingSigned
from wallets.models import Payment
from wallets.steps import Steps

MAX_VERSIONS = 50  # besides cancellations. Prices rise more than a hundredfold with so many


def is_known(chain: ChainClient, version: Payment) -> Steps[bool]:
    """Return whether the node has a signed version, in its pool or in a block. Raise NodeUnavailable."""
    try:
        found = yield from chain.ask("eth_getTransactionByHash", version.hash, part=0.6)
    except NodeRefused:  # as geth does while it builds its index
        return False
    return isinstance(found, dict) and str(found.get("hash")).lower() == version.hash


def means_to_replace(request: TransactionRequest, earlier: Sequence[Payment]) -> bool:
    """Return whether a request speeds up or cancels these versions. Any other may have their nonce by mistake."""
    return any(
        is_cancellation(request, version.sender) or pays_the_same(request, version.unsigned) for version in earlier
    )


def rivals_of(chain: ChainClient, request: TransactionRequest, earlier: Sequence[Payment]) -> Steps[Rivals]:
    """Return the prices that a new version competes with. Raise ApiError.

    Any price replaces a version that the node refuses, because its price may be the cause.
    """
    if len(earlier) >= MAX_VERSIONS * (2 if is_cancellation(request, request.sender) else 1):
        raise NothingSigned(f"this payment already has {len(earlier)} versions and can't be replaced by another")
    is_meant = means_to_replace(request, earlier)
    held = [] if is_meant else [version for version in earlier if not version.is_rejected and version.used_at is None]
    with before_signing():
        for version in reversed(earlier):
            if version.signed is not None and (yield from is_known(chain, version)):
                held.append(version)
                break
    if not is_meant and request.price is None:
        return Rivals([version.unsigned for version in held])
    # The node may refuse the vertex's own prices because it has a transaction that the vertex doesn't know.
    sent = [row.unsigned for row in earlier if row.is_accepted or row in held or not _names_price(row)]
    if earlier and earlier[-1].is_rejected and not held:
        sent += yield from _unknown_rivals(chain, request)
    untaken = [version.unsigned for version in earlier if not version.is_accepted]
    return Rivals([version.unsigned for version in held], sent, untaken, fee_ceiling(earlier), is_meant)


def _unknown_rivals(chain: ChainClient, request: TransactionRequest) -> Steps[list[Unsigned]]:
    """Return the transaction in the node's pending block that a request replaces. A restored vertex may not know it."""
    with suppress(NodeError, BadParams):
        shown = yield from chain.transaction_in("pending", request.sender, request.nonce or 0)
        rival = mined_transaction(shown, chain.id)
        if is_cancellation(request, request.sender) or pays_the_same(request, rival):
            return [rival]
    return []


def _names_price(version: Payment) -> bool:
    return version.named_fees is None or version.named_fees[1:] != [None, None]


def fee_ceiling(earlier: Sequence[Payment]) -> int:
    """Return the highest fee (wei) that the vertex chooses for a new version. It can outbid a caller's higher one."""
    named = [version for version in earlier if version.is_accepted and None not in (version.named_fees or ())[:2]]
    return max([settings.VERTEX_ETHEREUM_MAX_FEE, *(version.unsigned.max_fee * 3 // 2 for version in named)])
