"""The client's configuration: a TOML file, or the `cluster.json` that `vertex cluster` writes.

The TOML file has a table for each vertex. It says where the tokens are, but doesn't contain them:

[vertices.a]
url = "https://a.example.org"
token_env = "VERTEX_A_TOKEN"          # or token_file = "a.token", relative to this file
admin_token_env = "VERTEX_A_ADMIN"    # or admin_token_file; for the commands users, confirm and abort
"""

import hashlib
import json
import os
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from vertex_client.vertex import Vertex

FOLDER = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
DEFAULT = FOLDER / "vertex-client.toml"
CLUSTER_USER = "vertex-client"
FIELDS = frozenset({"url", "token_env", "token_file", "admin_token_env", "admin_token_file", "allow_http", "timeout"})


class ConfigError(Exception):
    """A configuration that can't be used. The message says what to do."""


def load(file: Path | None = None, cluster: Path | None = None) -> dict[str, Vertex]:
    """Return clients of the configured vertices, by name. Raises ConfigError.

    `cluster` is the folder of `vertex cluster`, or the file `cluster.json` in it. If `cluster` is None, a TOML file is
    read: `file`, $VERTEX_CLIENT_CONFIG or ~/.config/vertex-client.toml.
    """
    if cluster is not None:
        return _of_cluster(cluster / "cluster.json" if cluster.is_dir() else cluster)
    return _of_file(file or Path(os.environ.get("VERTEX_CLIENT_CONFIG") or DEFAULT))


def _of_file(path: Path) -> dict[str, Vertex]:
    try:
        data = tomllib.loads(path.read_text())
    except OSError as error:
        raise ConfigError(
            f"{path}: {error.strerror}. Name a file with --config, or a test cluster with --cluster .cluster"
        ) from error
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(f"{path}: {error}") from error
    tables = data.get("vertices")
    if not isinstance(tables, dict) or not tables:
        raise ConfigError(f"{path} has no [vertices.NAME] table: add one for each vertex")
    return {name: _vertex(path, name, table) for name, table in tables.items()}


def _vertex(path: Path, name: str, table: Any) -> Vertex:
    if not isinstance(table, dict) or not isinstance(table.get("url"), str):
        raise ConfigError(f"{path}: [vertices.{name}] has no url: add the address of the vertex")
    if unknown := sorted(table.keys() - FIELDS):
        raise ConfigError(f"{path}: [vertices.{name}] has unknown fields, remove them: {', '.join(unknown)}")
    options = {each: table[each] for each in ("allow_http", "timeout") if each in table}
    try:
        return Vertex(table["url"], _token(path, table, "token"), _token(path, table, "admin_token"), **options)
    except ValueError as error:
        raise ConfigError(f"{path}: [vertices.{name}]: {error}") from error


def _token(path: Path, table: Mapping[str, Any], kind: str) -> str | None:
    """Read a token from the environment or a file. Return None if the table names neither."""
    if variable := table.get(f"{kind}_env"):
        if not os.environ.get(variable):
            raise ConfigError(f"{path} takes a token from ${variable}, which is not set: set it, or use {kind}_file")
        return os.environ[variable]
    if file := table.get(f"{kind}_file"):
        return read_private(path.parent / file)
    return None


def read_private(path: Path) -> str:
    """Return the text of a file. Raises ConfigError if other users can read the file."""
    try:
        if path.stat().st_mode & 0o077:
            raise ConfigError(f"other users can read {path}: chmod 600 {path}")
        return path.read_text().strip()
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from error


def write_private(path: Path, text: str) -> None:
    """Write a new file that other users can't read. Raises ConfigError if the file exists already."""
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(text + "\n")
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from error


def _of_cluster(path: Path) -> dict[str, Vertex]:
    """Return clients of the vertices in a `cluster.json`, each with the admin token and a user's API key."""
    try:
        described = json.loads(path.read_text())["vertices"]
        found = {each["name"]: (each["url"], each["admin_token"]) for each in described}
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}. Start a cluster with `vertex cluster`") from error
    except (ValueError, KeyError, TypeError) as error:
        raise ConfigError(f"{path} does not describe a cluster: name the folder of `vertex cluster`") from error
    return {name: Vertex(url, _cluster_user(path.parent, url, admin), admin) for name, (url, admin) in found.items()}


def _cluster_user(folder: Path, url: str, admin_token: str) -> str:
    """Read a user's API key from a file in `folder`. If there is none, create the user and the file.

    The file's name contains a hash of the admin token. Each new cluster has another token, so the client doesn't use
    an API key of an earlier cluster."""
    file = folder / f"client-{hashlib.sha256(admin_token.encode()).hexdigest()[:16]}.token"
    if not file.exists():
        with Vertex(url, admin_token=admin_token) as vertex:
            made = vertex.create_user(CLUSTER_USER)
            # If the client had to repeat `create_user`, the answer contains no API key. Then request a new one.
            api_key = made.api_key or vertex.generate_api_key(made.user_id).api_key
        write_private(file, api_key or "")
    return read_private(file)
