"""Tests of the import of wallets' keys: the forms, their addresses, and what reaches the vertices."""

import json
import pickle
import random
import sys

import pytest
from vertex_client import read_wallet_key
from vertex_client.cli import importing
from vertex_client.wallets.libraries import from_base58, to_base58check

from mpc.importing import scalar_of
from tests.client import wallet_keys as known
from tests.client.vertices import Cluster, key_share

PAIR = bytes.fromhex(known.HEX + known.SOLANA_PUBLIC)
SCALAR = scalar_of("ed25519", bytes.fromhex(known.HEX)).reveal().hex()

# For each form: the arguments of `read_wallet_key`, and the key's scheme, public key and addresses.
SINGLE_KEYS = {
    "hex": ((f" 0X{known.HEX.upper()}\r\n", "ecdsa"), "ecdsa", known.PUBLIC, [known.ETHEREUM, *known.BITCOIN]),
    "hex for taproot": ((known.HEX, "bip340"), "bip340", known.PUBLIC[2:], [known.TAPROOT]),
    "WIF": ((f'"{known.WIF}"', "ecdsa"), "ecdsa", known.PUBLIC, known.BITCOIN),
    "WIF of Electrum": ((f"p2wpkh-p2sh:{known.WIF}",), "ecdsa", known.PUBLIC, known.BITCOIN[1:2]),
    "uncompressed WIF": ((known.UNCOMPRESSED_WIF,), "ecdsa", known.PUBLIC, [known.UNCOMPRESSED_ADDRESS]),
    "uncompressed WIF with a SegWit label": (
        (f"p2wpkh-p2sh:{known.UNCOMPRESSED_WIF}",),
        "ecdsa",
        known.PUBLIC,
        [known.BITCOIN[1], known.UNCOMPRESSED_ADDRESS],
    ),
    "uncompressed WIF with its label": (
        (f"p2pkh:{known.UNCOMPRESSED_WIF}",),
        "ecdsa",
        known.PUBLIC,
        [known.UNCOMPRESSED_ADDRESS],
    ),
    "WIF of the testnet": ((known.TESTNET_WIF, "ecdsa"), "ecdsa", known.PUBLIC, known.TESTNET),
    "pair in Base58": ((known.SOLANA_PAIR,), "ed25519", known.SOLANA_PUBLIC, [known.SOLANA]),
    "pair in hex": ((PAIR.hex(),), "ed25519", known.SOLANA_PUBLIC, [known.SOLANA]),
    "pair in JSON": ((json.dumps(list(PAIR), indent=2),), "ed25519", known.SOLANA_PUBLIC, [known.SOLANA]),
    "seed": ((known.HEX, "ed25519", "seed"), "ed25519", known.SOLANA_PUBLIC, [known.SOLANA]),
    "scalar": ((SCALAR, "ed25519", "scalar"), "ed25519", known.SOLANA_PUBLIC, [known.SOLANA]),
}


@pytest.mark.parametrize("name", SINGLE_KEYS)
def test_single_key_has_the_wallets_addresses(name):
    given, *expected = SINGLE_KEYS[name]
    key = read_wallet_key(*given)
    assert [key.scheme, key.public_key, list(key.addresses.values())] == expected
    assert (key.private_key.reveal(), key.chain_code) == (SCALAR if name == "scalar" else known.HEX, None)


def test_extended_key_keeps_its_chain_code_and_shows_the_wallets_first_address():
    cases = [
        (known.XPRV, "ecdsa", "Ethereum", known.CHILD_ETHEREUM),
        (known.YPRV, None, "Bitcoin nested SegWit", known.CHILD_NESTED),
        (known.ZPRV, None, "Bitcoin SegWit", known.CHILD_SEGWIT),
        (known.TPRV, "bip340", "Bitcoin taproot", known.CHILD_TESTNET_TAPROOT),
    ]
    for text, scheme, kind, address in cases:
        key = read_wallet_key(text, scheme)
        assert (key.private_key.reveal(), key.chain_code.reveal()) == (known.ACCOUNT_HEX, known.CHAIN_CODE)
        assert (key.addresses[f"{kind} at m/0/0"], key.form[-7:]) == (address, "depth 3")
    assert not read_wallet_key(known.XPRV, "ecdsa").notes
    assert "hardened" in read_wallet_key(known.ROOT, "ecdsa").notes[0]


def changed(text, place, value):
    """Return a WIF or an extended key with one other byte, and a right checksum."""
    payload = bytearray(from_base58(text)[:-4])
    payload[place] = value
    return to_base58check(bytes(payload))


# For each case: the arguments of `read_wallet_key`, and a part of the refusal.
REFUSED = {
    "hex without a scheme": ((known.HEX,), "Specify the scheme"),
    "WIF without a scheme": ((known.WIF,), "Specify the scheme"),
    "xprv without a scheme": ((known.XPRV,), "Specify the scheme"),
    "seed or scalar": ((known.HEX, "ed25519"), "Specify the key format"),
    "WIF for Ed25519": ((known.WIF, "ed25519"), "ecdsa .* or bip340"),
    "pair for ECDSA": ((known.SOLANA_PAIR, "ecdsa"), "for the scheme ed25519"),
    "pair as a scalar": ((known.SOLANA_PAIR, None, "scalar"), "key format only"),
    "pair of two keys": ((known.HEX + known.HEX,), "second half"),
    "mistyped WIF": ((known.WIF[:-1] + "t", "ecdsa"), "checksum is wrong"),
    "only Electrum's label": (("p2pkh:", "ecdsa"), "has 0 bytes"),
    "mistyped hex": ((known.HEX[:9] + "O" + known.HEX[10:], "ecdsa"), "character 10 .* hex digit"),
    "no Base58": ((known.WIF[:9] + "0" + known.WIF[10:], "ecdsa"), "character 10 .* not Base58"),
    "short hex": ((known.HEX[1:], "ecdsa"), "63 hex digits"),
    "short xprv": ((known.XPRV[:-9], "ecdsa"), "a part may be missing"),
    "WIF of another coin": ((changed(known.WIF, 0, 0xB0), "ecdsa"), "mainnet or testnet"),
    "WIF with a wrong flag": ((changed(known.WIF, 33, 2), "ecdsa"), "mainnet or testnet"),
    "xprv with a public key": ((changed(known.XPRV, 45, 2), "ecdsa"), "malformed"),
    "zero": (("0" * 64, "ecdsa"), "0 or too large"),
    "too large": (("f" * 64, "bip340"), "0 or too large"),
    "zero scalar": (("0" * 64, "ed25519", "scalar"), "it is 0"),
    "mnemonic": (("orbit lemon tiger " * 4,), "recovery phrase"),
    "numbered mnemonic": (("".join(f"{number}. árbol\n" for number in range(1, 25)),), "recovery phrase"),
    "xpub": ((known.XPUB, "ecdsa"), "extended public key"),
    "public key": ((known.PUBLIC, "ecdsa"), "this is a public key"),
    "Ethereum address": ((known.ETHEREUM, "ecdsa"), "an address"),
    "Solana address": ((known.SOLANA, "ed25519"), "an address"),
    "keystore": ((json.dumps({"crypto": {"ciphertext": known.HEX}}),), "keystore"),
    "keystore in a list": ((json.dumps([{"crypto": {"ciphertext": known.HEX}}], indent=2),), "keystore"),
    "descriptor": ((f"wpkh({known.XPRV}/0/*)#8zl0zxma",), "output descriptor"),
    "nested descriptor": ((f"sh(wpkh({known.WIF}))",), "output descriptor"),
    "key with its origin": ((f"[d34db33f/84h/0'/0h]{known.XPRV}",), "derivation path"),
    "key with a path": ((f"{known.XPRV}/0/*",), "derivation path"),
    "variable": ((f"PRIVATE_KEY=0x{known.HEX}",), "NAME=value"),
    "file of variables": ((f'# wallet\nexport KEY="{known.WIF}"\nCHAIN=1\n',), "NAME=value"),
    "PEM with padding": (("-----BEGIN X-----\nMC4CAQA=\n-----END X-----",), "PEM"),
    "two keys": ((f"{known.HEX}\n{known.HEX}", "ecdsa"), "several lines"),
    "a number above 255": ((str([256, *PAIR[1:]]),), "each from 0 to 255"),
    "too long": ((known.HEX * 129,), "at most 8,192"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_ambiguous_or_damaged_export_is_refused_without_being_repeated(name):
    given, cause = REFUSED[name]
    with pytest.raises(ValueError, match=cause) as raised:
        read_wallet_key(*given)
    assert not any(given[0][start : start + 8] in str(raised.value) for start in range(len(given[0]) - 8))


def test_no_slip_in_a_checked_form_gives_another_key():
    rng = random.Random(1)
    for text, scheme in ((known.WIF, "ecdsa"), (known.XPRV, "ecdsa"), (known.SOLANA_PAIR, "ed25519")) * 100:
        place = rng.randrange(1, len(text) - 1)
        slip = rng.choice([each for each in ("", "1", "z", "0", " ", "é", "\0", ":", "zz") if each != text[place]])
        with pytest.raises(ValueError, match=r"copy it again|give |Base58"):
            read_wallet_key(text[:place] + slip + text[place + 1 :], scheme)


def test_key_shows_no_secret_and_knows_its_addresses():
    key = read_wallet_key(known.XPRV, "ecdsa")
    assert not any(secret in repr(vars(key)) + repr(key) for secret in (known.ACCOUNT_HEX, known.CHAIN_CODE))
    with pytest.raises(TypeError):
        pickle.dumps(key)
    for right in (known.XPUB, known.CHILD_ETHEREUM.lower(), known.CHILD_SEGWIT.upper(), f"0x{known.ACCOUNT_PUBLIC}\r"):
        key.check(right)
    for wrong in ("", known.ETHEREUM, known.CHILD_NESTED.lower(), known.ACCOUNT_PUBLIC[:20]):
        with pytest.raises(ValueError, match="expected address"):
            key.check(wrong)


def vertices(*held):
    def routes(name):
        return {
            "/keys": {"results": list(held), "next": None},
            "/ecdsa/create": {"key_id": "k", "keygen_id": f"id-{name}"},
            "/ecdsa/import/key-importer": {},
            "/ecdsa/import/import-key-share-recipient": {},
            "/keys/k": key_share(public_key=known.ACCOUNT_PUBLIC),
        }

    return Cluster(**{name: routes(name) for name in "abc"})


def requests(cluster):
    return [request for memory in cluster.memories.values() for request in memory.requests]


WORDS = ("import", "-t", "2", "b,a", "--scheme", "ecdsa")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_command_shows_the_address_and_asks_before_it_sends_anything(encoding, run, tmp_path):
    (tmp_path / "key").write_text(f"\n{known.XPRV}\n\n", encoding, newline="\r\n")
    cluster = vertices()
    declined = run(cluster, *WORDS, "--file", str(tmp_path / "key"), input="n\n")
    assert (declined.exit_code, requests(cluster)) == (1, [])
    assert declined.stdout.index(known.CHILD_ETHEREUM) < declined.stdout.index("Send this private key to b")
    ran = run(cluster, *WORDS, "--file", str(tmp_path / "key"), "--name", "Hot", input="y\n")
    assert ran.exit_code == 0
    assert "restart the web processes of b" in ran.stdout
    assert not any(secret in ran.output for secret in (known.XPRV, known.ACCOUNT_HEX))
    dealt = cluster.requests("b")["/ecdsa/import/key-importer"]
    received = cluster.requests("a")["/ecdsa/import/import-key-share-recipient"]
    assert (dealt["private_key"], dealt["chain_code"]) == (known.ACCOUNT_HEX, known.CHAIN_CODE)
    assert dealt["expected_pubkey"] == received["expected_pubkey"] == known.ACCOUNT_PUBLIC
    assert received["importer_keygen_id"] == "id-b"
    assert sum(known.ACCOUNT_HEX.encode() in request.content for request in requests(cluster)) == 1


def test_script_must_state_the_right_address(run):
    cluster = vertices()
    for more in ([], ["--expect", known.ETHEREUM], ["--expect", ""]):
        assert (run(cluster, *WORDS, *more, input=known.XPRV).exit_code, requests(cluster)) == (2, [])
    ran = run(cluster, "--json", *WORDS, "--expect", known.CHILD_ETHEREUM, input=known.XPRV.encode("utf-16"))
    assert json.loads(ran.stdout)["public_key"] == known.ACCOUNT_PUBLIC


def test_prompt_hides_the_key(run, monkeypatch):
    monkeypatch.setattr(importing, "_is_terminal", lambda: True)
    ran = run(vertices(), *WORDS, input=f"{known.XPRV}\ny\n")
    assert (ran.exit_code, known.XPRV in ran.output) == (0, False)


def test_key_given_as_an_argument_is_refused_and_not_printed(run):
    for more in ([known.WIF], ["--file", known.WIF], ["--key-format", known.WIF]):
        ran = run(vertices(), *WORDS, *more)
        assert (ran.exit_code, known.WIF[:8] in ran.output) == (2, False)


def test_second_import_must_be_asked_for(run):
    cluster = vertices(key_share(public_key=known.ACCOUNT_PUBLIC))
    ran = run(cluster, *WORDS, "--expect", known.XPUB, input=known.XPRV)
    assert (ran.exit_code, {request.url.path for request in requests(cluster)}) == (2, {"/keys"})
    assert run(cluster, *WORDS, "--expect", known.XPUB, "--again", input=known.XPRV).exit_code == 0


@pytest.mark.parametrize("library", ["coincurve", "wallycore"])
def test_missing_library_is_named(run, monkeypatch, library):
    monkeypatch.setitem(sys.modules, library, None)
    ran = run(vertices(), *WORDS, input=known.XPRV)
    assert (ran.exit_code, library in ran.stderr, "[cli,import]" in ran.stderr) == (2, True, True)
