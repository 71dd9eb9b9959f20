"""Tests with the vectors of BIPs 174, 341, 370 and 371."""

from base64 import b64decode

import pytest

from tests import vectors
from tests.references import bitcoin as reference
from tests.transactions.bitcoin import samples as s
from transactions import bitcoin
from transactions.bitcoin.addresses import address_of
from transactions.bitcoin.fields import join, split
from transactions.bitcoin.psbt import parse, transaction
from transactions.bitcoin.sighashes import Sighashes

pytestmark = pytest.mark.check


def psbts(expected: str) -> list[bytes]:
    return [b64decode(each["psbt"]) for each in vectors.load("psbt") if each["expected"] == expected]


def test_all_invalid_psbts_are_refused_by_the_parser_which_knows_no_key() -> None:
    invalid = psbts("invalid")
    assert len(invalid) == 55
    for psbt in invalid:
        with pytest.raises(bitcoin.Unreadable):
            parse(psbt)


def test_all_valid_psbts_are_parsed_and_keep_their_bytes() -> None:
    valid = psbts("valid")
    assert len(valid) == 30
    for psbt in valid:
        parsed = parse(psbt)
        assert [*parsed.inputs, *parsed.outputs] == reference.maps(psbt)[1:]
        assert join(split(psbt)) == psbt


def test_psbts_that_a_signer_must_refuse_are_refused() -> None:
    """Their inputs are P2SH or P2PKH, which no key of a vertex spends."""
    refused = psbts("signer must refuse")
    assert len(refused) == 4
    for psbt in refused:
        with pytest.raises(bitcoin.Unreadable, match=r"^input \d"):
            bitcoin.read(psbt, s.wallet())


def test_signature_hashes_equal_those_of_bip341() -> None:
    [case] = vectors.load("bip341-wallet")["keyPathSpending"]
    raw = bytes.fromhex(case["given"]["rawUnsignedTx"])
    spent = [s.Output(each["amountSats"], bytes.fromhex(each["scriptPubKey"])) for each in case["given"]["utxosSpent"]]
    hashes = Sighashes(transaction(raw, "it"), [each.amount for each in spent], [each.script for each in spent])
    assert {each["given"]["hashType"] for each in case["inputSpending"]} == {0, 1, 2, 3, 0x81, 0x82, 0x83}
    for each in case["inputSpending"]:
        index, kind = each["given"]["txinIndex"], each["given"]["hashType"]
        expected = bytes.fromhex(each["intermediary"]["sigHash"])
        assert hashes.key_path(index, kind) == expected
        if kind in (0, 1):
            assert (
                reference.bip341(reference.transaction(raw), [one.encode() for one in spent], index, kind) == expected
            )


def test_addresses_equal_those_of_bip341() -> None:
    cases = vectors.load("bip341-wallet")["scriptPubKey"]
    for expected in (each["expected"] for each in cases):
        assert address_of(bytes.fromhex(expected["scriptPubKey"]), "main") == expected["bip350Address"]
    [plain] = [each for each in cases if each["given"]["scriptTree"] is None]
    for parity in ("02", "03"):
        wallet = bitcoin.Wallet(bytes.fromhex(parity + plain["given"]["internalPubkey"]), bytes(32), True, "main")
        assert wallet.address(()) == plain["expected"]["bip350Address"]
