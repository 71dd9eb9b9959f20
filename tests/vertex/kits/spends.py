"""Spends of outside programs from a recovered key's address at PATH. The caller takes that address from a vertex."""

import re
from base64 import b64encode

from solders.hash import Hash
from solders.message import Message

from tests.chains.bitcoin import COIN, STRANGER, bdk_wallet, funding, outputs_of, verdicts
from tests.chains.solana import SOL, Runtime
from tests.ethereum.chain import ETHER, new_address
from tests.transactions.solana import samples
from tests.vertex.kits.offline import PASSWORD, run

PATH, STEPS = "m/0/7", (0, 7)
RECIPIENT = samples.address("recipient of recovered funds")


def spend_ethereum(project, chain, folder, address):
    """Let cast pay on anvil with the keystore in a key's folder."""
    recipient, wallet = new_address(), ("--keystore", folder / "m-0-7.keystore.json", "--password", PASSWORD)
    chain.fund(address)
    chain.receipt(project.run("cast", "send", recipient, "--value", ETHER, "--async", "--rpc-url", chain.url, *wallet))
    assert (chain.balance(recipient), chain.nonce(address)) == (ETHER, 1)


def spend_bitcoin(project, folder, address):
    """Let BDK pay with the descriptors in a key's folder, and then spend the change. Bitcoin Core checks both."""
    with bdk_wallet(project, (folder / "descriptors.txt").read_text().split()) as wallet:
        wallet.receive(funding([address]))
        for _ in range(2):
            paid = wallet.call("sign", unsigned=wallet.call("pay", to=STRANGER, satoshi=COIN // 4, fee=500))
            assert verdicts(project, paid, *wallet.history) == [True]
            assert outputs_of(paid)[STRANGER] == COIN // 4
            wallet.receive(paid)


def spend_solana(key_file, address):
    """Let LiteSVM execute a payment that `vertex kit sign` has signed."""
    runtime, message = Runtime(samples.MINT), key_file.with_name("message")
    runtime.fund(address, 2 * SOL, 0)
    message.write_text(solana_message(address, runtime.blockhash))
    printed = run("sign", message, "--key", key_file, "--path", PATH)
    assert f'"amount": "{SOL}", "to": "{RECIPIENT}"' in printed
    runtime.execute(re.search("Transaction: (.*)", printed)[1])
    assert runtime.holdings(RECIPIENT) == (SOL, 0)


def solana_message(source, blockhash=None, payer=None):
    steps = [samples.transfer(RECIPIENT, SOL, source)]
    message = Message.new_with_blockhash(steps, samples.key(payer or source), blockhash or Hash.default())
    return b64encode(bytes(message)).decode()
