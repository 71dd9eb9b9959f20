"""Hashes of what is stored about a signature. Another value would void approvals, or restart a day's count."""

import hashlib
from uuid import UUID

import pytest

from audit.services import statement_hash
from keys.models import ApiUser
from keys.policies.claims import Count
from keys.policies.request import GuardedCall
from keys.policies.statements import shown_arguments, statement_of
from tests.keys.policed import Fields
from tests.keys.policies.chains import BTC, SOL, SPL, key_of, message, psbt
from tests.keys.policies.messages import COIN, TOKEN, USDC, permit2, sent, tokens
from tests.keys.policies.test_transfers_chains import RULE
from tests.transactions.solana.samples import BOB, token_transfer, transfer

# The scheme, the request, and the result of `hashes`.
PINNED: dict[str, tuple[str, Fields, str]] = {
    "ether of a child": ("ecdsa", sent(value=5, nonce=3) | {"derivation_path": [7]}, "206ff225 05e053ad 8c3df8c9"),
    "ERC-20": ("ecdsa", tokens(5), "be774939 5f95515a 4e780a87"),
    "Permit2": ("ecdsa", permit2((USDC, 5), (USDC, 6)), "6207d11d de927fa9 73ee8edf"),
    "PSBT": ("ecdsa", psbt(5, 6), "4749eb77 b56e0688 a666e533"),
    "taproot": ("bip340", psbt(5, taproot=True), "52256133 c55d27d2 68802148"),
    "SOL": ("ed25519", message(transfer(BOB, 5)), "10bd8b0f 4b18b4b8 57041da0"),
    "Solana token": ("ed25519", message(token_transfer(BOB, 5)), "7e0011a1 734edcc5 49a9721f"),
}


def hashes(scheme: str, fields: Fields) -> str:
    """Return the beginnings of the hashes of a request's statement, of its approval, and of its counts."""
    key = key_of(scheme)
    key.id, key.user = UUID(int=1), ApiUser(name="treasury")
    call = GuardedCall.from_fields(key, "sign", fields)
    arguments = {"action": "sign", "request": call.request, "rule": "r", "api_key": ""} | shown_arguments(call)
    assets = [each | {"max_per_day": "9"} for each in (COIN, TOKEN, BTC, SOL, SPL)]
    claims = RULE.claims(call, RULE.validated({"assets": assets, "daily_limit_of": "policy"}))
    counts = repr(
        [
            (each.subject, each.inputs[0] if each.inputs else each.slot, each.amount)
            for each in claims
            if isinstance(each, Count)
        ]
    )
    found = statement_hash(statement_of(key, arguments)), call.approval_id, hashlib.sha256(counts.encode()).digest()
    return " ".join(each.hex()[:8] for each in found)


@pytest.mark.django_db
@pytest.mark.parametrize(("scheme", "fields", "pinned"), PINNED.values(), ids=PINNED)
def test_statement_approval_and_counts_keep_their_hashes(scheme: str, fields: Fields, pinned: str) -> None:
    assert hashes(scheme, fields) == pinned
