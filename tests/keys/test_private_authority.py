"""Tests of calls to webhook endpoints, rule servers and the OpenID provider, whose certificates a company has made."""

import re
import ssl
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from socketserver import TCPServer
from typing import Any
from unittest.mock import Mock

import httpx
import pytest
import redis
from django.test import Client
from django.utils.html import escape

from keys.accounts import provider
from keys.models import Rule, WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks import sending
from keys.policies.external import NoServerApproval, ask_server
from keys.policies.request import GuardedCall
from node import doctor
from tests.api import Api
from tests.keys.authority import Authority
from tests.keys.notifications.webhooks.receiver import Receiver
from tests.keys.notifications.webhooks.test_sending import announce_event, new_endpoint
from tests.keys.policies.test_external import OURS, Server, call, pem, server, signed
from tests.openid import openid_provider
from vertex import liveness, redis_commands

__all__ = ["call", "server"]
pytestmark = [pytest.mark.check, pytest.mark.django_db(transaction=True)]


@dataclass
class Called:
    """A server that the vertex calls. `attempt` calls it, and returns the error that users see, or "" if none."""

    server: TCPServer
    attempt: Callable[[], str]


@pytest.fixture
def company(tmp_path: Path) -> Authority:
    liveness.connection().flushdb()
    return Authority(tmp_path)


@pytest.fixture
def webhook(alice: Api, receiver: Receiver) -> Called:
    webhook_id, _ = new_endpoint(alice, f"https://{receiver.host}/hooks")

    def attempt() -> str:
        WebhookDelivery.objects.all().delete()
        announce_event(alice)
        sending.send_due()
        [delivery] = alice.call(f"GET /webhooks/{webhook_id}/deliveries").json()["results"]
        assert (delivery["state"] == "delivered") == (not delivery["error"])
        return delivery["error"] or ""

    return Called(receiver.server, attempt)


@pytest.fixture
def rule_server(call: GuardedCall, server: Server) -> Called:
    server.answer = signed()
    parameters = {"url": f"https://127.0.0.1:{server.server_port}/decide", "pubkey": pem(OURS), "jwt_alg": "ES256"}
    rule = Rule.objects.create(name="server", kind=Rule.EXTERNAL, parameters=parameters)

    def attempt() -> str:
        try:
            ask_server(rule, call)
        except NoServerApproval as refusal:
            return str(refusal)
        return ""

    return Called(server, attempt)


@pytest.fixture
def openid(company: Authority, settings: Any) -> Iterator[Called]:
    def attempt() -> str:
        browser = Client()
        page = browser.post("/console/login/provider/", follow=True)
        if "Refresh" in page.headers:
            trust = ssl.create_default_context(cafile=company.file)
            form = httpx.post(page.headers["Refresh"].removeprefix("0;url="), data={"sub": "1"}, verify=trust)
            page = browser.get(re.sub(r"^http://[^/]+", "", form.headers["Location"]), follow=True)
        return "" if browser.get("/console/").status_code == 200 else page.content.decode()

    with openid_provider({"1": {"preferred_username": "rita", "groups": ["viewer"]}}) as running:
        running.ssl_context = Mock()  # makes the provider name its own URLs with https
        settings.VERTEX_OIDC_URL = f"https://127.0.0.1:{running.server_port}"
        settings.VERTEX_OIDC_CLIENT, settings.VERTEX_OIDC_SECRET, settings.VERTEX_PASSWORDS = "vertex", "secret", False
        provider.client.cache_clear()
        yield Called(running, attempt)
    provider.client.cache_clear()


def faults() -> list[doctor.Fault]:
    return list(doctor.CHECKS["certificates"]())


@pytest.mark.parametrize("kind", ["webhook", "rule_server", "openid"])
def test_only_a_valid_certificate_of_the_named_authority_is_accepted_and_doctor_names_the_others(
    kind: str, company: Authority, tmp_path: Path, settings: Any, request: pytest.FixtureRequest
) -> None:
    called: Called = request.getfixturevalue(kind)
    for named, certificate, problem in (
        ("", {}, "unable to get local issuer certificate"),
        (Authority(tmp_path, "other").file, {}, "unable to get local issuer certificate"),
        (company.file, {"address": "127.0.0.2"}, "it is for another host"),
        (company.file, {"days": -1}, "certificate has expired"),
    ):
        settings.VERTEX_PRIVATE_CA = str(named)
        company.secure(called.server, **certificate)
        error = called.attempt()
        assert problem in error
        assert "VERTEX_PRIVATE_CA" in error
        [fault] = faults()
        assert problem in fault.what
        assert f"127.0.0.1:{called.server.server_address[1]}" in fault.what
        assert "VERTEX_PRIVATE_CA" in fault.mend
    company.secure(called.server)
    assert called.attempt() == ""
    assert faults() == []


def test_issuing_authority_is_trusted_without_its_root(
    webhook: Called, company: Authority, tmp_path: Path, settings: Any
) -> None:
    issuing = Authority(tmp_path, "issuing", company)
    issuing.secure(webhook.server)
    settings.VERTEX_PRIVATE_CA = str(issuing.file)
    assert webhook.attempt() == ""


def test_authority_of_the_relay_is_not_trusted_for_webhooks(webhook: Called, company: Authority, settings: Any) -> None:
    company.secure(webhook.server)
    settings.VERTEX_RELAY_CA = str(company.file)
    assert "VERTEX_PRIVATE_CA" in webhook.attempt()


def test_console_shows_the_problem_and_doctor_forgets_a_deleted_endpoint(
    webhook: Called, company: Authority, new_operator: Callable[..., Any]
) -> None:
    company.secure(webhook.server)
    error, browser = webhook.attempt(), Client()
    assert "VERTEX_PRIVATE_CA" in error
    browser.force_login(new_operator("olga", "operator")[0])
    assert escape(error) in browser.get("/console/keys/webhookdelivery/").content.decode()
    WebhookEndpoint.objects.all().delete()
    assert faults() == []


def test_approval_counts_if_redis_fails_to_record_the_good_certificate(
    rule_server: Called, company: Authority, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    company.secure(rule_server.server)
    settings.VERTEX_PRIVATE_CA = str(company.file)
    send = redis_commands.send

    def fail_to_delete(*commands: Any, **options: Any) -> Any:
        if commands[0][0] == "DEL":
            raise redis.ConnectionError
        return send(*commands, **options)

    monkeypatch.setattr(redis_commands, "send", fail_to_delete)
    assert rule_server.attempt() == ""
