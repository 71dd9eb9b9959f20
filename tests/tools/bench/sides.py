"""The sides of a comparison. Each is a cluster of four peers, whose statements and CPU time are counted separately."""

import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

import psycopg

from cluster.caller import Party, Refused, User
from cluster.cluster import Cluster
from cluster.peers import introduce
from tests.tools.bench import queries
from tests.tools.bench.processes import children, descendants
from tests.tools.bench.reshare import wait_for_shares
from tests.tools.bench.rest import Bench, NewQuorum, confirm

PARTIES = 4


@dataclass(frozen=True)
class Usage:
    """What a side has used in some time: its vertices' statements, and the CPU seconds of all its processes."""

    seconds: float
    statements: float
    cpu: float

    def __sub__(self, before: "Usage") -> "Usage":
        return Usage(self.seconds - before.seconds, self.statements - before.statements, self.cpu - before.cpu)

    def over(self, seconds: float) -> "Usage":
        """Return the usage at the same rate over another time."""
        return Usage(seconds, self.statements * seconds / self.seconds, self.cpu * seconds / self.seconds)


@dataclass(frozen=True, eq=False)
class Side:
    """A running cluster. `roots` are the ids of the processes that were started for it."""

    cluster: Cluster
    databases: list[queries.Connection]
    users: list[User]
    pool: ThreadPoolExecutor
    roots: set[int]

    def usage(self) -> Usage:
        """Return the usage since an arbitrary moment."""
        statements = sum(queries.statements_of(database, self.cluster.databases.role) for database in self.databases)
        return Usage(time.monotonic(), statements, sum(process.cpu for process in descendants(self.roots)))

    def bench(self, scheme: str = "ed25519") -> Bench:
        return Bench(self.users, self.pool, scheme)

    def prepare(self, holders: list[Party], scheme: str = "ed25519") -> NewQuorum:
        """Return the approved quorum in which the fourth vertex replaces the third holder."""
        self._wait_until_active(holders)
        return self.bench(scheme).prepare_reshare(holders, threshold=2)

    def deal(self, holders: list[Party], scheme: str = "ed25519", prepared: NewQuorum | None = None) -> None:
        """Replace the third holder by the fourth vertex, and wait until the holders can vote."""
        self.bench(scheme).reshare(holders, prepared or self.prepare(holders, scheme))
        wait_for_shares(queries.has_open_reshare, self.databases, [party.key_id for party in holders])

    def abort(self, holders: Sequence[Party]) -> None:
        """Let the holders reject their open reshare, and wait for the abort."""
        for party, route in self._routes(holders):
            with suppress(Refused):  # the last one may have followed the others already
                party.at.admin.post(f"{route}/abort", {})
        self._wait_until_active(holders)

    def complete(self, holders: Sequence[Party]) -> None:
        """Let two holders confirm their open reshare, and wait until it is clean."""
        for party, route in self._routes(holders)[:2]:
            confirm(party, route)
        wait_for_shares(queries.is_clean, self.databases, [party.key_id for party in holders])

    def _wait_until_active(self, holders: Sequence[Party]) -> None:
        wait_for_shares(queries.is_active, self.databases, [party.key_id for party in holders])

    def _routes(self, holders: Sequence[Party]) -> list[tuple[Party, str]]:
        pairs = zip(holders, self.databases, strict=False)
        return [(party, f"/reshares/{queries.open_reshare(database, party.key_id)}") for party, database in pairs]


@contextmanager
def started(cluster: Cluster, pool: ThreadPoolExecutor) -> Iterator[Side]:
    """Run a cluster whose servers count statements, and make its vertices peers."""
    others = children()
    with cluster, ExitStack() as stack:
        urls = [cluster.owner_url(vertex.name) for vertex in cluster.vertices]  # the owner's statements don't count
        databases = [stack.enter_context(psycopg.connect(url, autocommit=True)) for url in urls]
        for database in databases:
            queries.install_statement_statistics(database)
        introduce(cluster)
        yield Side(cluster, databases, list(map(User.at, cluster.vertices)), pool, children() - others)
