"""Tests of the addresses, extended keys and descriptors in GET /keys/{key_id}."""

from typing import Any

import pytest
import wallycore as wally

from tests.api import Api
from tests.client import wallet_keys as known
from tests.keys.factories import new_active_key, new_key

NOTHING = {"addresses": {}, "xpub": None, "zpub": None, "descriptors": None}
ERASED = {"sealed_share": None, "data_key": None, "erased_at": "2026-01-01T00:00Z"}
ACCOUNT = {"public_key": bytes.fromhex(known.ACCOUNT_PUBLIC), "chain_code": bytes.fromhex(known.CHAIN_CODE)}


def material(extended: str) -> dict[str, bytes]:
    data = bytes(wally.base58check_to_bytes(extended))
    return {"chain_code": data[13:45], "public_key": data[45:]}


def facts(api: Api, key: Any) -> dict[str, Any]:
    answer = api.call(f"GET /keys/{key.id}").json()
    return {name: answer[name] for name in NOTHING}


@pytest.mark.parametrize(
    ("scheme", "network", "first", "script", "prefixes"),
    [
        ("ecdsa", "main", known.CHILD_SEGWIT, "wpkh", "xpub zpub"),
        ("bip340", "test", known.CHILD_TESTNET_TAPROOT, "tr", "tpub"),
    ],
    ids=["ecdsa", "bip340 on a test network"],
)
def test_bitcoin_address_is_the_first_that_a_watching_wallet_shows(
    alice: Api, settings: Any, *, scheme: str, network: str, first: str, script: str, prefixes: str
) -> None:
    settings.VERTEX_BITCOIN_NETWORK = network
    found = facts(alice, new_active_key(alice, scheme=scheme, **ACCOUNT))
    assert (found["addresses"]["bitcoin"], "ethereum" in found["addresses"]) == (first, scheme == "ecdsa")
    extended = [each for each in (found["xpub"], found["zpub"]) if each]
    assert [(each[:4], material(each)) for each in extended] == [(each, ACCOUNT) for each in prefixes.split()]
    for branch, descriptor in zip("01", found["descriptors"], strict=True):
        assert (descriptor.startswith(f"{script}(["), f"{found['xpub']}/{branch}/*)#" in descriptor) == (True, True)


def test_ed25519_key_has_only_its_solana_address(alice: Api) -> None:
    key = new_active_key(alice, scheme="ed25519", public_key=bytes.fromhex(known.SOLANA_PUBLIC))
    assert facts(alice, key) == NOTHING | {"addresses": {"solana": known.SOLANA}}


def test_key_without_a_whole_chain_code_has_only_its_ethereum_address(alice: Api) -> None:
    key = new_active_key(alice, public_key=bytes.fromhex(known.CHILD_PUBLIC), chain_code=b"short")
    assert facts(alice, key) == NOTHING | {"addresses": {"ethereum": known.CHILD_ETHEREUM}}


def test_key_that_could_never_spend_shows_no_address(alice: Api) -> None:
    keys = {
        "not generated": new_key(alice),
        "not stored by all": new_active_key(alice, state="quarantined"),
        "of a failed generation": new_active_key(alice, state="discarded", **ERASED),
        "no point": new_active_key(alice, public_key=b"\2" + b"\xff" * 32),
    }
    assert {case: facts(alice, key) for case, key in keys.items()} == dict.fromkeys(keys, NOTHING)


def test_new_share_of_a_reshare_has_the_same_addresses(alice: Api) -> None:
    old = new_active_key(alice)
    new = new_active_key(alice, state="quarantined", predecessor=old, generation=2)
    assert facts(alice, new) == facts(alice, old) != NOTHING
