"""The files of today's directory for an installation of the first release.

The installation keeps its compose project, and so its volumes. It also keeps its relay and its ports on the host, for
the operator's own proxy. All that differs from a new installation is in compose.override.yaml.
"""

import re
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import unquote, urlsplit

import yaml

from deploy import check
from deploy.compose_files import escape, read_yaml
from deploy.credentials import new_secret, postgres_password
from deploy.directory import PACKAGES, env_file
from deploy.first_release import OVERRIDE, PROCESSES, FirstRelease
from deploy.questions import host_of, url
from deploy.vertex import server_files
from server.settings.env_files import read_env
from vertex.variables import MIN_SECRET

# The settings that are now files in secrets/, each with the service from which it is taken.
SECRETS = {
    "DATABASE_URL": "web",
    "REDIS_URL": "web",
    "VERTEX_SECRET_KEY": "web",
    "VERTEX_RELAY_API_KEY": "web",
    "VERTEX_ADMIN_TOKEN": "web",
    "VERTEX_METRICS_TOKEN": "web",
    "VERTEX_MASTER_KEY": "worker",
    "VERTEX_MASTER_KEY_OTHER": "worker",
}
# The secrets with a minimum length, each with the effect of replacing it.
REPLACING = {
    "VERTEX_SECRET_KEY": "Operators will have to sign in again, and webhook endpoints must be recreated",
    "VERTEX_ADMIN_TOKEN": "Programs that use it will need the new value",
    "VERTEX_METRICS_TOKEN": "Programs that use it will need the new value",
}
OURS = (*PROCESSES, "migrate", "relay")
SERVERS = ("postgres", "redis")
# Services that the first release lacked. A service of the operator with such a name is renamed.
NEW_SERVICES = ("proxy", "backup", "restore")
# Variables of the servers and the relay that are now in postgres.env, redis.conf or secrets/.
_IN_FILES = re.compile(
    "POSTGRES_(DB|USER|PASSWORD)|VERTEX_APP_PASSWORD|REDISCLI_AUTH|RELAY_(API_KEYS|METRICS_TOKEN|REDIS_URL)"
)
# Keys of OURS and SERVERS that belong to a release, so that old values would not work.
RELEASES_KEYS = ("build", "image", "command", "entrypoint", "healthcheck", "depends_on")
# The first release reaches its own relay at http://relay:8900, inside the compose project.
BUNDLED_RELAY = {"VERTEX_BUNDLED_RELAY": "1"}
HEADER = """\
# What this installation has kept from the first release: its relay, its ports and the changes to its compose.yaml.
# To use the proxy of compose.yaml instead of your own, delete `proxy` and VERTEX_CERTIFICATE here, and set
# VERTEX_PROXIES='1' in vertex.env.
"""


@dataclass(frozen=True, slots=True)
class Converted:
    """The contents of the new files by name, and lines about what the operator must check."""

    files: dict[str, str]
    notes: list[str]


def convert(old: FirstRelease) -> Converted:
    """Return the new files. Raise InvalidAnswer, which lists all remedies, if a setting can't be carried over."""
    if "relay" in old.environments:
        declared = {service: old.environments[service] | BUNDLED_RELAY for service in (*PROCESSES, "migrate")}
        old = replace(old, environments=old.environments | declared)
    secrets = {name: old.environments[service].get(name, "") for name, service in SECRETS.items()}
    # The first release named this token in `.env`, but did not pass it on.
    secrets["VERTEX_METRICS_TOKEN"] = secrets["VERTEX_METRICS_TOKEN"] or old.variables.get("VERTEX_METRICS_TOKEN", "")
    problems = [*_problems_of_secrets(old, secrets), *_problems_of_relays(old)]
    check.refuse([*problems, *_problems_of_values(old, problems)])

    settings = {name: _settings(old.environments[name]) for name in (*PROCESSES, "migrate")}
    shared = {
        name: value
        for name, value in settings["web"].items()
        if _fits_a_file(value) and all(settings[each].get(name) == value for each in PROCESSES)
    }
    worker = {name: value for name, value in settings["worker"].items() if name not in shared and _fits_a_file(value)}
    written = dict.fromkeys(settings, shared) | {"worker": shared | worker}
    rest = {
        service: {name: value for name, value in each.items() if written[service].get(name) != value}
        for service, each in settings.items()
    }

    owner_url, backup = old.environments["migrate"].get("DATABASE_URL", ""), new_secret()
    files = server_files(
        url=_address_of_proxy(shared.get("VERTEX_PUBLIC_URL", "")),
        name="",
        redis_password=_password(secrets["REDIS_URL"]) or new_secret(),
    )
    files |= {f"secrets/{name.removeprefix('VERTEX_').lower()}": value for name, value in secrets.items()}
    files |= {
        ".env": _dot_env(old, files[".env"]),
        "vertex.env": env_file(shared, "Settings of all processes: docs/reference/settings.md"),
        "worker.env": env_file(worker, "Settings of the keystore, for workers only: docs/run/keystore.md"),
        "postgres.env": _postgres_env(old, owner_url, secrets["DATABASE_URL"], backup),
        "secrets/backup_password": backup,
        "secrets/operators": "[]",
        "secrets/owner_database_url": owner_url,
        "secrets/private_ca": "",
        "secrets/relay_allowed": "",
        "secrets/relay_certificate": "",
        "secrets/mail_url": "",
        "secrets/siem_header": "",
    }
    override = _override(old, rest)
    if "relay" in old.environments:
        files |= _keep_relay(old.environments["relay"], override)
    files[OVERRIDE] = HEADER + yaml.safe_dump(override, sort_keys=False)
    return Converted(files, _notes(old, owner_url))


def _problems_of_secrets(old: FirstRelease, secrets: dict[str, str]) -> list[str]:
    problems = [
        f"{name} has fewer than {MIN_SECRET} characters. "
        f"Replace it in .env with the output of `openssl rand -hex 32`. {effect}."
        for name, effect in REPLACING.items()
        if 0 < len(secrets[name]) < MIN_SECRET
    ]
    for name in ("DATABASE_URL", "REDIS_URL", "VERTEX_SECRET_KEY", "VERTEX_RELAY_API_KEY"):
        if len({old.environments[service].get(name) for service in PROCESSES}) > 1:
            problems.append(f"{name} differs between {', '.join(PROCESSES)}. Give them the same value.")
    for name in ("DATABASE_URL", "REDIS_URL", "VERTEX_SECRET_KEY", "VERTEX_MASTER_KEY"):
        if not secrets[name]:
            problems.append(f"{name} is missing. Add it to the environment of {SECRETS[name]} in compose.yaml.")
    for name, value in secrets.items():
        if value != value.strip():
            problems.append(f"{name} begins or ends with whitespace, which a secret file can't preserve. Remove it.")
    return problems


def _problems_of_values(old: FirstRelease, known: list[str]) -> list[str]:
    """Return why processes would not start, except for the variables with which the `known` problems begin."""
    environments = {
        service: each | _settings(each) for service, each in old.environments.items() if service in check.SERVICES
    }
    named = {problem.partition(" ")[0] for problem in known}
    return [problem for name, problem in check.services(environments, {}).problems if name not in named]


def _problems_of_relays(old: FirstRelease) -> list[str]:
    entries = {entry for name in PROCESSES for entry in _further_relays(old.environments[name])}
    return [
        f"VERTEX_RELAY_ALLOWED lists {entry} without an API key. Change it to {entry}=KEY, "
        "using this vertex's key for that relay, or remove it. Until now that relay was sent VERTEX_RELAY_API_KEY, "
        "so request a new key for each relay."
        for entry in sorted(entries)
        if not entry.partition("=")[2]
    ]


def _further_relays(environment: dict[str, str]) -> list[str]:
    """Return the entries of VERTEX_RELAY_ALLOWED, except the vertex's own relay, which needs none any more."""
    own = urlsplit(environment.get("VERTEX_RELAY_URL", "")).netloc
    return [entry for entry in environment.get("VERTEX_RELAY_ALLOWED", "").split(",") if entry not in ("", own)]


def _settings(environment: dict[str, str]) -> dict[str, str]:
    settings = {name: value for name, value in environment.items() if name not in SECRETS}
    if "VERTEX_RELAY_ALLOWED" in settings:
        settings["VERTEX_RELAY_ALLOWED"] = ",".join(_further_relays(environment))
    return settings


def _fits_a_file(value: str) -> bool:
    """Return whether a value stays the same between single quotes."""
    return value.isprintable() and "'" not in value and "\\" not in value


def _address_of_proxy(public_url: str) -> str:
    """Return the address for the certificate of the proxy, which runs only if the operator chooses it."""
    try:
        return url(public_url)
    except ValueError:
        return "https://localhost"


def _password(address: str) -> str:
    return unquote(urlsplit(address).password or "")


def _dot_env(old: FirstRelease, usual: str) -> str:
    """Return `.env`. It names the compose project only if the old one did, so that compose finds the same volumes."""
    variables = read_env(usual, ".env")
    del variables["COMPOSE_PROJECT_NAME"]
    variables |= {name: value for name, value in old.variables.items() if name.startswith("COMPOSE_")}
    for server in SERVERS:
        if image := old.changes.get(server, {}).get("image"):
            variables[f"{server.upper()}_IMAGE"] = image
    return env_file(
        variables, "Without COMPOSE_PROJECT_NAME, the volumes are named after this directory: keep its name"
    )


def _postgres_env(old: FirstRelease, owner_url: str, application_url: str, backup: str) -> str:
    before = old.environments.get("postgres", {})
    settings = {
        "POSTGRES_DB": before.get("POSTGRES_DB", "vertex"),
        "POSTGRES_USER": before.get("POSTGRES_USER", "vertex_owner"),
        "POSTGRES_PASSWORD": postgres_password(_password(owner_url) or new_secret()),
        "VERTEX_APP_PASSWORD": postgres_password(_password(application_url) or new_secret()),
        "VERTEX_BACKUP_PASSWORD": postgres_password(backup),
    }
    return env_file(settings, "Verifiers of passwords, which only roles.sh and a new database read")


def _override(old: FirstRelease, settings: dict[str, dict[str, str]]) -> dict[str, Any]:
    """Return compose.override.yaml, without the relay's usual keys. `settings` are those that no env file contains."""
    services: dict[str, dict[str, Any]] = {"proxy": {"profiles": ["proxy"]}}
    for name, changes in old.changes.items():
        service, environment = dict(changes), settings.get(name, old.environments[name])
        if name in (*OURS, *SERVERS):
            service = {key: value for key, value in service.items() if key not in RELEASES_KEYS}
            environment = {key: value for key, value in environment.items() if not _IN_FILES.fullmatch(key)}
        if name not in OURS and (name not in SERVERS or "ports" in service) and "network_mode" not in service:
            service.setdefault("networks", ["default", "servers"])  # the first release had one network for all
        if environment:
            service["environment"] = environment
        if service or name == "relay":
            services[f"own-{name}" if name in NEW_SERVICES else name] = service
    # The operator's own proxy has another certificate than secrets/certificate.
    web = services.setdefault("web", {})
    web["environment"] = {"VERTEX_CERTIFICATE": ""} | web.get("environment", {})
    postgres = services.get("postgres", {})
    if place_of_data := {key: value for key, value in postgres.items() if key in ("volumes", "environment")}:
        services["restore"] = place_of_data
    override: dict[str, Any] = escape(old.sections | {"services": services})
    return override


def _keep_relay(environment: dict[str, str], override: dict[str, Any]) -> dict[str, str]:
    """Complete the relay's service in the override, and return its files. It shares the vertex's Redis, as before."""
    secrets = {name.lower(): name for name in ("RELAY_API_KEYS", "RELAY_METRICS_TOKEN", "RELAY_REDIS_URL")}
    environment = {"RELAY_METRICS_TOKEN": new_secret()} | environment
    usual = read_yaml((PACKAGES / "relay/compose.yaml").read_text())["services"]["relay"]
    del usual["env_file"]
    changes = override["services"]["relay"]
    limits = {name: value for name, value in changes.get("environment", {}).items() if not name.startswith("VERTEX_")}
    files = {f"{name}_FILE": f"/run/secrets/{file}" for file, name in secrets.items()}
    needed = {"environment": limits | files, "secrets": [*secrets, *changes.get("secrets", [])]}
    override["services"]["relay"] = usual | changes | needed
    override.setdefault("secrets", {}).update({file: {"file": f"secrets/{file}"} for file in secrets})
    return {f"secrets/{file}": environment.get(name, "") for file, name in secrets.items()}


def _notes(old: FirstRelease, owner_url: str) -> list[str]:
    notes = [
        f"Not carried over: your `{key}` setting for the {name} service. If you still need it, adapt it in {OVERRIDE}."
        for name in (*OURS, *SERVERS)
        for key in old.changes.get(name, {})
        if key in RELEASES_KEYS and not (key == "image" and name in SERVERS)
    ]
    if unused := [name for name in old.unused if name not in SECRETS]:
        notes.append(
            f"Not carried over, because no container used them: {', '.join(unused)}. Settings go in vertex.env."
        )
    notes += [f"Your service {name} is now own-{name}." for name in NEW_SERVICES if name in old.changes]
    if host_of(owner_url) != "postgres":
        notes.append("The `backup` service doesn't cover your database on another host. Keep your own backups.")
    return notes
