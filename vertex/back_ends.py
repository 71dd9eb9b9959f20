"""The URLs of PostgreSQL and Redis, in the forms that Django and Celery need."""

import re
import warnings
from typing import Any
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

import environ
from psycopg.pq import Conninfo
from vertex_input.errors import InputError

from server.settings.addresses import ENCODE, check_login

_FORM = f"must have the form postgresql://user:password@host:port/database. {ENCODE}"
_SCHEMES = ("postgres", "postgresql", "psql", "pgsql", "postgis", "prometheus_postgresql", "prometheus_postgis")
_DJANGOS_OPTIONS = {"assume_role", "isolation_level", "prepare_threshold", "server_side_binding"}
_SSL_MODES = ("disable", "allow", "prefer", "require", "verify-ca", "verify-full")


def database(text: str) -> dict[str, Any]:
    """Return Django's entry in `DATABASES` for a URL. Raise InputError, which repeats no part of the URL."""
    if text.partition("://")[0].lower() not in _SCHEMES or re.search(r"[\t\r\n]", text):
        raise InputError(_FORM)
    check_login(text)
    # The library reads a `#` in the password, but then decodes no `%40` in it. Elsewhere it drops the rest of the URL.
    login, _, place = text.rpartition("@")
    if "#" in place or ("#" in login and "%" in login):
        raise InputError(_FORM)
    try:
        with warnings.catch_warnings(action="ignore"):  # a warning would show the password
            entry: dict[str, Any] = environ.Env.db_url_config(text)
    except ValueError:
        raise InputError(_FORM) from None
    options = entry.get("OPTIONS", {})
    if "@" in entry.get("NAME", "") or not (entry.get("NAME") or options.get("service")):
        raise InputError(_FORM)
    if re.search(r",\s|\s,", entry["HOST"]):
        raise InputError("must not have spaces between its hosts")
    known = {option.keyword.decode() for option in Conninfo.get_defaults()} | _DJANGOS_OPTIONS
    for number, name in enumerate(options, 1):
        if name not in known:
            raise InputError(f"has a query option that libpq doesn't support at position {number}")
    # The library drops an empty option and one outside the query, and takes the first of two.
    modes = re.findall(r"[?&]sslmode(?:=([^&]*))?(?=&|$)", text)
    if any(mode not in _SSL_MODES or mode != options.get("sslmode") for mode in modes):
        raise InputError(f"must have one sslmode in its query: {', '.join(_SSL_MODES)}")
    return entry | {"HOST": unquote(entry["HOST"])}  # in the URL a socket directory is written as %2Frun%2Fpostgresql


def broker_url(redis_url: str) -> str:
    """Return the URL with which Celery makes the same connection as redis-py does with `redis_url`.

    Celery spells Unix sockets differently, and verifies no certificate unless the URL demands it.
    """
    parts = urlsplit(redis_url)
    options = dict(parse_qsl(parts.query))
    user = quote(unquote(parts.username or "") or options.get("username", ""), safe="")
    password = quote(unquote(parts.password or "") or options.get("password", ""), safe="")
    login = f"{user}:{password}@" if user or password else ""
    if parts.scheme == "unix":
        protocol = "&protocol=2" if options.get("protocol") == "2" else ""
        return f"redis+socket://{login}{parts.path}?virtual_host={options.get('db', 0)}{protocol}"
    url = f"{parts.scheme}://{login}{parts.netloc.rpartition('@')[2]}/{options.get('db') or parts.path.strip('/') or 0}"
    if parts.scheme == "redis":
        return url
    tls = {"ssl_cert_reqs": "required"} | {name: value for name, value in options.items() if name.startswith("ssl_")}
    return f"{url}?{urlencode(tls)}"


def broker_transport(redis_url: str) -> str | None:
    """Return Celery's `broker_transport` setting. Celery reads `protocol` only from the URL of a Unix socket."""
    return "vertex.celery:Resp2Transport" if ("protocol", "2") in parse_qsl(urlsplit(redis_url).query) else None
