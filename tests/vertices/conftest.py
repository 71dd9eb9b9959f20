"""Real vertices for the tests. They use the PostgreSQL and Redis of the environment, or embedded servers if none are
set there.
"""

from collections.abc import Callable, Generator, Iterator
from functools import cache
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from cluster.cluster import UNLIMITED, Cluster
from cluster.embedded import Servers
from tests.servers import cluster_servers
from tests.vertices.listener import Listener
from tests.vertices.outside import Party, in_parallel, keygen, new_party
from tests.vertices.responses import forget_responses_of_other_folders, responses_are_documented

__all__ = ["cluster_servers", "forget_responses_of_other_folders", "responses_are_documented"]
Key = list[Party]
BACKUP_KEY = X25519PrivateKey.generate()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the logs of the cluster's dead processes to the report of a failed test."""
    report = yield
    if report.failed and isinstance(started := item.funcargs.get("cluster"), Cluster):
        report.sections += [(f"{each.name} ended with {each.popen.returncode}", each.tail(40)) for each in started.dead]
    return report


@pytest.fixture(scope="package")
def listener() -> Iterator[Listener]:
    """An HTTP server that the vertices may call, and that records their requests."""
    with Listener() as started:
        yield started


class MixedCluster(Cluster):
    """Six vertices with different settings. F requires two people for each decision. C allows encrypted backups of
    shares, and D and E plain ones.
    """

    def settings_of(self, name: str) -> dict[str, str]:
        settings = {"VERTEX_EXPORT": "1"} | ({"VERTEX_TWO_PERSON": "1"} if name == "f" else {})
        if name == "c":
            public = BACKUP_KEY.public_key().public_bytes_raw().hex()
            return settings | {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": public}
        return settings | ({"VERTEX_BACKUP": "plaintext"} if name in "de" else {})


@pytest.fixture(scope="package")
def has_operators() -> bool:
    """Whether the consoles of `cluster` have accounts. Few tests sign in, so those call `create_operators`."""
    return False


@pytest.fixture(scope="package")
def cluster(
    cluster_servers: Servers, listener: Listener, has_operators: bool, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """Six running vertices, shared by all tests of a run. A test that changes a key must therefore generate a key of
    its own.
    """
    run_dir: Path = tmp_path_factory.mktemp("cluster")
    settings = {
        "VERTEX_WEBHOOK_HOSTS": listener.host,
        "VERTEX_RULE_HOSTS": listener.host,
        "VERTEX_MAX_UNUSED_KEYS": "50",
        "VERTEX_GUESS_RATE": UNLIMITED,  # the contract tests send an unknown token to every route
    }
    options = {"servers": cluster_servers, "settings": settings, "operators": has_operators, "say": print}
    with MixedCluster(6, run_dir, **options) as started:
        yield started


@pytest.fixture(scope="package")
def new_parties(cluster: Cluster) -> Callable[..., list[Party]]:
    """A function that creates parties. `new_parties(3, "ecdsa")` creates a user with a key at each of 3 vertices."""

    def made(count: int, scheme: str = "ecdsa") -> list[Party]:
        vertices = [(vertex.url, vertex.admin_token) for vertex in cluster.vertices[:count]]
        return in_parallel(*(lambda at=at: new_party(*at, scheme) for at in vertices))

    return made


@pytest.fixture(scope="package")
def key_of(new_parties: Callable[..., list[Party]]) -> Callable[[str], Key]:
    """A function that returns a 2-of-3 key of the given scheme. All tests of a run share this key, so a test that
    changes a key must generate its own.
    """

    @cache
    def made(scheme: str) -> Key:
        parties = new_parties(3, scheme)
        keygen(parties, 2)
        return parties

    return made


@pytest.fixture(scope="package")
def key(key_of: Callable[[str], Key]) -> Key:
    return key_of("ecdsa")


@pytest.fixture(scope="package")
def unused(new_parties: Callable[..., list[Party]]) -> list[Party]:
    """Three parties whose keys stay in the state `created`, because no test completes a key generation with them."""
    return new_parties(3)


@pytest.fixture
def parties(new_parties: Callable[..., list[Party]]) -> list[Party]:
    """Three new parties for each test. Their keys are not generated yet."""
    return new_parties(3)
