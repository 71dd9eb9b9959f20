"""Bitcoin Core's check of scripts, with all flags. It prints a list with the verdict for each input.

The arguments are a transaction and those whose outputs it spends, in hex.
"""

import json
import sys

import pbk
from pbk.script import PrecomputedTransactionData

spending, *earlier = (pbk.Transaction(bytes.fromhex(each)) for each in sys.argv[1:])
known = {str(each.txid): each for each in earlier}
coins = [known[str(each.out_point.txid)].outputs[each.out_point.index] for each in spending.inputs]
data = PrecomputedTransactionData(spending, coins)
flags = pbk.ScriptVerificationFlags.ALL
print(json.dumps([coin.script_pubkey.verify(coin.amount, spending, data, i, flags) for i, coin in enumerate(coins)]))
