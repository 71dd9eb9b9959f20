"""The signed PSBT: the same bytes with a signature in each input."""

from collections.abc import Sequence

from transactions.bitcoin.fields import Global, In, Modifiable, join, key, split
from transactions.bitcoin.psbt import at
from transactions.bitcoin.reading import Input, read
from transactions.bitcoin.sighashes import DEFAULT
from transactions.bitcoin.wallet import Wallet
from transactions.effects import Unreadable
from transactions.libraries import wally

_MODIFIABLE = Modifiable.INPUTS | Modifiable.OUTPUTS


def with_signatures(psbt: bytes, wallet: Wallet, signatures: Sequence[bytes]) -> bytes:
    """Return the PSBT with one verified signature for each input. It is not finalised. Raise only Unreadable.

    A signature is DER with a low S and without a type byte, or 64 bytes for taproot. It replaces an earlier one of the
    key. All other fields are kept, except that version 2 marks inputs and outputs as fixed, as BIP370 demands.
    """
    inputs = read(psbt, wallet).inputs
    if len(signatures) != len(inputs):
        raise Unreadable(f"the PSBT needs a signature for each of its {len(inputs)} inputs, but got {len(signatures)}")
    header, *maps = split(psbt)
    for index, (spent, signature) in enumerate(zip(inputs, signatures, strict=True)):
        with at(f"input {index}"):
            name = _verified_field(spent, wallet, signature)
        maps[index][name] = signature + (b"" if spent.sighash_type == DEFAULT else bytes([spent.sighash_type]))
    if flags := header.get(key(Global.TX_MODIFIABLE)):
        header[key(Global.TX_MODIFIABLE)] = bytes([flags[0] & ~_MODIFIABLE])
    return join([header, *maps])


def _verified_field(spent: Input, wallet: Wallet, signature: bytes) -> bytes:
    """Return the key of the signature's field. Raise Unreadable if Bitcoin's nodes would refuse the signature."""
    try:
        if wallet.taproot:
            wally.ec_sig_verify(spent.script[2:], spent.sighash, wally.EC_FLAG_SCHNORR, signature)
            return key(In.TAP_KEY_SIG)
        public_key, compact = wallet.child(spent.path), wally.ec_sig_from_der(signature)
        wally.ec_sig_verify(public_key, spent.sighash, wally.EC_FLAG_ECDSA, compact)  # it refuses a high S
        if wally.ec_sig_to_der(compact) == signature:
            return key(In.PARTIAL_SIG, public_key)
    except ValueError:
        pass
    form = "64 bytes of BIP340" if wallet.taproot else "DER with a low S"
    raise Unreadable(f"the signature does not verify: it must be {form}, by this key for this input")
