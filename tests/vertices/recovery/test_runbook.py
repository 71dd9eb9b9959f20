"""Tests of each part of docs/recovery.md, and of the errors on the wrong ways beside it."""

import shutil
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import psycopg
import pytest
from coincurve import PublicKey

from cluster.caller import Caller, Refused, new_room
from cluster.cluster import Cluster
from cluster.embedded import open_servers
from cluster.peers import call, introduce, listed, wait_until
from tests.servers import without_embedded_servers
from tests.vertices.recovery.runbook import Reader

pytestmark = pytest.mark.long


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    """The reader, once the peers a, b and c hold `$KEY`, and b has a backup."""
    reader = Reader(tmp_path)
    with ExitStack() as stack:
        servers = stack.enter_context(closing(open_servers(without_embedded_servers(), tmpfs=True)))
        with reader.part("Back up a share"):
            settings = {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": reader.type().strip()}
            cluster = Cluster(3, tmp_path / "run", servers=servers, settings=settings, operators=False)
            reader.cluster = stack.enter_context(cluster)
            introduce(cluster)
            reader.new_key()
            reader.type(fails=True)
            reader.approve()
            reader.type(2)
        yield reader


def assert_signed(reader: Reader, output: str) -> None:
    assert PublicKey(bytes.fromhex(reader.variables["KEY"])).verify(bytes.fromhex(output.split()[-1]), b"hello")


def holders(reader: Reader) -> str:
    key = call(reader.cluster.vertex("a"), f"GET /keys/{reader.variables['KEY']}")
    return "".join(sorted(key["party_names"].values()))


def column(reader: Reader, at: str, query: str) -> list[object]:
    with psycopg.connect(reader.cluster.owner_url(at)) as connection:
        return [row[0] for row in connection.execute(query)]


def test_restored_database_ends_a_finished_move_and_gets_a_lost_share_back(reader: Reader) -> None:
    cluster, b = reader.cluster, reader.cluster.vertex("b")
    quorum = {"key_id": reader.variables["KEY"], "parties": ["a", "b"], "new_threshold": 2}
    with closing(Caller(b.url, reader.token("b"))) as user:
        operation = user.start("/ecdsa/reshare", quorum).rpartition("/")[2]
    wait_until(lambda: any(each["state"] == "proposed" for each in listed(b, "/decisions")), "the decision")
    copy = cluster.databases.copy("b", "nightly")
    reader.run("b", f"vertex-client watch {operation}")
    lost = reader.new_key()

    with reader.part("A lost database"):
        reader.restore_database("b", copy)
        wait_until(lambda: all(column(reader, "b", "SELECT ended_at FROM peers_plan")), "the end of the move")
        assert "reports it as done" in reader.run("b", f"vertex-client watch {operation}", fails=True)
        reported = "SELECT DISTINCT data->>'public_key' FROM audit_event WHERE action = 'share.not_restored'"
        assert column(reader, "b", reported) == [lost]
        call(b, "POST /admin/start", {"reason": "nothing to repeat"})
        reader.run("a", f"vertex-client sign {quorum['key_id']} --message hello --signer b")
        assert "reshare without that vertex" in reader.run("a", "vertex-client refresh $KEY", fails=True)
        reader.type(2)
    assert_signed(reader, reader.run("a", "vertex-client sign $KEY --message hello --signer b"))


@pytest.mark.parametrize("lost", ["keystore", "database"])
def test_vertex_without_its_keystore_or_database_is_replaced(reader: Reader, lost: str) -> None:
    cluster, c = reader.cluster, reader.cluster.vertex("c")
    if lost == "keystore":
        c.stop()
        shutil.rmtree(c.keystore)
        c.restart("worker")
        wait_until(lambda: bool(c.dead), "the worker's end")
        assert "set up a new vertex" in c.dead[0].tail()
    else:
        cluster.databases.create("empty")
        reader.restore_database("c", cluster.databases.copy("empty", "copy"))
        assert "share.not_restored" in column(reader, "c", "SELECT action FROM audit_event")
    with reader.part("A lost keystore"):
        cluster.destroy_vertex("c")
        cluster.add_vertex()
        reader.type(2)
        reader.accept_cards("bd", "da", "db")
    with reader.part("A lost company"):
        assert_signed(reader, reader.type(2))
    assert holders(reader) == "abd"


def test_backup_of_a_share_makes_up_for_a_second_lost_company(reader: Reader) -> None:
    cluster, b = reader.cluster, reader.cluster.vertex("b")
    reader.attach_policy("c", allows=())
    assert "its grant `allows`" in reader.run("c", "vertex-client backup save $KEY c.backup", fails=True)
    for name in "bc":
        cluster.destroy_vertex(name)
    cluster.add_vertex()
    reader.accept_cards("ad", "da")
    refusal = reader.run("a", "vertex-client reshare $KEY --to a d -t 2 --absent b c", fails=True)
    assert "Restore a lost share from its backup" in refusal

    with reader.part("Too few parties are left"):
        reader.set_up_again(b)
        reader.type(2)
        reader.accept_cards("ba", "bd", "db")
        asked = "SELECT named_until FROM peers_activity JOIN peers_peer p ON p.id = peer_id WHERE name = 'b'"
        wait_until(lambda: all(column(reader, "a", asked)), "b's answer that it holds no share")
        reader.type(fails=True)
        reader.type(2)
        reader.attach_policy("b")
        reader.type()
        wait_until(lambda: holders(reader) == "abc", "the name of the restored party")
        for at, other in ("ab", "ba"):
            assert "reshare" in reader.run(at, f"vertex-client sign $KEY --message hello --signer {other}", fails=True)
        in_room = {"key_id": reader.variables["KEY"], **new_room(2)}
        with pytest.raises(Refused, match="reshare the key without it"):
            call(cluster.vertex("b"), "POST /ecdsa/refresh", in_room, token=reader.token("b"))
        assert_signed(reader, reader.type(2))
    assert holders(reader) == "abd"


def make_kit(reader: Reader) -> None:
    """Enrol a custodian for each company, and make `kits.txt`."""
    for owner, name in zip("abc", ("ann", "bob", "eve"), strict=True):
        reader.run(name, f"vertex kit new --key {name}.key")
        key, vertices = {"public_key": reader.variables["MACHINE"]}, reader.cluster.vertices
        challenges = [call(vertex, "POST /custodian-challenges", key)["challenge"] for vertex in vertices]
        (reader.folder / "challenges.txt").write_text("\n".join(challenges))
        codes = reader.run(name, f"vertex kit answer challenges.txt --key {name}.key").splitlines()
        about = {"name": name, "owner": owner, "fingerprint": reader.variables["FINGERPRINT"]}
        for vertex, code in zip(vertices, codes, strict=True):
            call(vertex, "POST /custodians", key | about | {"code": code})
    reader.run("a", "vertex-client kits make $KEY")
    reader.run("a", "vertex-client kits download kits.txt --key $KEY")


def test_key_outlives_two_reshares_and_the_loss_of_all_vertices(reader: Reader) -> None:
    cluster, key, recovered = reader.cluster, reader.variables["KEY"], reader.folder / "recovered"
    derive = "POST /ecdsa/derive-pubkey", {"key_id": key, "derivation_path": [0, 7]}
    child = call(cluster.vertex("a"), *derive, token=reader.token("a"))
    make_kit(reader)
    (reader.folder / "b.backup").unlink()
    for quorum in ("a b", "a b c"):
        reader.run("a", f"vertex-client reshare $KEY --to {quorum} -t 2")
    for at in "ab":
        reader.run(at, save := f"vertex-client backup save $KEY {at}.backup", fails=True)
        reader.approve()
        reader.run(at, save)
    for vertex in (lost := list(cluster.vertices)):
        cluster.destroy_vertex(vertex.name)

    with reader.part("All vertices are lost"):
        reader.type()
    with reader.part("With backups of shares"):
        reader.type(3)
    from_backups = recovered.rename(reader.folder / "from backups")
    with reader.part("With a kit"):
        reader.type(3)
    assert (recovered / key / "key.json").read_text() == (from_backups / key / "key.json").read_text()
    with reader.part("Use the key"):
        reader.set_up_again(*lost)
        assert_signed(reader, reader.type(2))
    assert call(cluster.vertex("a"), *derive, token=reader.token("a")) == child
