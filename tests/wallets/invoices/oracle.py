"""The check that nothing is paid twice. It judges by the signatures and the chain alone."""

from collections import Counter

import pytest

from wallets.models import Payment


def check_no_double_payment(scene, invoices):
    """Fail if an invoice has two nonces with which it could still be paid."""
    owed = Counter(invoice.to for invoice in invoices)
    possible = [signed for signed in scene.signed if signed.transaction.nonce >= scene.final] + scene.mined
    slots = {(f"0x{signed.transaction.to.hex()}", signed.transaction.nonce) for signed in possible}
    for to in Counter(to for to, _ in slots if to in owed) - owed:
        rows = [row for row in Payment.objects.exclude(message=None) if f"0x{row.unsigned.to.hex()}" == to]
        paid = sorted((row.nonce, row.idempotency_key or "", row.names_nonce) for row in rows)
        pytest.fail(f"invoice {to[-4:]} can be paid too often. Nonce, key, and whether it was named: {paid}")
