"""Tests of the making of recovery kits on real vertices."""

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import psycopg
import pytest
from vertex_client import Vertex

from cluster.peers import VertexShare, approve_plan, listed, make_key, new_user, wait_for_names
from mpc.kit.parts import verified
from mpc.kit.recovery import open_piece, recover
from tests.mpc.kits import custodian_key
from tests.peers.kits.made import enrolment, public
from tests.vertices import kits
from tests.vertices.outside import Caller, until
from tests.vertices.peers.companies import Companies
from tests.vertices.python_client import command
from vertex.kits.custodians import fingerprint, public_text
from vertex.kits.files import KIT, blocks_at, blocks_in

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def enrolled(cluster: Companies) -> Iterator[None]:
    for number, name in enumerate("abc", 1):
        kits.enrol(cluster.vertices[:3], f"safe{number}", name, custodian_key(number))
    yield
    for admin in cluster.admins.values():
        for each in admin.ok("GET /custodians")["results"]:
            admin.ok(f"DELETE /custodians/{each['name']}")


class Owner(Caller):
    """A user at a, with a new 2-of-3 key of each scheme."""

    def __init__(self, cluster: Companies, *schemes: str) -> None:
        tokens = [new_user(vertex) for vertex in cluster.vertices[:3]]
        super().__init__(cluster.vertices[0].url, tokens[0])
        self.cluster = cluster
        self.shares: list[VertexShare] = [make_key(cluster.vertices[:3], each, api_keys=tokens)[0] for each in schemes]
        for share in self.shares:
            wait_for_names(share)

    def ask(self, approving: str) -> None:
        begun = self.call("POST /kits", {"all_keys": True}).body
        assert "plan_ids" in begun, begun
        self.operation, [self.plan] = begun["operation_id"], begun["plan_ids"]
        self.approve(approving)

    def approve(self, names: str) -> None:
        for name in names:
            until(partial(approve_plan, self.cluster.vertex(name), self.plan), True)

    def outcome(self) -> dict:
        until(lambda: self.ok(f"GET /operations/{self.operation}")["state"] == "pending", False, 240)
        ended = self.ok(f"GET /operations/{self.operation}")
        return ended["result"] or ended["error"]

    def recorded(self, name: str) -> set[str]:
        """Return the ids of the first key's kits in a vertex's ledger."""
        key = bytes.fromhex(self.shares[0].public_key)
        return {each for (each,) in self.cluster.sql(name, "SELECT id FROM audit_kit WHERE public_key = %s", key)}


def test_kits_of_all_schemes_need_every_vertex_and_give_back_the_keys(cluster: Companies, tmp_path: Path) -> None:
    user, c = Owner(cluster, "ed25519", "ecdsa", "bip340"), cluster.admins["c"]
    c.ok("DELETE /custodians/safe2")
    user.ask("")
    assert f"c has not enrolled the custodian {fingerprint(public(2))}" in user.outcome()["err_msg"]
    challenge = c.ok("POST /custodian-challenges", {"public_key": public_text(public(2))})["challenge"]
    c.ok("POST /custodians", enrolment(2, challenge))

    user.ask("ab")
    until(lambda: any(each["subject"] == user.plan for each in listed(cluster.vertex("c"), "/decisions")), True)
    [decision] = (each for each in listed(cluster.vertex("c"), "/decisions") if each["subject"] == user.plan)
    c.ok(f"POST /decisions/{decision['decision_id']}/reject", {})
    assert "operators of c rejected" in user.outcome()["err_msg"]
    assert not any(map(user.recorded, "abc"))

    user.ask("abc")
    made, file = user.outcome()["kits"], tmp_path / "kits.txt"
    assert made.keys() == {share.public_key for share in user.shares}
    assert {each["public_key"]: each["kit_id"] for each in user.ok("GET /kit-files")["results"]} == made
    with Vertex(user.url, user.token) as vertex:
        assert f"kits download FILE --plan {user.plan}" in " ".join(
            command(vertex, "watch", user.operation).output.split()
        )
        codes = [command(vertex, "kits", "download", str(file), "--plan", user.plan).exit_code for _ in range(2)]
    assert (codes, file.stat().st_mode & 0o777) == ([0, 2], 0o600)
    until(lambda: c.ok(f"GET /kit-files/download?plan_id={user.plan}") == file.read_text(), True)
    for share, kit in zip(user.shares, map(verified, blocks_at(file, KIT)), strict=True):
        secret, group = recover(kit, [open_piece(kit, custodian_key(number)) for number in (1, 3)]), kit.header.group
        assert group.base_mul(group.decode_scalar(secret.reveal())).to_bytes().hex().endswith(share.public_key)


def test_command_line_enrols_and_its_request_survives_a_refresh(cluster: Companies) -> None:
    user = Owner(cluster, "ed25519")
    key, text = user.shares[0].public_key, public_text(public(2))
    with Vertex(user.url, user.token, cluster.vertices[0].admin_token) as vertex:
        run = partial(command, vertex)
        assert run("custodians", "remove", "safe2").exit_code == 0
        body = enrolment(2, run("custodians", "challenge", text).stdout)
        words = ("custodians", "enrol", "safe2", text, "--code", body["code"], "--fingerprint", body["fingerprint"])
        assert [run(*words).exit_code, run(*words, "--owner", "b").exit_code, run("kits", "make").exit_code] == [
            2,
            0,
            2,
        ]
        assert body["fingerprint"] in run("custodians", "list").stdout
        begun = json.loads(run("--json", "kits", "make", key[:10], "-t", "3", "--no-watch").stdout)
        user.operation, [user.plan] = begun["operation_id"], begun["plan_ids"]
        user.approve("ab")
        new = user.ok("POST /ed25519/refresh", {"key_id": key})["key_id"]
        user.approve("c")
        assert user.outcome()["kits"][key] in run("kits", "list").stdout
        [kit] = map(verified, blocks_in(vertex.download_kits(key_id=key), KIT, "it"))
    assert (kit.header.threshold, kit.header.gid.hex()) == (3, user.ok(f"GET /keys/{new}")["gid"])


def test_worker_that_is_killed_inside_its_release_hides_no_kit(cluster: Companies) -> None:
    user = Owner(cluster, "ed25519")
    waiting = "SELECT count(*) FROM pg_locks WHERE relation = 'peers_kitfile'::regclass AND NOT granted"
    with psycopg.connect(cluster.owner_url("c")) as database:
        database.execute("LOCK peers_kitfile IN SHARE MODE")  # c has then written its journal, but can't commit
        user.ask("abc")
        until(lambda: (cluster.sql("c", waiting), len(user.recorded("a"))), ([(1,)], 1))
        with cluster.killed("c", "worker"):
            database.rollback()
    result = user.outcome()
    assert (len(result["kits"]), len(result["unfinished"])) == (1, 1)
    until(lambda: list(map(user.recorded, "abc")), [{*result["kits"].values(), *result["unfinished"]}] * 3)
