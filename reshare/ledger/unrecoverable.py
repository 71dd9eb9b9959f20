"""The shares that nothing could bring back if this vertex lost its keystore."""

from collections.abc import Iterator

from keys.models import KeyShare
from reshare.ledger.selectors import ledgers_of
from reshare.ledger.survival import survival_of

BATCH = 500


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
