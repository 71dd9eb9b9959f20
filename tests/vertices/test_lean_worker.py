"""A worker holds the shares, so it loads no code that it doesn't need. One that only sends messages holds none."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.vertex import Vertex
from tests.suites.table import CHECKOUT
from tests.vertices.outside import key_state, keygen, new_party, reshared, sign, until, vote

UNWANTED = re.compile(r"console\.|\w+\.views\.|\w+\.urls$|(authlib|wallycore|solders)\b")
MAX_LINES = 90_000


class VerboseVertex(Vertex):
    """A vertex whose worker logs each module that it imports."""

    @property
    def worker_env(self):
        return super().worker_env | {"PYTHONVERBOSE": "1"}


class VerboseCluster(Cluster):
    vertex_type = VerboseVertex


def own_lines(modules):
    """Return the product's lines in these modules. Only workers in tests load the watcher in `tests.locks`."""
    paths = (Path(CHECKOUT, *module.split(".")) for module in modules if not module.startswith("tests"))
    files = (file for path in paths for file in (path.with_suffix(".py"), path / "__init__.py") if file.is_file())
    return sum(len(file.read_bytes().splitlines()) for file in files)


@pytest.fixture(scope="module")
def pair(listener, tmp_path_factory):
    options = {"settings": {"VERTEX_WEBHOOK_HOSTS": listener.host}, "operators": False}
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        VerboseCluster(2, tmp_path_factory.mktemp("lean"), servers=servers, **options) as started,
    ):
        yield started.vertices


def test_worker_loads_no_page_and_no_unused_library_for_a_reshare_and_a_signature(pair):
    parties = [new_party(vertex.url, vertex.admin_token) for vertex in pair]
    keygen(parties, 2)
    new = reshared(parties, 2)
    vote(parties[0], "confirm-deletion")
    until(lambda: [key_state(party, party.key_id) for party in new], ["active"] * 2)
    sign(new)

    log = (pair[0].log_dir / "worker.log").read_text(errors="replace")
    modules = set(re.findall(r"^import '([\w.]+)'", log, re.MULTILINE))
    assert {"mpc.sign", "reshare.engine.executor"} <= modules
    assert not [module for module in modules if UNWANTED.match(module) and not module.startswith("django.")]
    print("lines loaded:", lines := own_lines(modules))
    assert lines <= MAX_LINES


@pytest.mark.long
def test_worker_for_webhooks_alone_needs_no_master_key_and_takes_no_calls(pair, listener, monkeypatch):
    vertex = pair[1]
    user = new_party(vertex.url, vertex.admin_token).user
    hook = user.ok("POST /webhooks", {"url": f"http://{listener.host}/lean"})["webhook_id"]
    monkeypatch.setattr(VerboseVertex, "worker_env", {})
    monkeypatch.setattr(
        VerboseVertex, "command", lambda self, process, argv: [re.sub("^sign,.*,", "", str(each)) for each in argv]
    )
    vertex.worker_mode = "supervised"
    vertex.restart("worker")

    until(lambda: "worker" in str(user.call("GET /health/ready").body), True)
    user.ok(f"POST /webhooks/{hook}/test")

    assert b"webhook.test" in listener.next("/lean").body
    assert not vertex.dead
