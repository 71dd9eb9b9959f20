"""Roles and databases of a cluster. Each vertex gets a copy of one migrated template."""

import secrets
from contextlib import suppress

import psycopg

from cluster import queries
from cluster.embedded import Servers


class Databases:
    """The databases of one cluster. Vertices connect with a role that doesn't own the tables."""

    def __init__(self, servers: Servers, *, suffix: str = "", password: str = "") -> None:
        self._servers = servers
        # A random suffix, because several clusters can share an existing server.
        self._suffix = suffix or secrets.token_hex(4)
        self._template = f"vertex_{self._suffix}_template"
        self._made: set[str] = set()
        self.role = f"vertex_app_{self._suffix}"
        self._password = password or secrets.token_hex(24)

    @property
    def template_url(self) -> str:
        """URL of the template database, for the role that owns and migrates it."""
        return self._servers.database_url(self._template)

    def prepare(self) -> None:
        """Create the application's database role and an empty template database."""
        queries.ensure_role(self._server, self.role, self._password)
        queries.create_database(self._server, self._template)
        self._made.add(self._template)

    def create(self, vertex: str) -> str:
        """Copy the template for a vertex. Return the URL with which the vertex connects."""
        name = self._name(vertex)
        queries.copy_database(self._server, name, source=self._template)
        self._made.add(name)
        return self.app_url(vertex)

    def app_url(self, vertex: str) -> str:
        """Return the URL with which a vertex connects."""
        return self._servers.database_url(self._name(vertex), user=self.role, password=self._password)

    def owner_url(self, vertex: str) -> str:
        """Return the URL of a vertex's database for the role that owns the tables."""
        return self._servers.database_url(self._name(vertex))

    def copy(self, vertex: str, label: str) -> str:
        """Copy a vertex's database, and return the name of the copy. The vertex loses its connections."""
        source = self._name(vertex)
        name = f"{source}_{label}"
        queries.refuse_connections(self._server, source)
        try:
            queries.end_connections(self._server, source)
            queries.copy_database(self._server, name, source=source)
        finally:
            queries.allow_connections(self._server, source)
        self._made.add(name)
        return name

    def put_back(self, vertex: str, copy: str) -> None:
        """Replace a vertex's database by an earlier copy, like a restored backup. The vertex loses its connections."""
        queries.drop_database(self._server, self._name(vertex))
        queries.copy_database(self._server, self._name(vertex), source=copy)
        self._made.add(self._name(vertex))

    def drop_copy(self, copy: str) -> None:
        self._drop(copy)

    def drop(self, vertex: str) -> None:
        self._drop(self._name(vertex))

    def drop_all(self) -> None:
        """Drop all databases of this cluster and its role. Do nothing if the server no longer runs."""
        with suppress(psycopg.OperationalError):
            for name in list(self._made):
                self._drop(name)
            queries.drop_role(self._server, self.role)

    @property
    def _server(self) -> str:
        return self._servers.database_url("postgres")

    def _name(self, vertex: str) -> str:
        return f"vertex_{self._suffix}_{vertex}"

    def _drop(self, name: str) -> None:
        queries.drop_database(self._server, name)
        self._made.discard(name)
