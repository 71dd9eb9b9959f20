"""One anvil and five vertices for all tests of this folder. Each test makes its own keys and recipients."""

import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import psycopg
import pytest

from cluster.cluster import Cluster
from cluster.embedded import open_servers
from cluster.peers import introduce
from cluster.process import StartError
from tests.ethereum.accounts import Account, dollars, ether
from tests.ethereum.chain import CHAIN_ID, DOLLAR, Chain, anvil
from tests.ethereum.payer import Payer, ProxiedCluster
from tests.ethereum.programs import Installed, Project, install
from tests.ethereum.proxies import RpcProxy, rpc_proxy
from tests.servers import without_embedded_servers
from tests.vertices.conftest import pytest_runtest_makereport  # noqa: F401

NewAccount = Callable[..., Account]


@pytest.fixture(scope="package")
def programs() -> Installed:
    try:
        return install()
    except StartError as error:
        pytest.skip(str(error))


@pytest.fixture
def project(programs: Installed, tmp_path: Path) -> Project:
    """A folder in which a test runs `forge`, `cast`, `node` or a `python` with web3.py."""
    return programs.project(tmp_path)


@pytest.fixture(scope="package")
def chain(programs: Installed, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Chain]:
    with anvil(programs, tmp_path_factory.mktemp("anvil")) as started:
        yield started


@pytest.fixture(scope="package")
def token(programs: Installed, chain: Chain) -> str:
    """The address of the test token, whose supply the bank has."""
    return chain.deploy(programs.token)


@pytest.fixture(scope="package")
def node(chain: Chain) -> Iterator[RpcProxy]:
    """The proxy through which the vertices reach the chain."""
    with rpc_proxy(chain.url) as proxy:
        yield proxy


@pytest.fixture(scope="package")
def node_url(node: RpcProxy) -> str:
    """The URL of the vertices' Ethereum node."""
    return node.url


@pytest.fixture(scope="package")
def cluster(node_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The vertices a to e, which are all peers. A test must undo what it does to their processes."""
    settings = {"VERTEX_ETHEREUM_NODES": f"{CHAIN_ID}={node_url}"}
    with closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers:
        run_dir = tmp_path_factory.mktemp("ethereum")
        with ProxiedCluster(5, run_dir, servers=servers, settings=settings, operators=False, say=print) as started:
            introduce(started)
            yield started


@pytest.fixture(scope="package")
def new_account(cluster: Cluster, chain: Chain, token: str) -> NewAccount:
    """A function that returns a new 2-of-3 key of a, b and c, with 100 ETH and 100,000 dollars of the token.

    Its arguments are the parameters of the rule `transfers` at each vertex. By default no test reaches a limit.
    """

    def made(**transfers: Any) -> Account:
        account = Account.generate(cluster)
        account.set_rule(**{"assets": [ether(), dollars(token)], "texts": "readable"} | transfers)
        chain.fund(account.address)
        chain.fund(account.address, 100_000 * DOLLAR, token)
        return account

    return made


@pytest.fixture(scope="package")
def payers_key(cluster: Cluster) -> Account:
    return Account.generate(cluster)


@pytest.fixture
def payer(payers_key: Account, cluster: ProxiedCluster, chain: Chain, node: RpcProxy, token: str) -> Iterator[Payer]:
    """A new account with 100 ETH, below a key that all payers share. Its rules have no limits."""
    path = [secrets.randbelow(2**31) for _ in range(2)]
    sender = payers_key.ask(f"POST /keys/{payers_key.shares['a'].key_id}/accounts", {"derivation_path": path})[
        "address"
    ]
    chain.fund(sender)
    for name in payers_key.shares:  # or this payer's rules would take over the counts of earlier ones
        with psycopg.connect(cluster.owner_url(name)) as database:
            database.execute("DELETE FROM keys_rulecount")
    with ThreadPoolExecutor(8) as threads:
        made = Payer(payers_key, cluster, chain, node, token, sender, threads)
        made.limit()
        yield made
        made.heal()
