"""Fixtures for tests in a browser: a small cluster of real vertices, and Chromium."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Browser

from cluster.cluster import Cluster
from cluster.embedded import Servers
from tests.browser.chromium import HOST, running_chromium
from tests.keys.authority import Authority
from tests.keys.notifications.messages.mail_server import MailServer
from tests.openid import openid_provider
from tests.servers import cluster_servers
from tests.vertices.outside import Party, new_party

__all__ = ["cluster_servers"]


@pytest.fixture(scope="package")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="package")
def smtp(authority: Authority) -> Iterator[MailServer]:
    """The vertices' mail server, with STARTTLS."""
    with closing(MailServer(authority.server_context())) as server:
        yield server


@pytest.fixture(scope="package")
def cluster(
    cluster_servers: Servers, smtp: MailServer, authority: Authority, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """Three running vertices, and an OpenID provider."""
    run_dir = tmp_path_factory.mktemp("cluster")
    with openid_provider({"people-4711": {"groups": ["operator", "approver"]}}) as provider:
        settings = {
            "VERTEX_ALLOWED_HOSTS": f"127.0.0.1,localhost,{HOST}",
            "VERTEX_WEBHOOK_HOSTS": "hooks.example",
            "VERTEX_MAIL_URL": smtp.url,
            "VERTEX_PRIVATE_CA": str(authority.file),
            "VERTEX_OIDC_URL": f"http://localhost:{provider.server_port}",
            "VERTEX_OIDC_CLIENT": "vertex",
            "VERTEX_OIDC_SECRET": "secret",
        }
        with Cluster(3, run_dir, servers=cluster_servers, settings=settings, say=print) as started:
            yield started


@pytest.fixture
def parties(cluster: Cluster) -> list[Party]:
    """Three new parties. Their keys are not generated yet."""
    return [new_party(vertex.url, vertex.admin_token) for vertex in cluster.vertices]


@pytest.fixture(scope="package")
def browser() -> Iterator[Browser]:
    """Debian's Chromium, headless."""
    with running_chromium() as started:
        yield started


@pytest.fixture
def shots(tmp_path: Path) -> Path:
    """The directory for a test's screenshots."""
    return tmp_path
