"""The PostgreSQL and Redis servers for the fault tests."""

from collections.abc import Iterator

import pytest

from cluster.embedded import Servers, open_servers
from tests.faults.disks import DiskServers


@pytest.fixture(scope="package")
def fault_servers() -> Iterator[Servers]:
    """New servers, because the tests crash them. DATABASE_URL and REDIS_URL are ignored."""
    servers = open_servers({}, tmpfs=True, embedded=DiskServers)
    yield servers
    servers.close()
