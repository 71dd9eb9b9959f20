"""Three vertices for all tests of this folder. A test that changes a key or its rules makes its own key."""

import shlex
import shutil
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from cluster.cluster import Cluster
from cluster.embedded import open_servers
from cluster.peers import introduce
from cluster.process import StartError
from tests.chains.programs import install
from tests.programs import Project, env_with
from tests.servers import without_embedded_servers
from tests.vertices.conftest import listener, pytest_runtest_makereport  # noqa: F401
from tests.vertices.listener import Listener

# A slow machine must not make the initiator ask another peer, because tests count rooms.
SETTINGS = {"VERTEX_BITCOIN_NETWORK": "regtest", "VERTEX_PEER_TIMEOUT": "10"}
SETTINGS["VERTEX_SWEEP"] = "1"  # each new key waits for a sweep, at which its parties get their names


@pytest.fixture(scope="package")
def programs() -> Path:
    try:
        return install()
    except StartError as error:
        pytest.skip(str(error))


@pytest.fixture(scope="package")
def cluster(programs: Path, listener: Listener, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:  # noqa: F811
    """The vertices a, b and c, which are peers. They don't start if the programs are missing."""
    settings = SETTINGS | {"VERTEX_WEBHOOK_HOSTS": listener.host}
    with (
        closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers,
        Cluster(
            3, tmp_path_factory.mktemp("chains"), servers=servers, settings=settings, operators=False, say=print
        ) as started,
    ):
        introduce(started)
        yield started


@pytest.fixture
def project(programs: Path, tmp_path: Path) -> Project:
    """A folder in which a test runs `vertex-client`, `electrum` without a network, or a `python` with the programs."""
    client = [sys.executable, "-m", "vertex_client"]
    commands = {"vertex-client": client}
    if electrum := shutil.which("electrum"):
        commands["electrum"] = [electrum, "--regtest", "--offline", "--dir", str(tmp_path / "electrum")]
    (tmp_path / "bin").mkdir()
    for name, command in commands.items():
        (tmp_path / "bin" / name).write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        (tmp_path / "bin" / name).chmod(0o755)
    return Project(tmp_path, env_with(tmp_path / "bin", programs) | {"HOME": str(tmp_path)})
