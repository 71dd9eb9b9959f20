"""The reading of a vertex's environment, and the combinations of settings that contradict each other."""

import logging
from collections.abc import Iterator, Mapping
from pathlib import Path
from urllib.parse import urlsplit

from server.settings.environment import LITERAL, Environment, one_line
from server.settings.kinds import Secret, path
from vertex import deadlines, dotenv
from vertex.chain_settings import is_exposed
from vertex.variables import RETIRED, SETTINGS


class UnusableSettings(SystemExit):
    """The end of a process whose settings can't be used. Celery and uvicorn print a traceback for other errors."""


def read(variables: Mapping[str, str]) -> Environment:
    """Return the settings in these environment variables, with all their problems."""
    retired = sorted(name for name in variables if name.removesuffix("_FILE") in RETIRED)
    env = Environment(SETTINGS, {name: value for name, value in variables.items() if name not in retired})
    env.warnings += [f"{name} no longer has any effect: remove it" for name in retired]
    for names, problem in _contradictions(env):
        if not env.problems.keys() & set(names):
            env.problems[names[0]] = problem
    if not env.problems:
        env.warnings += deadlines.warnings(env.values)
    return env


def load(variables: Mapping[str, str]) -> Environment:
    """Return the settings of this process. Raise UnusableSettings, which names all problems, if there is one."""
    env = read(variables)
    if env.problems:
        raise UnusableSettings(env.report() + dotenv.advice())
    for warning in env.warnings:
        logging.getLogger(__name__).warning(warning)
    return env


def _contradictions(env: Environment) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each contradiction with the names of its settings."""
    value = env.values.get
    is_worker = bool(value("VERTEX_MASTER_KEY") or value("VERTEX_MASTER_KEY_COMMAND"))

    for plain in ("VERTEX_MASTER_KEY", "VERTEX_MASTER_KEY_OTHER"):
        if value(plain) and value(command := f"{plain}_COMMAND"):
            yield (command, plain), f"{command} and {plain} are both set: keep only one of them"

    backup, key = names = ("VERTEX_BACKUP", "VERTEX_BACKUP_PUBLIC_KEY")
    if value(backup) == "encrypted" and is_worker and not value(key):
        yield names, f"{backup} is encrypted, but {key} is not set"
    if value(backup) == "plaintext" and value(key):
        yield names, f"{backup} is plaintext, so nothing is encrypted to {key}: set it to encrypted, or remove the key"
    if value(directory := "VERTEX_BACKUP_DIRECTORY") and not (value(backup) == "encrypted" and value(key)):
        yield (directory, *names), f"{directory} is set, so {backup} must be encrypted, and {key} must be set"
    keystore = "VERTEX_KEYSTORE"
    if value(directory) and value(keystore) and Path(env(keystore)).is_relative_to(env(directory)):
        yield (directory, keystore), f"{keystore} is inside {directory}: the backups must be on another disk"
    # A pass over the backups holds a lock. With fewer connections, a hung directory would block all transactions.
    if value(directory) and is_worker and value(pool := "VERTEX_DB_POOL") in (1, 2):
        yield (pool, directory), f"{directory} is set, so {pool} must be at least 3"

    metrics, admin = names = ("VERTEX_METRICS_TOKEN", "VERTEX_ADMIN_TOKEN")
    if value(metrics) and value(metrics) == value(admin):
        yield (
            names,
            f"{metrics} is the same as {admin}, so it could do more than read metrics: generate a separate token",
        )

    kind = "VERTEX_KEYSTORE_KIND"
    for other, meant in {"VERTEX_PKCS11_MODULE": "pkcs11", "VERTEX_VAULT_URL": "vault"}.items():
        if is_worker and value(other) and not env.is_set(kind):
            yield (
                (kind, other),
                f"{other} is set, but {kind} is not: set it to {meant}, or to files if the shares are in files",
            )

    url, client, passwords = "VERTEX_OIDC_URL", "VERTEX_OIDC_CLIENT", "VERTEX_PASSWORDS"
    if value(url) and not value(client):
        yield (client, url), f"{url} is set, but {client} is not"
    if value(passwords) is False and not value(url):
        yield (passwords, url), f"{passwords} is off, but {url} is not set, so operators could not sign in"

    nodes, insecure = names = ("VERTEX_ETHEREUM_NODES", "VERTEX_INSECURE_HTTP")
    for chain, address in value(nodes, {}).items():
        if is_exposed(address) and not value(insecure):
            yield names, f"{nodes} would reach the node of chain {chain} on another host without TLS: use https://"

    relay, further = "VERTEX_RELAY_URL", "VERTEX_RELAY_ALLOWED"
    is_bundled = value("VERTEX_BUNDLED_RELAY") and urlsplit(value(relay, "")).hostname == "relay"
    for name in (relay, "VERTEX_PUBLIC_URL", "VERTEX_OIDC_URL"):
        if value(name) and is_exposed(env(name)) and not value(insecure) and not (name == relay and is_bundled):
            yield (name, insecure), f"{name} would let credentials travel between hosts without TLS: use https://"
    scheme = value(relay, "").partition(":")[0]
    if any(is_exposed(f"{scheme}://{host}") for host in value(further, {})) and not value(insecure):
        yield (
            (further, relay, insecure),
            f"{further} would send an API key to another host without TLS, because {relay} has none: use https://",
        )

    siem, header = "VERTEX_SIEM_URL", "VERTEX_SIEM_HEADER"
    if value(siem) and is_exposed(env(siem)) and not value(insecure):
        yield (siem, insecure), f"{siem} would send events to another host without TLS: use https://"
    if value(header) and not value(siem):
        yield (siem, header), f"{header} is set, but {siem} is not, so no event would be sent"

    mail, public = names = ("VERTEX_MAIL_URL", "VERTEX_PUBLIC_URL")
    if value(mail) and not value(public):
        yield names, f"{mail} is set, but {public} is not, so no mail could link to the console"

    for number, name in enumerate(value(LITERAL, ()), 1):
        text = SETTINGS[name].kind if name in SETTINGS else None
        if text not in (one_line, path) and not isinstance(text, Secret):
            yield (
                (LITERAL,),
                f"{LITERAL} must list settings that are secrets, names or paths, but entry {number} is not one",
            )
