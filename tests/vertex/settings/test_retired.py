"""Tests that the settings which an installer has ever written still let a vertex and a relay start."""

import pytest

import relay.settings
from tests.vertex.settings.loading import REQUIRED
from vertex import environment
from vertex.variables import RETIRED, SETTINGS

# Everything that any release's `init` or `.env` has left in a worker's environment. Never remove an entry.
WRITTEN = {
    "VERTEX_NAME": "alpha",
    "VERTEX_PUBLIC_URL": "https://alpha.example.org",
    "VERTEX_ALLOWED_HOSTS": "alpha.example.org",
    "VERTEX_PROXIES": "1",
    "VERTEX_ADMIN_TOKEN": "1a" * 32,
    "VERTEX_METRICS_TOKEN": "",
    "VERTEX_WEBHOOK_HOSTS": "",
    "VERTEX_RELAY_URL": "http://relay:8900",
    "VERTEX_RELAY_API_KEY": "2b" * 32,
    "VERTEX_RELAY_ALLOWED": f"second.example.org={'3c' * 32}",
    "VERTEX_RELAY_CA": "",
    "VERTEX_KEYSTORE": "/keystore/vertex",
    "VERTEX_KEYSTORE_UNCOPIED": "0",
    "VERTEX_MASTER_KEY": "",
    "VERTEX_MASTER_KEY_OTHER": "",
    "VERTEX_MASTER_KEY_COMMAND": "cat /run/secrets/master_key_encrypted",
    "VERTEX_INSECURE_HTTP": "1",
    "VERTEX_TWO_PERSON": "0",
    "VERTEX_CORRECTED_ONLY": "1",
    "VERTEX_WORKERS_UPGRADED": "1",
}
# The same files also hold these variables, which are meant for Compose, PostgreSQL, Redis, the proxy and the relay.
FOR_OTHERS = dict.fromkeys(
    (
        *("COMPOSE_PROJECT_NAME", "VERTEX_IMAGE", "HTTPS_PORT", "PROXY_MAX_BODY", "PROXY_SERVICE", "RELAY_API_KEYS"),
        *("POSTGRES_DB", "POSTGRES_USER", "POSTGRES_PASSWORD", "VERTEX_APP_PASSWORD", "VERTEX_BACKUP_PASSWORD"),
        "REDIS_PASSWORD",
    ),
    "4d" * 32,
)


def test_everything_that_an_installer_wrote_loads():
    assert environment.read(REQUIRED | WRITTEN | FOR_OTHERS).problems == {}
    for_relay = {"RELAY_REDIS_URL": "redis://:password@redis:6379/1", "RELAY_METRICS_TOKEN": "5e" * 32}
    assert relay.settings.read(for_relay | FOR_OTHERS).problems == {}


def test_no_written_setting_is_silently_ignored():
    assert WRITTEN.keys() - SETTINGS.keys() == set(RETIRED)


@pytest.mark.parametrize("value", ["1", "0", "", "$(cat nonsense)"])
@pytest.mark.parametrize("name", [name + suffix for name in RETIRED for suffix in ("", "_FILE")])
def test_retired_setting_only_causes_a_warning(name, value):
    env = environment.read(REQUIRED | {name: value})
    assert (env.problems, env.values) == ({}, environment.read(REQUIRED).values)
    assert env.warnings == [f"{name} no longer has any effect: remove it"]
