"""`python -m tests.bench.nonces`: concurrent payments of one account, which must get nonces in a row from a vertex."""

import tempfile
import time
from pathlib import Path

from cluster.bench.figures import Figure, say
from cluster.cluster import Cluster
from cluster.peers import introduce
from cluster.process import StartError
from tests.ethereum.accounts import Account, ether
from tests.ethereum.at_once import pay_at_once
from tests.ethereum.chain import CHAIN_ID, ETHER, anvil
from tests.ethereum.programs import install

PAYMENTS = 100


def main() -> None:
    try:
        programs = install()
    except StartError as error:
        say(f"{error} Concurrent payments are not measured.")
        return
    with tempfile.TemporaryDirectory() as folder, anvil(programs, Path(folder)) as chain:
        settings = {"VERTEX_ETHEREUM_NODES": f"{CHAIN_ID}={chain.url}"}
        with Cluster(3, Path(folder), settings=settings, say=say) as cluster:
            introduce(cluster)
            account = Account.generate(cluster)
            account.set_rule(assets=[ether(max_per_day=50 * ETHER)])
            chain.fund(account.address)
            begun = time.monotonic()
            paid = pay_at_once(account, chain, PAYMENTS)
            more = {"seconds": time.monotonic() - begun, "repeated calls": len(paid.errors)}
    in_a_row = len(set(paid.nonces) & set(range(PAYMENTS)))
    Figure(f"wallet nonces in a row, {PAYMENTS} payments at once", in_a_row, "", PAYMENTS, more, at_least=True).show()


if __name__ == "__main__":
    main()
