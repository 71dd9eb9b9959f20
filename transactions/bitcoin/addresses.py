"""Bitcoin's addresses, and the scripts that they stand for: P2PKH, P2SH, P2WPKH, P2WSH and P2TR."""

import re
from typing import NamedTuple

from transactions.effects import Unreadable
from transactions.libraries import wally


class Network(NamedTuple):
    """The prefixes of a network's addresses and keys."""

    segwit: str
    is_main: bool
    xpub: bytes
    zpub: bytes  # SLIP-132
    xprv: bytes
    wif: bytes
    zprv: bytes


_MAIN = Network(
    "bc",
    True,
    *map(bytes.fromhex, ("0488b21e", "04b24746", "0488ade4", "80", "04b2430c")),
)
_TEST = Network(
    "tb",
    False,
    *map(bytes.fromhex, ("043587cf", "045f1cf6", "04358394", "ef", "045f18bc")),
)
NETWORKS = {"main": _MAIN, "test": _TEST, "signet": _TEST, "regtest": _TEST._replace(segwit="bcrt")}

OP_RETURN = b"\x6a"
_SEGWIT_SCRIPT = re.compile(rb"\x00\x14.{20}|[\x00\x51]\x20.{32}", re.DOTALL)
_BASE58_SCRIPT = re.compile(rb"\x76\xa9\x14.{20}\x88\xac|\xa9\x14.{20}\x87", re.DOTALL)
_SEGWIT_TEXT = re.compile("(bc|tb|bcrt)1[0-9a-z]{6,87}", re.IGNORECASE | re.ASCII)
_BASE58_TEXT = re.compile("[123mn][0-9A-Za-z]{25,34}")
_BASE58_VERSIONS = {0x00: _MAIN, 0x05: _MAIN, 0x6F: _TEST, 0xC4: _TEST}
_BASE58_BYTES = 21  # a version and a hash
_TYPING_ERROR = "the Bitcoin address has a wrong checksum, character or length: check it for a typing error"


def address_of(script: bytes, network: str) -> str:
    """Return the address of an output's script. Raise Unreadable, which names the kind of script, if it has none."""
    if _SEGWIT_SCRIPT.fullmatch(script):
        return wally.addr_segwit_from_bytes(script, NETWORKS[network].segwit, 0)
    if _BASE58_SCRIPT.fullmatch(script):
        main, test = wally.WALLY_NETWORK_BITCOIN_MAINNET, wally.WALLY_NETWORK_BITCOIN_TESTNET
        return wally.scriptpubkey_to_address(script, main if NETWORKS[network].is_main else test)
    if script.startswith(OP_RETURN):
        raise Unreadable("the script is OP_RETURN, which has no address")
    if 4 <= len(script) <= 42 and 0x51 <= script[0] <= 0x60 and script[1] == len(script) - 2:
        raise Unreadable(f"the script has an unknown witness program (version {script[0] - 0x50}, {script[1]} bytes)")
    raise Unreadable("the script is a bare script, which has no address")


def canonical_address(text: object) -> str:
    """Return an address of any network in the form that effects have, which is lower case for bech32."""
    return _parse(text)[0]


def networks_of(address: str) -> frozenset[str]:
    """Return the names of the networks that write an address this way. Test networks share some forms."""
    return _parse(address)[1]


def _parse(text: object) -> tuple[str, frozenset[str]]:
    if isinstance(text, str) and (match := _SEGWIT_TEXT.fullmatch(text)):
        prefix = match[1].lower()
        _check_segwit(text, prefix)
        return text.lower(), frozenset(name for name, network in NETWORKS.items() if network.segwit == prefix)
    if isinstance(text, str) and _BASE58_TEXT.fullmatch(text):
        is_main = _base58_network(text).is_main
        return text, frozenset(name for name, network in NETWORKS.items() if network.is_main == is_main)
    raise Unreadable("a Bitcoin address must begin with bc1, 1 or 3, or on a test network with tb1, bcrt1, m, n or 2")


def _check_segwit(text: str, prefix: str) -> None:
    if text not in (text.lower(), text.upper()):
        raise Unreadable("the Bitcoin address mixes capital and small letters: write it in small letters")
    try:
        script = bytes(wally.addr_segwit_to_bytes(text.lower(), prefix, 0))
    except ValueError:
        raise Unreadable(_TYPING_ERROR) from None
    if not _SEGWIT_SCRIPT.fullmatch(script):
        raise Unreadable("the Bitcoin address has an unknown witness program: use a P2WPKH, P2WSH or P2TR address")


def _base58_network(text: str) -> Network:
    try:
        payload = wally.base58_to_bytes(text, wally.BASE58_FLAG_CHECKSUM)
    except ValueError:
        raise Unreadable(_TYPING_ERROR) from None
    if len(payload) != _BASE58_BYTES or payload[0] not in _BASE58_VERSIONS:
        raise Unreadable("the address is of another chain than Bitcoin: use a Bitcoin address")
    return _BASE58_VERSIONS[payload[0]]
