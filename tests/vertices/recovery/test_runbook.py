"""Tests of the parts of docs/run/recovery.md that test_story.py leaves out, and of the errors on the wrong ways."""

import shutil
from contextlib import closing

import pytest
from coincurve import PublicKey

from cluster.caller import Caller, Refused, new_room
from cluster.peers import call, listed, wait_until
from tests.vertices.recovery.runbook import Reader

pytestmark = pytest.mark.long


def assert_signed(reader: Reader, output: str) -> None:
    assert PublicKey(bytes.fromhex(reader.variables["KEY"])).verify(bytes.fromhex(output.split()[-1]), b"hello")


def holders(reader: Reader) -> str:
    key = call(reader.cluster.vertex("a"), f"GET /keys/{reader.variables['KEY']}")
    return "".join(sorted(key["party_names"].values()))


def test_restored_database_ends_a_finished_move_and_gets_a_lost_share_back(reader: Reader) -> None:
    cluster, b = reader.cluster, reader.cluster.vertex("b")
    quorum = {"key_id": reader.variables["KEY"], "parties": ["a", "b"], "new_threshold": 2}
    with closing(Caller(b.url, cluster.people("b").api_key)) as user:
        operation = user.start("/ecdsa/reshare", quorum).rpartition("/")[2]
    wait_until(lambda: any(each["state"] == "proposed" for each in listed(b, "/decisions")), "the decision")
    copy = cluster.databases.copy("b", "nightly")
    reader.run("b", f"vertex-client watch {operation}")
    lost = reader.new_key()

    with reader.part("A lost database"):
        cluster.restore_database("b", copy)
        wait_until(lambda: all(cluster.column("b", "SELECT ended_at FROM peers_plan")), "the end of the move")
        assert "reports it as done" in reader.run("b", f"vertex-client watch {operation}", fails=True)
        cluster.people("b").call("POST /admin/start", {"reason": "nothing to repeat"})
        cluster.approve_all()
        reader.run("a", f"vertex-client sign {quorum['key_id']} --message hello --signer b")
        reader.sign("a", "b", fails=True)
        cluster.people("b").attach_policy(lost)
        cluster.approve_all()
    assert_signed(reader, reader.sign("a", "b"))
    reader.run("a", "vertex-client reshare $KEY --to a b -t 2")


def test_holder_whose_share_is_missing_leaves_and_joins_again(reader: Reader) -> None:
    cluster, b = reader.cluster, reader.cluster.vertex("b")
    [data_key] = cluster.column("b", "SELECT data_key FROM keys_keyshare WHERE state = 'active'")
    (b.keystore / "keys" / data_key).unlink()
    reader.sign("a", "b", fails=True)
    wait_until(lambda: any(cluster.column("b", "SELECT suspended FROM keys_keyshare")), "the alarm")
    reader.run("a", "vertex-client reshare $KEY --to a b c -t 2", fails=True)
    reader.run("a", "vertex-client reshare $KEY --to a c -t 2 --absent b")
    reader.run("a", "vertex-client reshare $KEY --to a b c -t 2")
    assert_signed(reader, reader.sign("a", "b"))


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
        cluster.restore_database("c", cluster.databases.copy("empty", "copy"))
        assert "share.row_restored" in cluster.column("c", "SELECT action FROM audit_event")
    cluster.destroy_vertex("c")
    with reader.part("Record the loss"):
        reader.type()
    with reader.part("Add the new peer"):
        cluster.add_vertex()
        reader.type(2)
        cluster.accept_cards("bd", "da", "db")
    with reader.part("Reshare the keys"):
        reader.type()
    with reader.part("Finish"):
        assert_signed(reader, reader.type())
        reader.type()
    assert holders(reader) == "abd"


def test_wrong_ways_after_a_second_lost_company_name_the_right_one(reader: Reader) -> None:
    cluster, b, key = reader.cluster, reader.cluster.vertex("b"), reader.variables["KEY"]
    assert "backup in `allows`" in reader.run("c", "vertex-client backup save $KEY c.backup", fails=True)
    for name in "bc":
        cluster.destroy_vertex(name)
    cluster.add_vertex()
    cluster.accept_cards("ad", "da")
    refusal = reader.run("a", "vertex-client reshare $KEY --to a d -t 2 --absent b c", fails=True)
    assert "Restore a lost share" in refusal

    with reader.part("Restore a share"):
        cluster.set_up_again(b)
        reader.type(2)
        cluster.accept_cards("ba")
        asked = "SELECT named_until FROM peers_activity JOIN peers_peer p ON p.id = peer_id WHERE name = 'b'"
        wait_until(lambda: all(cluster.column("a", asked)), "b's answer that it holds no share")
        reader.type(fails=True)
        reader.type(2)
        cluster.people("b").attach_policy(key)
        reader.type(2)
    wait_until(lambda: holders(reader) == "abc", "the name of the restored party")
    for at, other in ("ab", "ba"):
        assert "reshare" in reader.sign(at, other, fails=True)
    in_room = {"key_id": key, **new_room(2)}
    with pytest.raises(Refused, match="reshare the key without it"):
        call(cluster.vertex("b"), "POST /ecdsa/refresh", in_room, token=cluster.people("b").api_key)


def make_kit(reader: Reader) -> None:
    """Enrol a custodian for each company, and make `kits.txt`."""
    for owner, name in zip("abc", ("ann", "bob", "eve"), strict=True):
        reader.run(name, f"vertex kit new --key {name}.key")
        key, companies = {"public_key": reader.variables["MACHINE"]}, list(map(reader.cluster.people, "abc"))
        challenges = [people.call("POST /custodian-challenges", key)["challenge"] for people in companies]
        (reader.folder / "challenges.txt").write_text("\n".join(challenges))
        codes = reader.run(name, f"vertex kit answer challenges.txt --key {name}.key").splitlines()
        about = {"name": name, "owner": owner, "fingerprint": reader.variables["FINGERPRINT"]}
        for people, code in zip(companies, codes, strict=True):
            people.call("POST /custodians", key | about | {"code": code})
    reader.run("a", "vertex-client kits make $KEY")
    reader.run("a", "vertex-client kits download kits.txt --key $KEY")


def test_key_outlives_two_reshares_and_the_loss_of_all_vertices(reader: Reader) -> None:
    cluster, key, recovered = reader.cluster, reader.variables["KEY"], reader.folder / "recovered"
    derive = "POST /ecdsa/derive-pubkey", {"key_id": key, "derivation_path": [0, 7]}
    child = call(cluster.vertex("a"), *derive, token=cluster.people("a").api_key)
    make_kit(reader)
    (reader.folder / "b.backup").unlink()
    for quorum in ("a b", "a b c"):
        reader.run("a", f"vertex-client reshare $KEY --to {quorum} -t 2")
    cluster.people("a").back_up(key, reader.folder / "a.backup")
    with reader.part("Back up with the client"):
        reader.type(fails=True)
        reader.type()
    for name in "ab":
        (reader.folder / f"{name}-backups").mkdir()
        shutil.move(reader.folder / f"{name}.backup", reader.folder / f"{name}-backups")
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
        cluster.set_up_again(*lost)
        assert_signed(reader, reader.type(2))
    assert call(cluster.vertex("a"), *derive, token=cluster.people("a").api_key) == child
