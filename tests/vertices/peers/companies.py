"""A cluster of peers, in which a test can move a database's clock, and freeze or kill a process."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any

import psycopg

from cluster.cluster import Cluster
from cluster.peers import wait_for_letterboxes
from cluster.vertex import PROCESSES
from tests.vertices.outside import Caller, keygen, new_party, parallel_map, until
from tests.vertices.peers.wallets import Body, OpenCall, Wallet

NAMES = "abcd"
PEER_TIMEOUT = 4  # seconds. A loaded machine must not look silent, but each silent peer costs a test this time.


class Companies(Cluster):
    """Four vertices. A parameter `names` has one letter for each vertex."""

    def settings_of(self, name: str) -> dict[str, str]:
        """Hide PostgreSQL's functions of the time in a vertex's new database. Their offset is read from a table."""
        with psycopg.connect(self.owner_url(name), autocommit=True) as owner:
            owner.execute("CREATE SCHEMA clock; CREATE TABLE clock.ahead AS SELECT interval '0' AS by")
            for function in ("now", "clock_timestamp", "statement_timestamp"):
                shifted = f"SELECT pg_catalog.{function}() + by FROM clock.ahead"
                signature = f"public.{function}() RETURNS timestamptz LANGUAGE sql SECURITY DEFINER"
                owner.execute(f"CREATE FUNCTION {signature} AS $${shifted}$$")
        self.use_moved_clock(name)
        return {"VERTEX_PEER_TIMEOUT": str(PEER_TIMEOUT), "VERTEX_SWEEP": "0.5"}

    def use_moved_clock(self, name: str) -> None:
        """Let new connections find the clock that tests move. A restored copy of a database lacks this setting."""
        [(database,)] = self.sql(name, "SELECT current_database()")
        self.sql(name, f'ALTER DATABASE "{database}" SET search_path = public, pg_catalog')

    @cached_property
    def admins(self) -> dict[str, Caller]:
        return {vertex.name: Caller(vertex.url, vertex.admin_token) for vertex in self.vertices}

    def sql(self, name: str, statement: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Run a statement in a vertex's database, and return its rows."""
        with psycopg.connect(self.owner_url(name)) as owner:
            if statement.lstrip().startswith("UPDATE peers_activity"):
                owner.execute("LOCK peers_activity IN EXCLUSIVE MODE")  # the sweep locks these rows in another order
            cursor = owner.execute(statement, parameters or None)
            return [] if cursor.description is None else cursor.fetchall()

    def accept(self, name: str, peer: str) -> None:
        """Let a vertex accept the card of another."""
        self.admins[name].ok("POST /peers", {"name": peer, "card": self.admins[peer].ok("GET /card")["card"]})
        wait_for_letterboxes(self, [self.vertex(name)])

    def peer(self, name: str, peer: str) -> dict[str, Any]:
        """Return a vertex's description of one of its peers."""
        return dict(self.admins[name].ok(f"GET /peers/{peer}"))

    def generate(self, names: str, threshold: int, scheme: str = "ed25519") -> Wallet:
        """Generate a key in a room. It has no policies, so no peer may ask for signatures."""
        vertices = [self.vertex(name) for name in names]
        parties = parallel_map(vertices, lambda vertex: new_party(vertex.url, vertex.admin_token, scheme))
        return Wallet(dict(zip(names, parties, strict=True)), keygen(parties, threshold))

    def open(self, wallet: Wallet) -> Wallet:
        """Let all holders of a key ask for any signature, and wait until they know which peer holds which party."""
        wallet.changed.update(wallet.parties)
        wallet.reset_policies()
        for party in wallet.parties.values():
            until(lambda party=party: sorted(party.key["party_names"].values()), sorted(wallet.parties))
        return wallet

    def until_reachable(self, wallet: Wallet, name: str) -> None:
        """Wait until a vertex signs with another holder of a key with threshold 2, each as the initiator."""
        other = next(each for each in wallet.parties if each != name)
        until(lambda: wallet.ask(wallet.body(signers=[name]), other).status, 200)
        until(lambda: wallet.ask(wallet.body(signers=[other]), name).status, 200)

    def forget_failures(self) -> None:
        """Let every vertex choose its peers in the order of their names again. End open decisions and counts."""
        for name in NAMES:
            self.sql(name, "UPDATE peers_activity SET failed_at = NULL, unfinished = 0")
            self.sql(name, "DELETE FROM peers_awaiteddecision")
            self.sql(name, "DELETE FROM keys_rulecount")
            self.sql(name, "UPDATE audit_decision SET state = 'expired' WHERE state IN ('proposed', 'void')")

    def decisions(self, name: str, body: Body) -> dict[str, str]:
        """Return the state of each decision about a request at a vertex, by the decision's id."""
        query = "SELECT id::text, state FROM audit_decision WHERE statement->'request'->>'msg' = %s ORDER BY created_at"
        return dict(self.sql(name, query, body["msg"]))

    def until_decision_is(self, name: str, body: Body, state: str) -> str:
        """Wait until a vertex has exactly one decision about a request, in this state. Return the decision's id."""
        until(lambda: list(self.decisions(name, body).values()), [state])
        return next(iter(self.decisions(name, body)))

    def decide(self, name: str, body: Body, verb: str = "approve") -> None:
        """Wait until a vertex asks its operators about a request, and `approve` or `reject` it."""
        self.admins[name].ok(f"POST /decisions/{self.until_decision_is(name, body, 'proposed')}/{verb}", {})

    def until_waiting(self, call: OpenCall, peers: str) -> None:
        """Wait until a call does nothing but wait for operators, among them those of exactly these peers."""
        query = "SELECT history->>'step', history->'decisions' FROM peers_signingrequest WHERE operation_id = %s"
        until(
            lambda: [(step, sorted(decisions or ())) for step, decisions in self.sql(call.at, query, call.id)],
            [("wait", sorted(peers))],
        )

    def set_clocks(self, names: str, seconds: float) -> None:
        """Let the clocks of these vertices' databases be ahead by so many seconds, until `reset_clocks`."""
        for name in names:
            self.sql(name, "UPDATE clock.ahead SET by = %s * interval '1 second'", seconds)

    def reset_clocks(self) -> None:
        """Set all clocks right, and with them the times about peers that are now in the future."""
        self.set_clocks(NAMES, 0)
        for name in NAMES:
            self.sql(name, "UPDATE peers_activity SET last_contact = now() WHERE last_contact > now()")
            self.sql(name, "UPDATE peers_activity SET ask_at = now() WHERE ask_at > now()")

    @contextmanager
    def frozen(self, name: str, *processes: str) -> Iterator[None]:
        """Stop these processes of a vertex, or all, with SIGSTOP. They continue at the end of the block."""
        children = [self.vertex(name).children[process] for process in processes or PROCESSES]
        for child in children:
            child.send(signal.SIGSTOP)
        try:
            yield
        finally:
            for child in children:
                child.send(signal.SIGCONT)

    @contextmanager
    def stalled(self, name: str) -> Iterator[None]:
        """Let a vertex join rooms but release no signature share, because the release waits for its peers' rows."""
        with psycopg.connect(self.owner_url(name)) as owner:
            owner.execute("SELECT FROM peers_peer FOR NO KEY UPDATE")
            yield

    @contextmanager
    def killed(self, name: str, *processes: str) -> Iterator[None]:
        """Kill these processes of a vertex, or all. They start again at the end of the block."""
        vertex = self.vertex(name)
        for process in processes or PROCESSES:
            vertex.kill(process)
        try:
            yield
        finally:
            for process in processes or PROCESSES:
                vertex.restart(process)
            self.wait_ready()

    @contextmanager
    def stopped(self, name: str) -> Iterator[None]:
        """Press a vertex's emergency stop, until the end of the block."""
        self.admins[name].ok("POST /admin/stop", {"reason": "a test"})
        try:
            yield
        finally:
            self.admins[name].ok("POST /admin/start", {})
