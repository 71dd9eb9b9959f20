"""Helpers for tests of rules on Bitcoin and Solana: keys, assets, and the fields of requests."""

from typing import Any

from solders.instruction import Instruction

from keys.models import KeyShare, PartyIdentity
from tests.api import Api
from tests.keys.policed import Fields
from tests.transactions.bitcoin import samples as bitcoin
from tests.transactions.solana import samples as solana

BTC: Fields = {"chain": "bitcoin", "max_fee": "1000"}
SOL: Fields = {"chain": "solana", "max_fee": "10000"}
SPL: Fields = {"chain": "solana", "contract": solana.MINT, "decimals": 6}


def key_of(scheme: str) -> KeyShare:
    """Return the unsaved key whose messages the samples build."""
    public_key = solana.raw(solana.SIGNER) if scheme == "ed25519" else bitcoin.wallet().public_key
    return KeyShare(scheme=scheme, public_key=public_key, chain_code=bitcoin.CHAIN_CODE)


def stored_key(owner: Api, scheme: str) -> KeyShare:
    key = key_of(scheme)
    assert owner.user is not None
    key.user, key.identity = owner.user, PartyIdentity.objects.create(public=b"\7" * 32)
    key.save()
    return key


def psbt(*amounts: int, to: str = bitcoin.BOB, taproot: bool = False, **options: Any) -> Fields:
    """Return a request that pays each amount in an output of its own."""
    built = bitcoin.psbt(bitcoin.wallet(taproot), [(to, amount) for amount in amounts], **options)
    return {"psbt": bitcoin.text(built)}


def message(*instructions: Instruction, **options: Any) -> Fields:
    return {"msg": solana.message(*instructions, **options)}
