"""Tests of silent faults. Vertex a keeps its keys in Vault and runs on two hosts, and both vertices use two relays."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from itertools import product, starmap
from urllib.parse import urlsplit

import pytest

from cluster.caller import Refused, all_at_once, new_room
from cluster.distant import DATABASE_ADDRESS, DATABASE_NAME, POSTGRES_PORT, TLS_PORT, DistantCluster
from cluster.hosts import SERVERS
from cluster.peers import allow, call, introduce, make_key, wait_for_names, wait_until
from cluster.rundir import RunDir
from cluster.vault import Vault
from tests.drill.site import Replica, configure
from tests.vaults import need_vault

DELAY = 40  # ms
PATIENCE = 120


class Companies(DistantCluster):
    def settings_of(self, name):
        settings = super().settings_of(name)
        if name != "a":
            return settings
        vault = self._stack.enter_context(closing(Vault(self.run_dir / "vault", "file")))
        vault.mount()
        self.vault_port = urlsplit(vault.url).port
        return settings | vault.role(name) | {"VERTEX_VAULT_URL": f"http://{SERVERS}:{self.vault_port}"}

    def prepare(self):
        self.a, self.b = self.vertices
        self.hosts_of_a = [self.a, self.add_replica(self.a)]
        introduce(self)
        self.shares = make_key(self.vertices)
        for share in self.shares:
            allow(share, ["a", "b"], {}, sign_anything=True)
            wait_for_names(share)
        self.change_delay(DELAY)

    def relay_server(self, number=0):
        return self.proxies[self.relays[number].name].address, TLS_PORT

    def sign(self, *shares):
        """Sign through one vertex, or in a room of the default relay."""
        body = {"msg": "00", "hash_algo": "sha256", **(new_room(2) if len(shares) > 1 else {})}
        with ThreadPoolExecutor(len(shares)) as pool:
            calls = [
                partial(call, each.vertex, "POST /ecdsa/sign", body | {"key_id": each.key_id}, token=each.api_key)
                for each in shares
            ]
            assert len(set(map(str, all_at_once(pool, calls)))) == 1

    def signs(self, *shares):
        try:
            self.sign(*shares)
        except Refused:
            return False
        return True

    def use_every_way(self):
        """Sign in each way and generate a key, through each host of a. Raise Refused if a request fails."""
        for vertex in self.hosts_of_a:
            own, other = replace(self.shares[0], vertex=vertex), self.shares[1]
            for shares in [(own,), (other,), (own, other)] * 2:
                self.sign(*shares)
            make_key([vertex, self.b], "ed25519")


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    need_vault()
    with Companies(2, tmp_path_factory.mktemp("network"), relays=2, operators=False) as cluster:
        cluster.prepare()
        yield cluster


@pytest.fixture
def cluster(running):
    """The cluster, once all its processes work. They must survive the test."""
    everybody = [*running.hosts_of_a, running.b]
    processes = list(product(everybody, ("worker", "listen")))
    wait_until(lambda: not any(starmap(is_yielding, processes)), "the end of a fault", patience=PATIENCE)
    wait_until(lambda: all(vertex.ready for vertex in everybody), "readiness", every=0.5, patience=PATIENCE)
    yield running
    assert [child.name for vertex in everybody for child in vertex.dead] == []


def log_of(vertex, process):
    return (vertex.log_dir / f"{process}.log").read_text()


def is_yielding(vertex, process):
    log = log_of(vertex, process)
    return log.rfind("process_yields") > log.rfind("process_resumes")


def test_twenty_forgotten_connections_cost_a_signature_at_most_one_timeout(cluster):
    hosts, server = [vertex.host for vertex in cluster.hosts_of_a], cluster.relay_server()

    def open_connections():
        with ThreadPoolExecutor(16) as pool:
            all_at_once(pool, [partial(cluster.sign, *cluster.shares)] * 16)
        return sum(len(host.ports_to(*server)) for host in hosts) >= 20

    def failures():
        return sum(log_of(vertex, "worker").count("is not responding") for vertex in cluster.hosts_of_a)

    def has_closed_them(host):
        return set(forgotten[host.name]).isdisjoint(host.ports_to(*server))

    wait_until(open_connections, "twenty connections")
    before, forgotten = failures(), {host.name: host.ports_to(*server) for host in hosts}
    with ExitStack() as faults:
        for host in hosts:
            faults.enter_context(cluster.network.cut(host, *server, only=forgotten[host.name]))
        cluster.sign(*cluster.shares)
        wait_until(lambda: all(map(has_closed_them, hosts)), "the end of all forgotten connections")
        cluster.use_every_way()
    assert failures() - before <= 1


@pytest.mark.parametrize("number", [0, 1], ids=["first host", "second host"])
@pytest.mark.parametrize("part", ["relays", "vault"])
def test_no_request_fails_after_the_other_host_has_taken_over(cluster, part, number):
    lost, healthy = cluster.hosts_of_a[number], cluster.hosts_of_a[1 - number]
    servers = [(SERVERS, cluster.vault_port)] if part == "vault" else map(cluster.relay_server, (0, 1))
    with ExitStack() as faults:
        for server in servers:
            faults.enter_context(cluster.network.cut(lost.host, *server))
        for process in ("worker", "listen") if part == "relays" else ("worker",):
            wait_until(partial(is_yielding, lost, process), f"the takeover of {process}", patience=PATIENCE)
        wait_until(partial(cluster.signs, cluster.shares[1]), "the end of the takeover")
        cluster.use_every_way()
        assert (is_yielding(healthy, "worker"), is_yielding(healthy, "listen")) == (False, False)


def test_vertex_without_a_replica_names_the_relay_when_it_is_cut_off(cluster):
    with ExitStack() as faults:
        for number in (0, 1):
            faults.enter_context(cluster.network.cut(cluster.b.host, *cluster.relay_server(number)))
        token = cluster.shares[1].api_key
        wait_until(lambda: not cluster.b.ready, "a failed probe", every=1)
        with pytest.raises(Refused, match="relay"):
            call(cluster.b, "POST /create-room", {"room_size": 2}, token=token)
        assert (is_yielding(cluster.b, "worker"), is_yielding(cluster.b, "listen")) == (False, False)


def test_no_signature_fails_while_one_of_two_relays_is_silent(cluster):
    for number in (0, 1):
        with ExitStack() as faults:
            for vertex in (*cluster.hosts_of_a, cluster.b):
                faults.enter_context(cluster.network.cut(vertex.host, *cluster.relay_server(number)))
            for share in cluster.shares * 4:
                cluster.sign(share)
            assert cluster.a.ready


def test_vertices_follow_a_relay_whose_name_moves_to_another_host(cluster):
    old = cluster.relay_server()
    cluster.add_proxy(cluster.relay)
    with ExitStack() as faults:
        for vertex in (*cluster.hosts_of_a, cluster.b):
            faults.enter_context(cluster.network.cut(vertex.host, *old))
        cluster.sign(*cluster.shares)
        cluster.use_every_way()


def test_vertices_follow_a_promoted_database_while_the_old_one_is_silent(cluster, request):
    folder, address = RunDir(tmpfs=False), "10.99.0.3"
    request.addfinalizer(folder.remove)
    standby = Replica(folder, cluster.servers.postgres)
    standby._settings = {**standby._settings, "listen_addresses": address}
    request.addfinalizer(standby.abandon)
    # The old primary would wait for its replica when the cluster drops its databases.
    request.addfinalizer(partial(configure, cluster.servers.postgres, "synchronous_standby_names", ""))
    standby.start()
    with ExitStack() as faults:
        for vertex in (*cluster.hosts_of_a, cluster.b):
            faults.enter_context(cluster.network.cut(vertex.host, DATABASE_ADDRESS, POSTGRES_PORT))
        wait_until(lambda: not cluster.a.ready, "a failed probe")
        standby.promote()
        cluster.network.name(address, DATABASE_NAME)
        everybody = (*cluster.hosts_of_a, cluster.b)
        wait_until(lambda: all(vertex.ready for vertex in everybody), "readiness", every=0.5, patience=PATIENCE)
        wait_until(partial(cluster.signs, cluster.shares[1]), "the first signature", patience=PATIENCE)
        cluster.use_every_way()
