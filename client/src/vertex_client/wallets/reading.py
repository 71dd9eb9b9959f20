"""The recognition of a wallet's export: hex, WIF, an extended private key, a Solana key pair, or a vertex's JSON.

No error repeats any part of the text.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from vertex_input.errors import InputError
from vertex_input.inputs import parse_json
from vertex_input.values import unquoted

from vertex_client.answers import SCHEMES, Scheme
from vertex_client.wallets import libraries
from vertex_client.wallets.addresses import Kind, Network, address, child
from vertex_client.wallets.key import KeyFormat, Secret, WalletKey

MAX_EXPORT = 8_192  # characters
KEY, PAIR, EXTENDED = 32, 64, 78  # bytes
BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
SHORTEST_PHRASE = 11  # words; a phrase has 12 or more, but one may be missing
ACCOUNT_DEPTH = 3  # of m/44'/60'/0'; the steps after it are not hardened
FORMS = "64 hex digits, a WIF, an xprv, or a Solana key pair"
BITCOIN: tuple[Kind, ...] = ("Bitcoin SegWit", "Bitcoin nested SegWit", "Bitcoin legacy")
ALL: tuple[Kind, ...] = ("Ethereum", *BITCOIN)
WIF_NETWORKS: dict[int, Network] = {0x80: "mainnet", 0xEF: "testnet"}
# Electrum writes the kind of address before a WIF.
WIF_LABELS: dict[str, Kind] = {"p2wpkh": BITCOIN[0], "p2wpkh-p2sh": BITCOIN[1], "p2pkh": BITCOIN[2]}
# For the version bytes of each extended private key (SLIP-132): those of its public key, network and addresses.
VERSIONS: dict[str, tuple[str, Network, Sequence[Kind]]] = {
    "0488ade4": ("0488b21e", "mainnet", ALL),  # xprv
    "049d7878": ("049d7cb2", "mainnet", ["Bitcoin nested SegWit"]),  # yprv
    "04b2430c": ("04b24746", "mainnet", ["Bitcoin SegWit"]),  # zprv
    "04358394": ("043587cf", "testnet", ALL),  # tprv
    "044a4e28": ("044a5262", "testnet", ["Bitcoin nested SegWit"]),  # uprv
    "045f18bc": ("045f1cf6", "testnet", ["Bitcoin SegWit"]),  # vprv
}
# What people paste instead of a private key.
REFUSED = {
    r"": f"the private key is empty: give {FORMS}",
    r"(?s)(\[\s*)?\{.*": (
        "this is a JSON object, such as an encrypted keystore: export the private key itself from the wallet"
    ),
    r"(?s)(w?sh|w?pkh?|(raw)?tr|combo)\(.*|\[[0-9a-fA-F]{8}(/\d+['hH]?)*\].+|[xyztuv]prv\w+/.*": (
        "this is an output descriptor, or a key with its derivation path: give only the xprv or WIF in it"
    ),
    r"(?s)(.*\n)?(export +)?[A-Za-z_]\w* *= *[^=\s].*": "this is a NAME=value line: give only the value",
    r"(?s)-----BEGIN.*": f"this is a PEM file: give {FORMS}",
    r"[xyztuvYZUV]pub\w+": "this is an extended public key, which can't sign: export the private one (xprv)",
    r"6P\w{56}": "this is an encrypted key (BIP38): decrypt it in the wallet, and export the WIF",
    r"(?i)(0x)?[0-9a-f]{40}|(bc|tb)1\w+": "this is an address: give its private key",
    r"(?i)(0x)?(0[23][0-9a-f]{64}|04[0-9a-f]{128})": "this is a public key: give its private key",
}


def read_wallet_key(text: str, scheme: Scheme | None = None, key_format: KeyFormat | None = None) -> WalletKey:
    """Read a private key as a wallet exports it. Raises ValueError, and ImportError without the extra `import`.

    `scheme` is needed where the form leaves it open: for hex, a compressed WIF, and an xprv or tprv. `key_format` is
    needed for 32 bytes of Ed25519, which are a wallet's `seed` or a vertex's `scalar`.
    """
    if scheme not in (*SCHEMES, None) or key_format not in ("seed", "scalar", None):
        raise InputError(f"scheme must be one of {', '.join(SCHEMES)}, and key_format must be seed or scalar")
    if not isinstance(text, str) or len(text) > MAX_EXPORT:
        raise InputError(f"the private key must be a string of at most {MAX_EXPORT:,} characters: give {FORMS}")
    key = _recognised(unquoted(text), scheme, key_format)
    if scheme not in (None, key.scheme):
        raise InputError(f"this key ({key.form}) is for the scheme {key.scheme}, not for {scheme}")
    if key_format not in (None, key.key_format):
        raise InputError("the key format only applies to a 32-byte Ed25519 key: omit it")
    return key


def _recognised(text: str, scheme: Scheme | None, key_format: KeyFormat | None) -> WalletKey:
    if text.startswith("{") and '"private_key"' in text:
        return _of_vertex(parse_json(text, "the private key"), scheme)
    for pattern, refusal in REFUSED.items():
        if re.fullmatch(pattern, text):
            raise InputError(refusal)
    if text.startswith("["):
        return _of_bytes(_numbers(text), "JSON list", scheme, key_format)
    if len(re.findall(r"[^\s\d,.)]{1,12}(?:[\s,]|$)", text)) >= SHORTEST_PHRASE:
        raise InputError(
            "this looks like a recovery phrase (mnemonic), which derives many keys: "
            "export the private key or the xprv of one account from the wallet"
        )
    if len(text.split()) > 1:
        raise InputError("the private key has spaces or several lines: give one key, on one line")
    if found := re.fullmatch(r"(?i)(?:0x)?([0-9a-f]*)", text):
        if len(found[1]) not in (2 * KEY, 2 * PAIR):
            raise InputError(f"this has {len(found[1])} hex digits: expected 64, or 128 for a Solana key pair")
        return _of_bytes(bytes.fromhex(found[1]), "hex", scheme, key_format)
    label = next((each for each in WIF_LABELS if text.startswith(f"{each}:")), "")
    start = len(label) + bool(label)
    is_hex = re.fullmatch(r"(?i)0x.*|(?=.{64}$)[0-9a-f]*.[0-9a-f]*", text)
    for place, character in enumerate(text):
        if is_hex and character not in "0123456789abcdefABCDEF" and (place, character.lower()) != (1, "x"):
            raise InputError(f"character {place + 1} of the private key is not a hex digit: copy it again")
        if not is_hex and place >= start and character not in BASE58:
            raise InputError(f"character {place + 1} of the private key is not Base58: give {FORMS}")
    return _of_base58(text[start:], WIF_LABELS.get(label), scheme)


def _of_vertex(fields: dict[str, Any], scheme: Scheme | None) -> WalletKey:
    """Read the answer of a vertex's export, or the `key.json` of `vertex kit`. Scheme and public key may be absent."""
    fields = {name: value for name, value in fields.items() if value is not None}
    if isinstance(pair := fields.get("private_key"), str) and len(pair) == 2 * PAIR:  # an Ed25519 scalar and its key
        fields |= {"private_key": pair[:PAIR], "public_key": pair[PAIR:].lower()}
    for name in ("private_key", "chain_code"):
        if not isinstance(fields.get(name), str) or not re.fullmatch("[0-9a-fA-F]{64}", fields[name]):
            raise InputError(f"this JSON object needs 64 hex digits as {name}: copy it again, or give {FORMS}")
    scheme = fields.get("scheme", scheme)
    if scheme not in (*SCHEMES, None) or fields.get("key_format", "scalar") != "scalar":
        raise InputError(f"this JSON object has a scheme or key_format that no vertex exports: give {FORMS}")
    key = _of_bytes(bytes.fromhex(fields["private_key"]), "JSON with chain code", scheme, "scalar")
    if fields.get("public_key", key.public_key) != key.public_key:
        raise InputError("this JSON object is damaged, because private_key does not match public_key: copy it again")
    return replace(key, chain_code=Secret(bytes.fromhex(fields["chain_code"])))


def _numbers(text: str) -> bytes:
    found = re.fullmatch(r"\[([0-9,\s]*)\]", text)
    numbers = found[1].replace(",", " ").split() if found else []
    if len(numbers) not in (KEY, PAIR) or any(len(each) > 3 or int(each) > 255 for each in numbers):
        raise InputError("a list must have the 64 numbers of a Solana key pair, each from 0 to 255")
    return bytes(map(int, numbers))


def _of_bytes(data: bytes, form: str, scheme: Scheme | None, key_format: KeyFormat | None) -> WalletKey:
    if len(data) == PAIR:
        key = _ed25519(data[:KEY], f"Solana key pair, {form}", "seed")
        if key.public_key != data[KEY:].hex():
            key = _ed25519(data[:KEY], f"Vertex export, {form}", "scalar")
        if key.public_key != data[KEY:].hex():
            raise InputError(
                "these 64 bytes are not a Solana key pair or a Vertex export, "
                "because the second half is not the public key of the first: copy it again. "
                "A wallet's master seed can't be imported"
            )
        return key
    if scheme is None:
        raise InputError(
            "a 32-byte key could belong to any scheme. Specify the scheme: ecdsa (Ethereum, Bitcoin), "
            "bip340 (taproot) or ed25519 (Solana)"
        )
    if scheme != "ed25519":
        return _secp256k1(data, form, scheme, "mainnet", ALL)
    if key_format is None:
        raise InputError(
            "a 32-byte Ed25519 key is ambiguous. Specify the key format: seed (from a wallet) or scalar (from a vertex)"
        )
    return _ed25519(data, f"{key_format}, {form}", key_format)


def _of_base58(text: str, kind: Kind | None, scheme: Scheme | None) -> WalletKey:
    data = libraries.from_base58(text) if text else b""
    if len(data) == PAIR:
        return _of_bytes(data, "Base58", scheme, None)
    if len(data) in (KEY, 25):
        raise InputError(f"this looks like an address: give its private key, as {FORMS}")
    payload = data[:-4]
    if len(payload) not in (1 + KEY, 2 + KEY, EXTENDED):
        raise InputError(f"this Base58 text has {len(data)} bytes, so a part may be missing: give {FORMS}")
    if libraries.to_base58check(payload) != text:
        raise InputError("the private key's checksum is wrong, so a character is mistyped or missing: copy it again")
    return _extended(payload, scheme) if len(payload) == EXTENDED else _wif(payload, kind, scheme)


def _wif(payload: bytes, kind: Kind | None, scheme: Scheme | None) -> WalletKey:
    network, secret, flag = WIF_NETWORKS.get(payload[0]), payload[1 : 1 + KEY], payload[1 + KEY :]
    if network is None or flag not in (b"", b"\x01"):
        raise InputError("this is not a Bitcoin mainnet or testnet WIF: export the key as 64 hex digits")
    if flag:
        return _secp256k1(secret, f"WIF, {network}, compressed", scheme, network, [kind] if kind else BITCOIN)
    key = _secp256k1(secret, f"WIF, {network}, uncompressed", scheme, network, ["Bitcoin legacy"])
    if key.scheme != "ecdsa":
        return key
    legacy = address("Bitcoin legacy", bytes.fromhex(key.other_forms["uncompressed"]), network)
    note = "This address belongs to the uncompressed public key. Use that form in transactions."
    addresses: dict[str, str] = {"Bitcoin legacy": legacy}
    if kind is not None and kind != "Bitcoin legacy":  # SegWit allows only compressed keys (BIP143)
        addresses = {kind: address(kind, bytes.fromhex(key.public_key), network)} | addresses
        note = "The SegWit address belongs to the compressed public key, and the legacy one to the uncompressed key."
    return replace(key, addresses=addresses, notes=(note,))


def _extended(payload: bytes, scheme: Scheme | None) -> WalletKey:
    """Read an extended private key (BIP32, "Serialization format")."""
    version, depth, chain_code, secret = payload[:4].hex(), payload[4], payload[13:45], payload[46:]
    if version not in VERSIONS:
        raise InputError("this extended key has an unknown version: give an xprv, yprv, zprv, tprv, uprv or vprv")
    if payload[45] or (depth == 0 and any(payload[5:13])):
        raise InputError("this extended private key is malformed: export it again")
    public_version, network, kinds = VERSIONS[version]
    key = _secp256k1(secret, f"extended key, {network}, depth {depth}", scheme, network, kinds)
    public_key = libraries.secp256k1_public_key(secret)
    steps = [0] if depth > ACCOUNT_DEPTH else [0, 0]
    first = _addresses(child(public_key, chain_code, steps), key.scheme, network, kinds)
    xpub = libraries.to_base58check(bytes.fromhex(public_version) + payload[4:45] + public_key)
    hardened = (
        "Vertex can't derive hardened child keys. If the wallet uses a path like m/44'/60'/0'/0/0, "
        "import the account key (depth 3) instead."
    )
    return replace(
        key,
        chain_code=Secret(chain_code),
        addresses={**key.addresses, **{f"{kind} at m{'/0' * len(steps)}": each for kind, each in first.items()}},
        other_forms={**key.other_forms, "extended": xpub},
        notes=key.notes + ((hardened,) if depth < ACCOUNT_DEPTH else ()),
    )


def _secp256k1(secret: bytes, form: str, scheme: Scheme | None, network: Network, kinds: Sequence[Kind]) -> WalletKey:
    """Return a key of secp256k1. If its export names one kind of address, that decides the scheme."""
    if scheme == "ed25519" or (scheme is None and len(kinds) > 1):
        raise InputError(
            f"this key ({form}) works with two schemes. Specify the scheme: ecdsa (Ethereum, "
            "Bitcoin) or bip340 (taproot)"
        )
    try:
        public_key = libraries.secp256k1_public_key(secret)
    except ValueError:
        raise InputError(
            "this is not a valid secp256k1 private key, because it is 0 or too large: copy it again"
        ) from None
    addresses = _addresses(public_key, scheme or "ecdsa", network, kinds)
    forms = {"compressed": public_key.hex(), "uncompressed": libraries.secp256k1_uncompressed(public_key).hex()}
    if scheme == "bip340":
        note = "To sign for a taproot address, give an empty tweak."
        return WalletKey(
            scheme, form, public_key[1:].hex(), addresses, Secret(secret), other_forms=forms, notes=(note,)
        )
    return WalletKey("ecdsa", form, public_key.hex(), addresses, Secret(secret), other_forms=forms)


def _addresses(public_key: bytes, scheme: Scheme, network: Network, kinds: Sequence[Kind]) -> dict[str, str]:
    shown: Sequence[Kind] = ["Bitcoin taproot"] if scheme == "bip340" else kinds
    return {kind: address(kind, public_key, network) for kind in shown}


def _ed25519(secret: bytes, form: str, key_format: KeyFormat) -> WalletKey:
    try:
        public_key = (libraries.ed25519_of_seed if key_format == "seed" else libraries.ed25519_of_scalar)(secret)
    except ValueError:
        raise InputError("this is not a valid Ed25519 private key, because it is 0: copy it again") from None
    addresses = {"Solana": libraries.to_base58(public_key)}
    return WalletKey("ed25519", form, public_key.hex(), addresses, Secret(secret), key_format=key_format)
