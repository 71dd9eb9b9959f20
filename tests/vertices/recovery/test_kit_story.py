"""The story of a kit as the manual tells it: from three custodians without keys to the private key."""

import json
from contextlib import closing

import pytest
from coincurve import PrivateKey

from cluster.demo.console import Operator, _Page
from cluster.embedded import open_servers
from tests.servers import without_embedded_servers
from tests.vertices.outside import until
from tests.vertices.recovery.companies import Companies
from tests.vertices.recovery.runbook import Reader

pytestmark = pytest.mark.long
CUSTODIANS = ("ann", "bob", "eve")


class CountingReader(Reader):
    commands = 0

    def run(self, *arguments, **options):
        self.commands += 1
        return super().run(*arguments, **options)


def approve_everywhere(reader):
    typed = {f"{name}-fingerprint": reader.variables[name.upper()] for name in CUSTODIANS}
    answer = {"decision": "confirm", "reason": "called them"} | {f"{name}-owner": "on" for name in CUSTODIANS}
    for people in map(reader.cluster.people, "abc"):
        decision, vertex = people.next_decision("kit")["decision_id"], people.vertex
        for person, entered in (
            (Operator(vertex), typed | {"password": vertex.admin_password}),
            (people.approver, {"password": vertex.approver_password}),
        ):
            shown = person._client.get(f"/console/audit/decision/{decision}/change/")
            person._client.post(shown.url, data=_Page(shown.text).forms["decide"] | answer | entered)
        assert people.call(f"GET /decisions/{decision}")["state"] == "taken"


def test_thirteen_commands_and_one_decision_at_each_vertex_give_the_private_key(tmp_path):
    reader = CountingReader(tmp_path)
    with (
        closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers,
        Companies(3, tmp_path / "run", servers=servers) as cluster,
    ):
        reader.cluster = cluster
        cluster.accept_cards("ab", "ac", "ba", "bc", "ca", "cb")
        cluster.people("a").set_default_policy()
        key = reader.new_key()
        reader.commands, [began] = 0, cluster.column("a", "SELECT now()")
        with reader.part("Make a kit", "kits"):
            for name in map(str.upper, CUSTODIANS):
                public, fingerprint = (line.split()[-1] for line in reader.type().splitlines())
                reader.variables |= {f"{name}_PUBLIC": public, name: fingerprint}
            reader.type(meanwhile=lambda: approve_everywhere(reader))
            reader.type(5)
        for name in "abc":
            assert cluster.column(name, f"SELECT kind FROM audit_decision WHERE created_at > '{began}'") == ["kit"]
        until(lambda: cluster.people("c").call(f"GET /keys/{key}/ledger")["kits"][0]["protects"], True)
    with reader.part("All vertices are lost"):
        reader.type()
    with reader.part("With a kit"):
        reader.type(3)
    recovered = json.loads((tmp_path / "recovered" / key / "key.json").read_text())
    assert PrivateKey.from_hex(recovered["private_key"]).public_key.format().hex() == key
    assert reader.commands == 13
