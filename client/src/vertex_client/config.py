"""The client's configuration: a TOML file, variables for one vertex, or the `cluster.json` of `vertex cluster`.

The TOML file has a table for each vertex. It says where the tokens are, but doesn't contain them:

[vertices.a]
url = "https://a.example.org"
token_env = "VERTEX_A_TOKEN"          # or token_file = "a.token", relative to this file
admin_token_env = "VERTEX_A_ADMIN"    # or admin_token_file; for users, peers, decisions, confirm and abort
ca_file = "a.pem"                     # the vertex's certificate, if no public authority has signed it
"""

import hashlib
import json
import os
import re
import shlex
import sys
import tomllib
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from vertex_input.errors import InputError
from vertex_input.files import read_text, read_value
from vertex_input.names import near_miss
from vertex_input.values import unquoted

from vertex_client import arguments
from vertex_client.answers import SCHEMES, Scheme
from vertex_client.vertex import Vertex

if sys.platform != "win32":
    import fcntl

FOLDER = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
DEFAULT = FOLDER / "vertex-client.toml"
CLUSTER_USER = "vertex-client"
ONLY_VERTEX = "vertex"  # the name of the vertex in $VERTEX_CLIENT_URL
_OPTIONS = ("allow_http", "timeout", "retries", "retry_for")
FIELDS = frozenset({"url", "token_env", "token_file", "admin_token_env", "admin_token_file", "ca_file", *_OPTIONS})
# Errors don't repeat a name of a variable or file that could be a token, pasted in its place.
LIKE_A_TOKEN = re.compile(r"(?i:bearer .*)|(?=.*[0-9])[\w+=-]{24,}|[A-Za-z0-9+/=]{32,}")


class ConfigError(Exception):
    """A configuration that can't be used. The message says what to do."""


def load(
    file: Path | None = None, cluster: Path | None = None, new_tokens: bool = False, only: str | None = None
) -> dict[str, Vertex]:
    """Return clients of the configured vertices, by name. Raises ConfigError.

    `cluster` is the folder of `vertex cluster`, or the file `cluster.json` in it. If `cluster` is None, a TOML file is
    read: `file`, $VERTEX_CLIENT_CONFIG or ~/.config/vertex-client.toml. Instead of the last two, $VERTEX_CLIENT_URL
    can name one vertex, with $VERTEX_CLIENT_TOKEN or $VERTEX_CLIENT_ADMIN_TOKEN. With `new_tokens`, the clients are
    for creating users, so the API keys that the file names need not exist yet.

    The first use of a cluster creates a user at each vertex. With `only`, just the named vertex is contacted, and the
    clients of the others have no tokens.
    """
    if cluster is not None:
        return _of_cluster(_cluster_file(cluster), only)
    if url := _url_variable(file):
        return {ONLY_VERTEX: _of_variables(url)}
    path = _config_path(file)
    vertices = {}
    for name, table in _tables(path).items():
        with _located(f"{path}: [vertices.{name}]: "):
            vertices[name] = _vertex(path.parent, table, new_tokens)
    return vertices


def token_files(file: Path | None = None) -> dict[str, Path]:
    """Return the `token_file` of each vertex that has one in the TOML file. Raises ConfigError."""
    if _url_variable(file):
        return {}
    path = _config_path(file)
    named = {name: table["token_file"] for name, table in _tables(path).items() if "token_file" in table}
    return {name: path.parent / _path("token_file", each) for name, each in named.items()}


@contextmanager
def _located(place: str = "") -> Iterator[None]:
    """Turn a reader's error into a ConfigError that begins with `place`."""
    try:
        yield
    except (InputError, ConfigError) as error:
        raise ConfigError(f"{place}{error}") from None


def _path(name: str, given: object) -> Path:
    with _located():
        return arguments.file(name, given)


def _config_path(file: Path | None) -> Path:
    return _path("the configuration", file or unquoted(os.environ.get("VERTEX_CLIENT_CONFIG", "")) or DEFAULT)


def _url_variable(file: Path | None) -> str:
    """Return $VERTEX_CLIENT_URL, or empty text if it is not set or the caller has named a file."""
    url = "" if file else unquoted(os.environ.get("VERTEX_CLIENT_URL", ""))
    if url and unquoted(os.environ.get("VERTEX_CLIENT_CONFIG", "")):
        raise ConfigError("both VERTEX_CLIENT_URL and VERTEX_CLIENT_CONFIG are set: unset one of them")
    return url


def _of_variables(url: str) -> Vertex:
    api_key, admin_token = os.environ.get("VERTEX_CLIENT_TOKEN"), os.environ.get("VERTEX_CLIENT_ADMIN_TOKEN")
    if not unquoted(api_key or "") and (api_key is not None or not unquoted(admin_token or "")):
        raise ConfigError("VERTEX_CLIENT_URL is set, but VERTEX_CLIENT_TOKEN is missing or empty: set it to an API key")
    with _located("VERTEX_CLIENT_URL and its tokens: "):
        return Vertex(url, api_key, admin_token)


def _tables(path: Path) -> dict[str, dict[str, Any]]:
    """Read the TOML file, check the names of its fields, and return the table of each vertex."""
    try:
        data = tomllib.loads(read_text(path))
    except InputError as error:
        ways = (
            "a file with --config, or a test cluster with --cluster .cluster. For a single vertex, "
            "set VERTEX_CLIENT_URL"
        )
        advice = "" if os.path.isfile(path) else f". Specify {ways}"
        raise ConfigError(f"{error}{advice}") from None
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(f"{path}: invalid TOML: {error}. Enclose strings in straight single quotes") from None
    except (RecursionError, ValueError):
        raise ConfigError(f"{path}: a value is nested too deeply, or a number is too long: remove it") from None
    tables = data.pop("vertices", None)
    for name, value in data.items():
        _refuse_misplaced(path, name, value)
    if not isinstance(tables, dict) or not tables:
        raise ConfigError(f"{path} has no [vertices.NAME] table: add one for each vertex")
    for name, table in tables.items():
        if not isinstance(table, dict):
            _refuse_misplaced(path, name, table)
            raise ConfigError(
                f"{path}: vertices.{name} is not a table: add a [vertices.{name}] header with its url below"
            )
        _check_fields(f"{path}: [vertices.{name}]", table)
    return tables


def _refuse_misplaced(path: Path, name: str, value: object) -> None:
    """Refuse a field outside the vertices' tables that is meant for the client. Other fields are harmless."""
    inner = value.keys() if isinstance(value, dict) else ()
    if near_miss(name, ["vertices"]) or name.lower() in ("vertex", "vertexes"):
        raise ConfigError(f"{path} has the unknown name {name}: write vertices")
    if "url" in inner:
        raise ConfigError(f"{path}: [{name}] is outside the vertices table: use [vertices.{name}]")
    for each in (name, *inner):
        if field := each if each in FIELDS else near_miss(each, FIELDS):
            raise ConfigError(f"{path}: {each} has no effect there: move {field} into each [vertices.NAME] table")


def _check_fields(place: str, names: Collection[str]) -> None:
    unknown = sorted(set(names) - FIELDS)
    for name in unknown:
        if meant := near_miss(name, FIELDS):
            raise ConfigError(f"{place} has the unknown field {name}: write {meant}")
    if "url" not in names:
        raise ConfigError(f"{place} has no url: add the address of the vertex")
    if unknown:
        known = ", ".join(sorted(FIELDS))
        raise ConfigError(f"{place} accepts only {known}. Remove these unknown fields: {', '.join(unknown)}")
    for kind in ("token", "admin_token"):
        if f"{kind}_env" in names and f"{kind}_file" in names:
            raise ConfigError(f"{place} has both {kind}_env and {kind}_file: remove one of them")


def _vertex(folder: Path, table: Mapping[str, Any], new_tokens: bool) -> Vertex:
    options = {each: table[each] for each in _OPTIONS if each in table}
    if "ca_file" in table:
        options["ca_file"] = folder / arguments.file("ca_file", table["ca_file"])
    admin_token = _token(folder, table, "admin_token")
    try:
        api_key = _token(folder, table, "token")
    except (InputError, ConfigError):
        if not new_tokens:
            raise
        api_key = None
    return Vertex(table["url"], api_key, admin_token, **options)


def _token(folder: Path, table: Mapping[str, Any], kind: str) -> str | None:
    """Read a token from the environment or a file. Return None if the table names neither."""
    if f"{kind}_env" in table:
        variable = str(table[f"{kind}_env"]).strip().removeprefix("$").strip("{}")
        if token := unquoted(os.environ.get(variable, "")):
            return token
        if not re.fullmatch(r"[A-Za-z_]\w*", variable) or LIKE_A_TOKEN.fullmatch(variable):
            raise ConfigError(f"{kind}_env must be the name of a variable that is set, not the token itself")
        raise ConfigError(f"{kind}_env refers to ${variable}, which is not set: set it, or use {kind}_file")
    if f"{kind}_file" in table:
        named = arguments.file(f"{kind}_file", table[f"{kind}_file"])
        if LIKE_A_TOKEN.fullmatch(str(named)) and not os.path.exists(folder / named):
            raise ConfigError(f"{kind}_file must be the name of a file that exists, not the token itself")
        if kind == "token" and not os.path.lexists(folder / named):
            raise ConfigError(
                f"token_file {folder / named} does not exist: create it with `vertex-client users create`"
            )
        with _located(f"{kind}_file: "):
            return read_private(folder / named)
    return None


def read_private(path: Path) -> str:
    """Return the one value in a file. Raises ConfigError if it is empty, or if other users can read it.

    The file's mode doesn't count if other users can't enter a directory above it, such as that of a vertex.
    """
    with _located():
        value = read_value(path)
    reachable = all(folder.stat().st_mode & 0o011 for folder in path.resolve().parents)
    # Windows has no modes. The advice is not `chmod`, because a vertex's containers may have to read this file.
    if os.name == "posix" and path.stat().st_mode & 0o077 and reachable:
        raise ConfigError(
            f"other users can read {path}: use a private copy (install -m 600 {shlex.quote(str(path))} COPY), "
            "or keep the file in a directory with mode 700"
        )
    return value


def write_private(path: Path, text: str) -> None:
    """Write a new file that other users can't read. Raises ConfigError if the file exists already."""
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(text + "\n")
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from error


def example_of(cluster: Path) -> tuple[Vertex, dict[Scheme, str]] | None:
    """Return a client for the owner of a cluster's example keys, and their public keys by scheme. Raises ConfigError.

    The client calls the first vertex. Return None if the cluster has no example keys."""
    path = _cluster_file(cluster)
    with _describing(path):
        described = json.loads(read_text(path))
        first = described["vertices"][0]
        if not (example := described.get("example")):
            return None
        public_keys = {scheme: str(example[scheme]) for scheme in SCHEMES}
        return Vertex(first["url"], example["api_key"]), public_keys


def _cluster_file(cluster: Path) -> Path:
    cluster = _path("cluster", cluster)
    return cluster / "cluster.json" if cluster.is_dir() else cluster


@contextmanager
def _describing(path: Path) -> Iterator[None]:
    """Turn an error in reading a `cluster.json` into a ConfigError."""
    try:
        yield
    except InputError as error:
        raise ConfigError(f"{error}. Start a cluster with `vertex cluster`") from error
    except (ValueError, LookupError, TypeError) as error:
        raise ConfigError(f"{path} does not describe a cluster: use the folder created by `vertex cluster`") from error


def _of_cluster(path: Path, only: str | None) -> dict[str, Vertex]:
    """Return clients of the vertices in a `cluster.json`, each with the admin token and a user's API key."""
    with _describing(path):
        described = json.loads(read_text(path))["vertices"]
        found = {each["name"]: (each["url"], each["admin_token"]) for each in described}
    called = list(found) if only is None else arguments.names([only], found)
    with path.open("rb") as lock:  # two first uses must not both create the user
        if sys.platform != "win32":
            fcntl.flock(lock, fcntl.LOCK_EX)
        api_keys = {
            name: _cluster_user(path.parent, url, admin) for name, (url, admin) in found.items() if name in called
        }
    return {
        name: Vertex(url, api_keys[name], admin) if name in called else Vertex(url)
        for name, (url, admin) in found.items()
    }


def _cluster_user(folder: Path, url: str, admin_token: str) -> str:
    """Read a user's API key from a file in `folder`. If there is none, create the user and the file.

    The file's name contains a hash of the admin token. Each new cluster has another token, so the client doesn't use
    an API key of an earlier cluster."""
    file = folder / f"client-{hashlib.sha256(admin_token.encode()).hexdigest()[:16]}.token"
    if not file.exists():
        with Vertex(url, admin_token=admin_token) as vertex:
            made = vertex.create_user(CLUSTER_USER)
            if not made.api_key:  # the response to a retry has none, and another API key would need two operators
                vertex.delete_user(made.user_id)
                made = vertex.create_user(CLUSTER_USER)
        write_private(file, made.api_key or "")
    return read_private(file)
