"""Electrum's steps for *Load transaction*, which its command line lacks. It prints the final transaction.

The arguments are Electrum's folder and the file of a signed PSBT.
"""

import sys
from pathlib import Path

from electrum import constants, util
from electrum.simple_config import SimpleConfig
from electrum.storage import WalletStorage
from electrum.transaction import tx_from_any
from electrum.wallet import Wallet
from electrum.wallet_db import WalletDB

constants.set_regtest()
loop, stop, thread = util.create_and_start_event_loop()
try:
    config = SimpleConfig({"electrum_path": sys.argv[1], "regtest": True})
    storage = WalletStorage(config.get_wallet_path())
    wallet = Wallet(WalletDB(storage.read(), manual_upgrades=False), storage, config=config)
    transaction = tx_from_any(Path(sys.argv[2]).read_bytes())
    transaction.add_info_from_wallet(wallet)
    if not wallet.is_watching_only() or not transaction.is_complete():
        sys.exit("The wallet has a private key, or can't finalise the PSBT")
    print(transaction.serialize())
finally:
    loop.call_soon_threadsafe(stop.set_result, None)
    thread.join()
