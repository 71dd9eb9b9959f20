"""The signature hashes of all inputs of a transaction: BIP143 for P2WPKH, and BIP341 for taproot's key path."""

import sys
from collections.abc import Sequence

from transactions.bitcoin.psbt import Tx
from transactions.libraries import wally

DEFAULT, ALL = 0, 1
_NO_CODESEPARATOR = 0xFFFFFFFF


class Sighashes:
    """The signature hashes of one transaction. What they share is hashed once, so all together take linear time."""

    def __init__(self, tx: Tx, amounts: Sequence[int], scripts: Sequence[bytes]) -> None:
        self._tx = tx
        self._spent = scripts
        self._amounts, self._scripts, self._cache = (wally.map_init(len(scripts), None) for _ in range(3))
        for index, (amount, script) in enumerate(zip(amounts, scripts, strict=True)):
            wally.map_add_integer(self._amounts, index, amount.to_bytes(8, sys.byteorder))
            wally.map_add_integer(self._scripts, index, script)

    def p2wpkh(self, index: int, sighash_type: int) -> bytes:
        """Return the hash that the ECDSA signature of a P2WPKH input signs."""
        script_code = b"\x76\xa9" + self._spent[index][1:] + b"\x88\xac"
        return self._hash(index, script_code, sighash_type, wally.WALLY_SIGTYPE_SW_V0)

    def key_path(self, index: int, sighash_type: int) -> bytes:
        """Return the hash that the BIP340 signature of a P2TR input signs."""
        return self._hash(index, None, sighash_type, wally.WALLY_SIGTYPE_SW_V1)

    def _hash(self, index: int, script_code: bytes | None, sighash_type: int, kind: int) -> bytes:
        assets = annex = genesis = None  # only Liquid has the first and the last
        spent = (self._tx, index, self._scripts, assets, self._amounts)
        script = (script_code, 0, _NO_CODESEPARATOR, annex)
        return bytes(wally.tx_get_input_signature_hash(*spent, *script, genesis, sighash_type, kind, self._cache))
