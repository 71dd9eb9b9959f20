"""Tests of the `web` process behind a proxy: logins at the console, health probes, and logged addresses."""

import json
import os
import re
import subprocess
import sys
from typing import Any

import pytest
from django.test import Client

from tests.api import PASSWORD, Api, error_of
from tests.vertex.test_logs import lines, written
from vertex.settings import BASE_DIR

pytestmark = pytest.mark.long

__all__ = ["written"]
PUBLIC = "https://vertex.example.org"
PROXY_SETTINGS = (
    "CSRF_TRUSTED_ORIGINS",
    "SECURE_PROXY_SSL_HEADER",
    "SECURE_HSTS_SECONDS",
    "SESSION_COOKIE_SECURE",
    "CSRF_COOKIE_SECURE",
)


def settings_with(**environment: str) -> dict[str, Any]:
    """Return Django's settings about proxies and https in a process with these environment variables."""
    program = (
        f"import json; from vertex import settings as s; print(json.dumps([getattr(s, n) for n in {PROXY_SETTINGS}]))"
    )
    env = {name: value for name, value in os.environ.items() if name != "VERTEX_INSECURE_HTTP"}
    ended = subprocess.run(
        [sys.executable, "-c", program], cwd=BASE_DIR, env=env | environment, capture_output=True, check=True
    )
    return dict(zip(PROXY_SETTINGS, json.loads(ended.stdout), strict=True))


@pytest.mark.parametrize(
    "environment",
    [{"VERTEX_PUBLIC_URL": f"{PUBLIC}/"}, {"VERTEX_PROXIES": "1"}],
    ids=["public URL", "proxy that names the scheme"],
)
def test_operators_can_log_in_behind_a_proxy_that_ends_tls(
    settings: Any, new_operator: Any, environment: dict[str, str]
) -> None:
    for name, value in settings_with(**environment).items():
        setattr(settings, name, value)
    settings.ALLOWED_HOSTS = ["vertex.example.org"]
    new_operator("olga", "approver")
    browser = Client(enforce_csrf_checks=True, headers={"host": "vertex.example.org", "x-forwarded-proto": "https"})
    page = browser.get("/console/login/").content.decode()
    [token] = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', page)
    form = {"username": "olga", "password": PASSWORD, "next": "/console/", "csrfmiddlewaretoken": token}
    elsewhere = browser.post("/console/login/", form, headers={"origin": "https://evil.example"})
    assert elsewhere.status_code == 403
    answer = browser.post("/console/login/", form, headers={"origin": PUBLIC})
    assert (answer.status_code, answer["Location"]) == (302, "/console/")


def test_browsers_keep_to_https_for_a_year_by_default() -> None:
    assert settings_with()["SECURE_HSTS_SECONDS"] == 365 * 86_400


def test_scheme_header_is_ignored_without_a_configured_proxy() -> None:
    assert settings_with(VERTEX_PROXIES="0")["SECURE_PROXY_SSL_HEADER"] is None


@pytest.mark.parametrize(("path", "status"), [("/health/live", 200), ("/health/ready", 503), ("/metrics", 401)])
def test_probes_and_metrics_accept_any_host_name(anonymous: Api, db: None, path: str, status: int) -> None:
    for host in ("10.1.2.3:8000", "web", "not a host"):
        assert anonymous.call(f"GET {path}", host=host).status_code == status


def test_refused_host_name_is_logged_without_a_traceback(alice: Api, written: Any) -> None:
    assert error_of(alice.call("GET /keys", host="evil.example")) == (400, "bad_request_params")
    [line, finished] = lines(written)
    assert (finished["event"], finished["code"]) == ("request_finished", 400)
    assert line["logger"] == "django.security.DisallowedHost"
    assert "evil.example" in str(line["event"])
    assert "exception" not in line


def test_log_has_the_address_that_the_outermost_configured_proxy_saw(alice: Api, written: Any, settings: Any) -> None:
    settings.VERTEX_PROXIES = 1
    alice.call("GET /keys", x_forwarded_for="203.0.113.7, 198.51.100.9")
    assert {line["ip"] for line in lines(written) if "ip" in line} == {"198.51.100.9"}
