"""A test of vertices whose keystores are in a real Vault."""

from contextlib import closing

import pytest
import redis

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.process import python
from cluster.vault import Vault
from cluster.vertex import WORKER, Vertex
from tests.vaults import need_vault
from tests.vertices.outside import key_state, keygen, new_party, reshared, sign, states, until, vote

pytestmark = pytest.mark.long

SECOND = "second worker"


class VertexInVault(Vertex):
    """A vertex whose workers have no keystore directory. Each has a home and a temporary folder of its own."""

    @property
    def worker_env(self):
        return self._env() | {"VERTEX_MASTER_KEY": self.master_key, **self.disk(WORKER)}

    def disk(self, worker):
        (folder := self.directory / worker).mkdir(exist_ok=True)
        return {"HOME": str(folder), "TMPDIR": str(folder)}

    def start_second_worker(self):
        celery = python("-m", "celery", "-A", "vertex", "worker", "-P", "threads", "-c", "16", "-n", "second@%h")
        self._spawn(SECOND, [*celery, "-Q", "sign,protocol,life,webhooks"], env=self.worker_env | self.disk(SECOND))


def workers_of(vertex):
    """Return the number of workers that wait for tasks."""
    with redis.Redis.from_url(vertex.redis_url) as client:
        database = str(client.connection_pool.connection_kwargs["db"])
        return sum(each["db"] == database and each["cmd"] == "brpop" for each in client.client_list())


@pytest.fixture
def vaults(tmp_path):
    need_vault()
    with closing(Vault(tmp_path / "raft", "raft")) as raft, closing(Vault(tmp_path / "file", "file")) as file:
        raft.mount()
        file.mount()
        yield {"a": raft, "b": file}


def test_two_workers_without_a_shared_disk_generate_sign_and_reshare(vaults, tmp_path):
    class InVault(Cluster):
        vertex_type = VertexInVault

        def settings_of(self, name):
            return vaults[name].role(name)

    def keys_in_vault():
        return [
            set(vault.root.request("LIST", "vertex-transit/keys").json()["data"]["keys"]) for vault in vaults.values()
        ]

    with closing(EmbeddedServers(tmpfs=True)) as servers, InVault(2, tmp_path / "run", servers=servers) as cluster:
        parties = [new_party(vertex.url, vertex.admin_token) for vertex in cluster.vertices]
        public = keygen(parties, 2)
        before = keys_in_vault()
        for vertex in cluster.vertices:
            vertex.kill(WORKER)
            vertex.start_second_worker()
        sign(parties)  # with shares that only the first workers have seen

        for vertex in cluster.vertices:
            vertex.restart(WORKER)
        until(lambda: [workers_of(vertex) for vertex in cluster.vertices], [2, 2])
        new = reshared(parties, 2)
        for party in parties:
            vote(party, "confirm-deletion")
        until(lambda: states(parties), ["clean"] * 2)
        assert [key_state(party, party.key_id) for party in parties] == ["erased"] * 2
        assert all(len(old - now) >= 2 for old, now in zip(before, keys_in_vault(), strict=True)), "share and pair"
        for vertex in cluster.vertices:
            vertex.kill(SECOND)
        sign(new)
        assert {party.key["public_key"] for party in new} == {public}
        assert not any(path for vertex in cluster.vertices for path in vertex.keystore.iterdir())
