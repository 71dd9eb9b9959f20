"""One anvil and five vertices for all tests of this folder. Each test makes its own keys and recipients."""

import os
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers, open_servers
from cluster.peers import introduce
from cluster.process import StartError
from tests.cluster.conftest import pytest_runtest_makereport  # noqa: F401
from tests.ethereum.accounts import Account, dollars, ether
from tests.ethereum.chain import CHAIN_ID, DOLLAR, Chain, anvil
from tests.ethereum.programs import Installed, Project, install
from tests.servers import EMBEDDED_FLAG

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
def node_url(chain: Chain) -> str:
    """The URL of the vertices' Ethereum node."""
    return chain.url


@pytest.fixture(scope="package")
def cluster(node_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The vertices a to e, which are all peers. A test must undo what it does to their processes."""
    settings = {"VERTEX_ETHEREUM_NODES": f"{CHAIN_ID}={node_url}"}
    with closing(EmbeddedServers(tmpfs=True) if EMBEDDED_FLAG in os.environ else open_servers(os.environ)) as servers:
        run_dir = tmp_path_factory.mktemp("ethereum")
        with Cluster(5, run_dir, servers=servers, settings=settings, say=print) as started:
            introduce(started)
            yield started


@pytest.fixture(scope="package")
def new_account(cluster: Cluster, chain: Chain, token: str) -> NewAccount:
    """A function that returns a new 2-of-3 key of a, b and c, with 100 ETH and 100,000 dollars of the token.

    Its arguments are the parameters of the rule `transfers` at each vertex. By default both assets have no limit.
    """

    def made(**transfers: Any) -> Account:
        account = Account.generate(cluster)
        account.set_rule(**{"assets": [ether(), dollars(token)]} | transfers)
        chain.fund(account.address)
        chain.fund(account.address, 100_000 * DOLLAR, token)
        return account

    return made
