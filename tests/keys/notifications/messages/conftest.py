"""Fixtures for tests of mail and chat."""

from contextlib import ExitStack, closing

import pytest

from node.health import readiness
from tests.keys.authority import Authority
from tests.keys.notifications.messages.mail_server import MailServer
from tests.keys.notifications.messages.outbox import CONSOLE


@pytest.fixture(autouse=True)
def healthy(settings, monkeypatch):
    settings.VERTEX_NAME, settings.VERTEX_PUBLIC_URL = "alpha", CONSOLE.removesuffix("/console/")
    monkeypatch.setattr(readiness, "failing", list)


@pytest.fixture
def company(tmp_path, settings):
    authority = Authority(tmp_path)
    settings.VERTEX_PRIVATE_CA = str(authority.file)
    return authority


@pytest.fixture
def start_server(settings):
    with ExitStack() as stack:

        def start(context, **options):
            server = stack.enter_context(closing(MailServer(context, **options)))
            settings.VERTEX_MAIL_URL = server.url
            return server

        yield start


@pytest.fixture
def smtp(company, start_server):
    return start_server(company.server_context())
