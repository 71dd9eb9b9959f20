"""A wallet of BDK. It reads a line of JSON for each call, and prints a line with the result.

The arguments are the descriptors for receiving and for change. Only `sign` needs private keys in them.
"""

import json
import sys

import bdkpython as bdk

NETWORK = bdk.Network.REGTEST
descriptors = [bdk.Descriptor(each, bdk.NetworkKind.TEST) for each in sys.argv[1:]]
wallet = bdk.Wallet(*descriptors, NETWORK, bdk.Persister.new_in_memory())


def address() -> str:
    return str(wallet.reveal_next_address(bdk.KeychainKind.EXTERNAL).address)


def receive(transaction: str) -> None:
    wallet.apply_unconfirmed_txs([bdk.UnconfirmedTx(tx=bdk.Transaction(bytes.fromhex(transaction)), last_seen=1)])


def pay(to: str, satoshi: int, fee: int, change_to: str | None = None, sighash: str | None = None) -> str:
    builder = bdk.TxBuilder().add_recipient(bdk.Address(to, NETWORK).script_pubkey(), bdk.Amount.from_sat(satoshi))
    builder = builder.fee_absolute(bdk.Amount.from_sat(fee)).add_global_xpubs()
    if change_to:
        builder = builder.drain_to(bdk.Address(change_to, NETWORK).script_pubkey())
    if sighash:
        builder = builder.sighash(sighash)
    return builder.finish(wallet).serialize()


def finalise(signed: str) -> str:
    psbt = bdk.Psbt(signed)
    if not wallet.finalize_psbt(psbt):
        sys.exit("BDK can't finalise the PSBT")
    return psbt.extract_tx().serialize().hex()


def sign(unsigned: str) -> str:
    psbt = bdk.Psbt(unsigned)
    if not wallet.sign(psbt):
        sys.exit("BDK can't sign the PSBT")
    return psbt.extract_tx().serialize().hex()


CALLS = {each.__name__: each for each in (address, receive, pay, finalise, sign)}
for line in sys.stdin:
    name, arguments = json.loads(line)
    print(json.dumps(CALLS[name](**arguments)), flush=True)
