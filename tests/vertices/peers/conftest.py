"""The four vertices of this folder, and their keys. A test must undo all changes but those of policies and clocks."""

from collections.abc import Callable, Iterator
from contextlib import closing

import pytest

from cluster.embedded import open_servers
from cluster.peers import introduce
from tests.servers import without_embedded_servers
from tests.vertices.listener import Listener
from tests.vertices.peers.companies import NAMES, Companies
from tests.vertices.peers.wallets import Wallet

Wallets = Callable[..., Wallet]


@pytest.fixture(scope="package")
def strangers(listener: Listener, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Companies]:
    """The running vertices, which `cluster` makes peers."""
    settings = {"VERTEX_WEBHOOK_HOSTS": listener.host, "VERTEX_RULE_HOSTS": listener.host}
    with closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers:
        run_dir = tmp_path_factory.mktemp("peers")
        with Companies(len(NAMES), run_dir, servers=servers, settings=settings, operators=False, say=print) as started:
            yield started


@pytest.fixture(scope="package")
def older_than_cards(strangers: Companies) -> Wallet:
    """A 2-of-3 key that a, b and c have generated before they were peers. It has no policies."""
    return strangers.generate("abc", 2)


@pytest.fixture(scope="package")
def cluster(strangers: Companies, older_than_cards: Wallet) -> Companies:
    """The vertices a, b, c and d. Each has accepted the cards of all others."""
    introduce(strangers)
    return strangers


@pytest.fixture(scope="package")
def generated() -> dict[tuple[str, int, str], Wallet]:
    return {}


@pytest.fixture
def wallets(cluster: Companies, generated: dict[tuple[str, int, str], Wallet]) -> Iterator[Wallets]:
    """A function that returns the shared key with these holders, this threshold and this scheme.

    Each holder may ask for any signature, and chooses its peers in the order of their names.
    """

    def shared(names: str = "abc", threshold: int = 2, scheme: str = "ed25519") -> Wallet:
        if (names, threshold, scheme) not in generated:
            generated[names, threshold, scheme] = cluster.open(cluster.generate(names, threshold, scheme))
        return generated[names, threshold, scheme]

    cluster.forget_failures()
    yield shared
    for each in generated.values():
        each.reset_policies()


@pytest.fixture
def wallet(wallets: Wallets) -> Wallet:
    """The shared 2-of-3 Ed25519 key of a, b and c."""
    return wallets()


@pytest.fixture
def set_clocks(cluster: Companies) -> Iterator[Callable[[str, float], None]]:
    """A function that moves clocks until the end of the test. `set_clocks("ab", 60)` puts two a minute ahead."""
    yield cluster.set_clocks
    cluster.reset_clocks()
