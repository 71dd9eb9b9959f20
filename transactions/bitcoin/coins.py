"""The coins that a PSBT spends, with amounts that a signature makes binding."""

from typing import NamedTuple

from transactions.bitcoin.fields import AGAIN, Fields, In, key
from transactions.bitcoin.psbt import MAX_MONEY, Psbt, Tx, at, transaction
from transactions.effects import Unreadable
from transactions.libraries import wally


class Coin(NamedTuple):
    """An output of an earlier transaction."""

    txid: str
    number: int  # the output's index in that transaction
    amount: int
    script: bytes
    proven: bool  # whether amount and script come from the transaction that has this id

    @property
    def name(self) -> str:
        """Return the coin as wallets name it."""
        return f"{self.txid}:{self.number}"


def txid_of(tx: Tx) -> str:
    """Return a transaction's id as wallets show it."""
    return wally.tx_get_txid(tx)[::-1].hex()


def coins_of(psbt: Psbt) -> list[Coin]:
    """Return the coin of each input. All differ, and together they have at most 21 million BTC."""
    previous: dict[bytes, tuple[Tx, str]] = {}  # because several inputs may share one large transaction
    spent_by: dict[tuple[str, int], int] = {}
    coins = []
    for index, fields in enumerate(psbt.inputs):
        txid, number = wally.tx_get_input_txhash(psbt.tx, index)[::-1].hex(), wally.tx_get_input_index(psbt.tx, index)
        with at(f"input {index}"):
            if (first := spent_by.setdefault((txid, number), index)) != index:
                raise Unreadable(f"it spends the same coin as input {first}: remove one of them")
            coins.append(_coin(fields, txid, number, previous))
    if sum(coin.amount for coin in coins) > MAX_MONEY:
        raise Unreadable(f"the inputs total more than 21 million BTC: {AGAIN}")
    return coins


def _coin(fields: Fields, txid: str, number: int, previous: dict[bytes, tuple[Tx, str]]) -> Coin:
    whole, stated = fields.get(key(In.NON_WITNESS_UTXO)), fields.get(key(In.WITNESS_UTXO))
    if whole is None:
        if stated is None:
            raise Unreadable("the output that it spends is unknown: add the previous transaction (non_witness_utxo)")
        return Coin(txid, number, *_stated_output(stated), proven=False)
    if whole not in previous:
        tx = transaction(whole, "its previous transaction")
        previous[whole] = tx, txid_of(tx)
    tx, actual = previous[whole]
    if actual != txid:
        raise Unreadable(f"it spends {txid}, but its previous transaction has the id {actual}: {AGAIN}")
    if number >= wally.tx_get_num_outputs(tx):
        raise Unreadable(f"its previous transaction has no output {number}: {AGAIN}")
    amount, script = output_of(tx, number)
    if stated is not None and (claim := _stated_output(stated)) != (amount, script):
        fault = f"{claim[0]:,} satoshi instead of {amount:,}" if claim[0] != amount else "another script"
        raise Unreadable(f"its witness_utxo contradicts its previous transaction, with {fault}: {AGAIN}")
    return Coin(txid, number, amount, script, proven=True)


def output_of(tx: Tx, index: int) -> tuple[int, bytes]:
    """Return the amount and the script of a transaction's output."""
    return wally.tx_get_output_satoshi(tx, index), bytes(wally.tx_get_output_script(tx, index))


def _stated_output(value: bytes) -> tuple[int, bytes]:
    """Return the amount and the script of a witness_utxo. Every script of a wallet has a length of one byte."""
    script = value[9:]
    if len(value) < 9 or value[8] != len(script):
        raise Unreadable(f"its witness_utxo is malformed, or its script is not a single-key script: {AGAIN}")
    return int.from_bytes(value[:8], "little"), script
