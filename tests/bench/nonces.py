"""`python -m tests.bench.nonces`: concurrent payments of one account, their nonces and their requests to the node."""

import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx

from cluster.bench.figures import Figure, say
from cluster.cluster import Cluster
from cluster.peers import introduce, wait_until
from cluster.process import StartError
from tests.ethereum.accounts import Account, ether
from tests.ethereum.at_once import pay_at_once
from tests.ethereum.chain import CHAIN_ID, ETHER, Chain, anvil, new_address
from tests.ethereum.programs import install
from tests.ethereum.proxies import RpcProxy, rpc_proxy

PAYMENTS = 100
IN_ARRAY, REQUESTS_BAR = 10, 40


@contextmanager
def funded_account(chain: Chain, node_url: str) -> Iterator[Account]:
    settings = {"VERTEX_ETHEREUM_NODES": f"{CHAIN_ID}={node_url}"}
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(3, Path(folder), settings=settings, worker_mode="overwriting", say=say) as cluster,
    ):
        introduce(cluster)
        account = Account.generate(cluster)
        account.set_rule(assets=[ether(max_per_day=50 * ETHER)])
        chain.fund(account.address)
        yield account


def array_figure(account: Account, node: RpcProxy) -> Figure:
    """Count the node's requests for one array of different payments."""
    sent = ({"from": account.address, "to": new_address(), "value": "0x1"} for _ in range(IN_ARRAY))
    calls = [{"id": n, "method": "eth_sendTransaction", "params": [each]} for n, each in enumerate(sent)]
    before = node.requests
    answers = httpx.post(account.url, json=calls, timeout=60, trust_env=False).json()
    until_answer = node.requests - before
    if errors := [each["error"] for each in answers if "error" in each]:
        raise RuntimeError(f"a payment failed: {errors[0]}")
    wait_until(lambda: len(account.ask("GET /wallets/payments?state=paid")["results"]) == IN_ARRAY, "their outcomes")
    more = {"with the workers' check of the outcomes": node.requests - before}
    return Figure(
        f"wallet requests to the node, {IN_ARRAY} payments in one array", until_answer, "", REQUESTS_BAR, more
    )


def main() -> None:
    try:
        programs = install()
    except StartError as error:
        say(f"{error} Concurrent payments are not measured.")
        return
    with tempfile.TemporaryDirectory() as folder, anvil(programs, Path(folder)) as chain:
        with rpc_proxy(chain.url) as node, funded_account(chain, node.url) as account:
            array_figure(account, node).show()
        with funded_account(chain, chain.url) as account:  # the proxy would slow these payments down
            begun = time.monotonic()
            paid = pay_at_once(account, chain, PAYMENTS)
            more = {"seconds": time.monotonic() - begun, "repeated calls": len(paid.errors)}
            if (len(set(paid.nonces)), chain.balance(paid.recipient)) != (PAYMENTS, sum(paid.values)):
                raise RuntimeError(f"a payment was not made exactly once: {paid}")
    more["filled gaps"] = max(paid.nonces) + 1 - PAYMENTS
    in_a_row = len(set(paid.nonces) & set(range(PAYMENTS)))
    Figure(f"wallet nonces in a row, {PAYMENTS} payments at once", in_a_row, "", PAYMENTS, more, at_least=True).show()


if __name__ == "__main__":
    main()
