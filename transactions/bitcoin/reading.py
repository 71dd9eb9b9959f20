"""The reading of a PSBT for one key: what it pays, and the hashes that the key must sign."""

from dataclasses import dataclass
from functools import lru_cache

from transactions.bitcoin.addresses import address_of
from transactions.bitcoin.coins import Coin, coins_of, output_of, txid_of
from transactions.bitcoin.derivations import SCRIPT_TREE, Path, check_fields, proven_path, refuse_claim
from transactions.bitcoin.fields import Fields, In, Out, has, key
from transactions.bitcoin.psbt import Psbt, at, parse
from transactions.bitcoin.sighashes import ALL, DEFAULT, Sighashes
from transactions.bitcoin.wallet import CHANGE, RECEIVE, Wallet, path_text
from transactions.chains import BITCOIN
from transactions.effects import Effect, Reading, Unreadable
from transactions.libraries import wally

MAX_RECIPIENTS = 100
MAX_CHANGE_INDEX = 100_000  # exclusive. Change at any index would be the key's, but no wallet would find it
TX_VERSIONS = (1, 2, 3)


@dataclass(frozen=True)
class Input:
    """An input of the key. The child at `path` signs `sighash` (32 bytes), for taproot with its tweak."""

    path: Path
    sighash: bytes
    sighash_type: int
    script: bytes  # of the coin that it spends


@dataclass(frozen=True)
class Spend:
    """A transaction whose inputs are all the key's. Signatures don't change its `txid`."""

    reading: Reading
    txid: str
    inputs: tuple[Input, ...]


@lru_cache(maxsize=32)  # because rules, decisions and events read the same PSBT. It keeps at most 16 MB of them
def read(psbt: bytes, wallet: Wallet) -> Spend:
    """Return a transfer for each output that is not change, then the fee, and what to sign. Raise only Unreadable."""
    parsed = parse(psbt)
    if not parsed.inputs or not parsed.outputs:
        raise Unreadable(f"the PSBT has no {'outputs' if parsed.inputs else 'inputs'}: complete it in the wallet")
    if (version := wally.tx_get_version(parsed.tx)) not in TX_VERSIONS:
        raise Unreadable(f"the transaction has the unknown version {version}: use version 1, 2 or 3")
    coins = coins_of(parsed)
    inputs = _inputs(parsed, coins, wallet)
    transfers = _transfers(parsed, wallet)
    available = sum(coin.amount for coin in coins)
    paid = sum(output_of(parsed.tx, index)[0] for index in range(len(parsed.outputs)))
    if paid > available:
        raise Unreadable(f"the outputs total {paid:,} satoshi, but the inputs total only {available:,}: add an input")
    fee = Effect(kind="fee", chain=BITCOIN, amount=available - paid)
    spent = tuple(coin.name for coin in sorted(coins))
    reading = Reading(form="transaction", effects=(*transfers, fee), chain=BITCOIN, coins=spent)
    return Spend(reading, txid_of(parsed.tx), inputs)


def _inputs(psbt: Psbt, coins: list[Coin], wallet: Wallet) -> tuple[Input, ...]:
    checked = []
    for index, (fields, coin) in enumerate(zip(psbt.inputs, coins, strict=True)):
        with at(f"input {index}"):
            checked.append((_input_path(fields, coin, wallet), _sighash_type(fields, wallet)))
    hashes = Sighashes(psbt.tx, [coin.amount for coin in coins], [coin.script for coin in coins])
    sighash = hashes.key_path if wallet.taproot else hashes.p2wpkh
    return tuple(
        Input(path, sighash(index, kind), kind, coins[index].script) for index, (path, kind) in enumerate(checked)
    )


def _input_path(fields: Fields, coin: Coin, wallet: Wallet) -> Path:
    if has(fields, In.FINAL_SCRIPTSIG, In.FINAL_SCRIPTWITNESS):
        raise Unreadable("it is already finalised: send the PSBT as it was before signing")
    if has(fields, In.TAP_MERKLE_ROOT, In.TAP_LEAF_SCRIPT, In.TAP_SCRIPT_SIG):
        raise Unreadable(SCRIPT_TREE)
    path = proven_path(fields, In, wallet, coin.script)
    if path is None and coin.script != wallet.script(()):
        refuse_claim(fields, In, wallet)
        raise Unreadable(
            "it doesn't belong to this key, or the derivation for its script is missing: spend only this key's "
            f"coins, from a wallet that has its descriptors (fingerprint {wallet.fingerprint.hex()})"
        )
    check_fields(fields, In, wallet, path or ())
    # BIP143 signs only the input's own amount. So two PSBTs, each with another false amount, could hide a fee.
    if not wallet.taproot and not coin.proven:
        raise Unreadable("its amount can't be verified: add the full previous transaction (non_witness_utxo)")
    return path or ()


def _sighash_type(fields: Fields, wallet: Wallet) -> int:
    allowed = (DEFAULT, ALL) if wallet.taproot else (ALL,)
    stated = fields.get(key(In.SIGHASH_TYPE))
    kind = allowed[0] if stated is None else int.from_bytes(stated, "little")
    if kind not in allowed:
        raise Unreadable(
            f"it requests the unsupported sighash type {kind:#04x}: use {'DEFAULT or ' if wallet.taproot else ''}ALL"
        )
    return kind


def _transfers(psbt: Psbt, wallet: Wallet) -> list[Effect]:
    transfers = []
    for index, fields in enumerate(psbt.outputs):
        amount, script = output_of(psbt.tx, index)
        with at(f"output {index}"):
            if not _is_change(fields, script, wallet):
                transfers.append(Effect(kind="transfer", chain=BITCOIN, amount=amount, to=_recipient(script, wallet)))
    if (count := len(transfers)) > MAX_RECIPIENTS:
        raise Unreadable(f"the PSBT has {count} recipients, but the limit is {MAX_RECIPIENTS}: split the payment")
    return transfers


def _is_change(fields: Fields, script: bytes, wallet: Wallet) -> bool:
    path = proven_path(fields, Out, wallet, script)
    if path is None:
        # A recipient's script may have this key as one of several, which is no claim to be change.
        if not has(fields, Out.TAP_TREE, Out.REDEEM_SCRIPT, Out.WITNESS_SCRIPT):
            refuse_claim(fields, Out, wallet)
        return False
    if has(fields, Out.TAP_TREE):
        raise Unreadable(SCRIPT_TREE)
    if len(path) != 2 or path[0] not in (RECEIVE, CHANGE) or path[1] >= MAX_CHANGE_INDEX:
        raise Unreadable(
            f"it claims to be change at {path_text(path)}, where a wallet would not find it: "
            f"use m/0/i or m/1/i with i below {MAX_CHANGE_INDEX:,}"
        )
    check_fields(fields, Out, wallet, path)
    return True


def _recipient(script: bytes, wallet: Wallet) -> str:
    try:
        return address_of(script, wallet.network)
    except Unreadable as error:
        raise Unreadable(f"{error}: only P2PKH, P2SH, P2WPKH, P2WSH and P2TR addresses can be paid") from None
