"""Tests of the client's calls to several vertices: key generation, signatures and reshares, also if some vertices
fail.
"""

import asyncio
from typing import Any

import httpx
import pytest
from vertex_client import AsyncQuorum, Key, QuorumError, Share, VertexError
from vertex_client.answers import EcdsaSignature, KeyShare, Problem
from vertex_client.decoding import read
from vertex_client.quorum import members, together
from vertex_client.quorum.finding import current_generation
from vertex_client.quorum.keys import group_by_generation

from tests.client.vertices import Cluster, key_share, ok, party, refusal, reshare

PUBLIC = "02" + "11" * 32
RID = "ab" * 32
SIGNATURE = {"r": "1", "s": "2", "v": 0, "der": "3"}
ABC = Key("ecdsa", PUBLIC, 2, tuple(Share(name, f"k-{name}", f"id-{name}", "active") for name in "abc"))


@pytest.fixture(autouse=True)
def _known_room(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(members, "uuid4", lambda: "R")


def test_all_named_vertices_generate_a_key() -> None:
    def vertex(name: str) -> dict[str, Any]:
        made = {"key_id": f"k-{name}", "keygen_id": f"id-{name}"}
        share = key_share(key_id=f"k-{name}", keygen_id=f"id-{name}")
        return {"/ecdsa/create": made, "/ecdsa/keygen": {}, f"/keys/k-{name}": share}

    cluster = Cluster(a=vertex("a"), b=vertex("b"), c=vertex("c"), d=vertex("d"))
    key = cluster.run(lambda quorum: quorum.keygen("ecdsa", 2, ["a", "b", "c"]))
    assert (key.public_key, key.threshold, key.names, key.gid) == (PUBLIC, 2, ("a", "b", "c"), "aa")
    for name in "abc":
        assert cluster.requests(name)["/ecdsa/keygen"] == {
            "key_id": f"k-{name}",
            "num_parties": 3,
            "threshold": 2,
            "keygen_ids": ["id-a", "id-b", "id-c"],
            "room_uuid": "R",
            "room_size": 3,
        }
    assert cluster.requests("d") == {}


def test_threshold_many_or_the_named_vertices_sign() -> None:
    signs = {"/ecdsa/sign": SIGNATURE}
    cluster = Cluster(a=signs, b=signs, c=signs)
    assert cluster.run(lambda quorum: quorum.sign(ABC, b"hi")) == EcdsaSignature("1", "2", 0, "3")
    assert cluster.requests("a")["/ecdsa/sign"] == {
        "key_id": "k-a",
        "msg": "6869",
        "room_uuid": "R",
        "room_size": 2,
        "hash_algo": "sha256",
    }
    assert cluster.requests("c") == {}
    cluster.run(lambda quorum: quorum.sign(ABC, b"hi", by=["c", "b"], derivation_path=[7]))
    assert cluster.requests("b")["/ecdsa/sign"]["derivation_path"] == [7]


def test_failures_are_collected_by_vertex() -> None:
    cluster = Cluster(
        a={"/ecdsa/sign": refusal(400, "share_erased")},
        b={"/ecdsa/sign": SIGNATURE},
        c={"/ecdsa/sign": refusal(400, "executor_result")},
    )
    with pytest.raises(QuorumError, match=r"sign: a: share_erased: .*; c: executor_result: ") as caught:
        cluster.run(lambda quorum: quorum.sign(ABC, b"", by=["a", "b", "c"]))
    assert caught.value.err_types == {"a": "share_erased", "c": "executor_result"}
    assert caught.value.answers == {"b": EcdsaSignature("1", "2", 0, "3")}


def test_signers_without_a_usable_share_are_named_before_any_call() -> None:
    old = {"gid": "g1", "generation": 1, "created_at": "2026-01-01T00:00:00Z"}
    new = {"gid": "g2", "generation": 2, "created_at": "2026-01-02T00:00:00Z", "state": "quarantined"}

    def vertex(*shares: dict[str, Any]) -> dict[str, Any]:
        return {"/keys": {"results": [key_share(**share) for share in shares], "next": None}}

    cluster = Cluster(a=vertex(old, new), b=vertex(old), d=vertex(new), e=vertex())

    async def sign(quorum: AsyncQuorum, by: str) -> None:
        await quorum.sign(await quorum.find(PUBLIC), b"", by=list(by))

    with pytest.raises(ValueError, match=r"d is quarantined.* reshare .* sign: a, b$"):
        cluster.run(lambda quorum: sign(quorum, "ad"))
    with pytest.raises(ValueError, match=r"e holds no share.*: a, b"):
        cluster.run(lambda quorum: sign(quorum, "ae"))
    with pytest.raises(ValueError, match=r"2 vertices .* only 1"):
        cluster.run(lambda quorum: quorum.sign(ABC.only("a"), b""))
    assert cluster.requests("a").keys() == {"/keys"}


def test_different_signatures_are_an_error() -> None:
    other = {"/ecdsa/sign": SIGNATURE | {"r": "9"}}
    cluster = Cluster(a={"/ecdsa/sign": SIGNATURE}, b=other)
    with pytest.raises(QuorumError, match="different signatures") as caught:
        cluster.run(lambda quorum: quorum.sign(ABC, b"", by=["a", "b"]))
    assert caught.value.err_types == {"a": "disagreement", "b": "disagreement"}


def test_each_message_of_a_batch_has_its_own_result() -> None:
    refused = {"Error": {"err_type": "executor_result", "err_msg": "no"}}
    signed, other = {"Signature": SIGNATURE}, {"Signature": SIGNATURE | {"v": 1}}
    cluster = Cluster(
        a={"/ecdsa/batch-sign": httpx.Response(200, json=[signed, signed, signed])},
        b={"/ecdsa/batch-sign": httpx.Response(200, json=[signed, refused, other])},
    )
    first, second, third = cluster.run(lambda quorum: quorum.batch_sign(ABC, [b"1", b"2", b"3"]))
    assert first == EcdsaSignature("1", "2", 0, "3")
    assert second == Problem("executor_result", "no")
    assert isinstance(third, Problem)
    assert third.err_type == "disagreement"
    assert [each["room_uuid"] for each in cluster.requests("b")["/ecdsa/batch-sign"]["sign_requests"]] == ["R"] * 3


def test_calls_that_wait_for_an_unreachable_party_are_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(together, "GRACE", 0.05)

    async def for_ever() -> str:
        await asyncio.Event().wait()
        return "never"

    async def at_once(error: VertexError) -> str:
        raise error

    async def meet(error: VertexError) -> together.Answers[str]:
        return await together.call_all({"a": for_ever(), "b": at_once(error)}, one_protocol=True)

    met = asyncio.run(meet(together.Unreachable("nobody")))
    assert {name: error.err_type for name, error in met.failures.items()} == {"a": "not_waited_for", "b": "unreachable"}
    # The client must still wait for vertex a, although vertex b has refused the call.
    with pytest.raises(TimeoutError):
        asyncio.run(asyncio.wait_for(meet(VertexError("share_erased", "")), 0.3))


def test_unexpected_errors_are_raised() -> None:
    async def broken() -> None:
        raise ZeroDivisionError

    async def meet() -> None:
        await together.call_all({"a": broken()})

    with pytest.raises(ZeroDivisionError):
        asyncio.run(meet())


def test_reshare_assigns_each_vertex_its_role() -> None:
    def vertex(name: str) -> dict[str, Any]:
        line = reshare([], key_id=f"n-{name}")
        return {
            "/ecdsa/create": {"key_id": f"c-{name}", "keygen_id": f"id-{name}"},
            f"/keys/c-{name}": key_share(key_id=f"c-{name}", state="created"),
            "/ecdsa/reshare/existing-party": {"key_id": f"n-{name}"},
            "/ecdsa/reshare/new-party": {"key_id": f"n-{name}"},
            "/ecdsa/reshare/departing-party": {"key_id": f"k-{name}"},
            "/reshares": {"results": [line], "next": None},
        }

    cluster = Cluster(**{name: vertex(name) for name in "abcde"})
    moved = cluster.run(lambda quorum: quorum.reshare(ABC, ["d", "a", "e"], 3, absent=["c"], deletions_required=3))
    common = {
        "keygen_ids": ["id-d", "id-a", "id-e"],
        "new_threshold": 3,
        "room_uuid": "R",
        "room_size": 4,  # a, b, d and e; c is absent
        "deletions_required": 3,
    }
    assert cluster.requests("a")["/ecdsa/reshare/existing-party"] == common | {"key_id": "k-a"}
    assert cluster.requests("b")["/ecdsa/reshare/departing-party"] == common | {"key_id": "k-b"}
    assert cluster.requests("c") == {}
    expected = {"old_threshold": 2, "expected_pubkey": PUBLIC}
    assert cluster.requests("e")["/ecdsa/reshare/new-party"] == common | expected | {"key_id": "c-e"}
    assert moved.rid == RID
    assert moved.old == ABC
    assert [(share.vertex, share.key_id, share.keygen_id) for share in moved.new.shares] == [
        ("d", "n-d", "id-d"),
        ("a", "n-a", "id-a"),
        ("e", "n-e", "id-e"),
    ]
    assert set(moved.new.states.values()) == {"quarantined"}


def test_absent_vertices_in_the_new_quorum_are_refused() -> None:
    with pytest.raises(ValueError, match="b can't be absent"):
        Cluster(a={}).run(lambda quorum: quorum.reshare(ABC, ["a", "b"], 2, absent=["b"]))
    with pytest.raises(ValueError, match="no vertex z; choose from a"):
        Cluster(a={}).run(lambda quorum: quorum.create("ecdsa", ["z"]))


def test_confirmation_is_repeated_only_while_shares_are_not_stored() -> None:
    path = f"/reshares/{RID}/confirm-deletion"
    done = reshare([party("id-a", "remaining", vote="confirmed")])
    cluster = Cluster(
        a={path: [refusal(400, "deletion_not_ready"), ok(done)]},
        b={path: refusal(400, "already_voted")},
    )
    answered = cluster.run(lambda quorum: quorum.confirm(RID, ["a", "b"], reason="r"))
    assert list(answered.answers) == ["a"]
    assert answered.failures["b"].err_type == "already_voted"
    assert cluster.memories["a"].bodies == [{"reason": "r"}] * 2
    late = Cluster(a={path: refusal(400, "deletion_not_ready")})
    assert late.run(lambda quorum: quorum.confirm(RID, ["a"], patience=-1)).failures["a"].err_type == (
        "deletion_not_ready"
    )


def test_receipts_are_copied_from_each_vertex_to_all_others() -> None:
    path = f"/reshares/{RID}/receipts"

    def vertex(mine: str) -> dict[str, Any]:
        return {path: [ok({"receipts": [mine], "preimage": None}), ok({"new": 2})]}

    cluster = Cluster(a=vertex("aa"), b=vertex("bb"), c={path: [refusal(404, "not_found"), ok({"new": 5})]})
    carried = cluster.run(lambda quorum: quorum.copy_receipts(RID))
    assert {name: each.new for name, each in carried.answers.items()} == {"a": 2, "b": 2, "c": 10}
    assert [body["receipts"] for body in cluster.memories["a"].bodies] == [["bb"]]
    assert [body["receipts"] for body in cluster.memories["c"].bodies] == [["aa"], ["bb"]]


def share_at(**fields: Any) -> KeyShare:
    return read(KeyShare)(key_share(**fields))


def test_generation_that_can_sign_is_found() -> None:
    old = {"gid": "g1", "generation": 1, "state": "retiring", "created_at": "2026-01-01T00:00:00Z"}
    new = {"gid": "g2", "generation": 2, "state": "quarantined", "created_at": "2026-01-02T00:00:00Z"}
    other = {"public_key": "03" + "22" * 32, "gid": "g3", "created_at": "2026-01-03T00:00:00Z"}
    listed = {
        "a": [share_at(**old), share_at(**new), share_at(public_key=None, gid=None)],
        "b": [share_at(**old), share_at(**other)],
        "c": [share_at(**new)],
    }
    keys = group_by_generation(listed)
    assert [(key.gid, key.names) for key in keys] == [("g1", ("a", "b")), ("g2", ("a", "c")), ("g3", ("b",))]
    assert current_generation(keys, "0x0211").gid == "g1"
    done = group_by_generation({"a": [share_at(**old | {"state": "erased"}), share_at(**new | {"state": "active"})]})
    assert current_generation(done, PUBLIC).gid == "g2"
    lost = group_by_generation({"a": [share_at(**old | {"state": "erased"}), share_at(**new)]})
    assert current_generation(lost, PUBLIC).gid == "g2"
    with pytest.raises(ValueError, match=r"no public keys .* 04:"):
        current_generation(keys, "04")
    with pytest.raises(ValueError, match=r"2 public keys .* 0:"):
        current_generation(keys, "0")


def test_key_is_found_although_a_vertex_does_not_answer() -> None:
    listing = {"/keys": {"results": [key_share()], "next": None}}
    cluster = Cluster(a=listing, b={"/keys": httpx.ConnectError("gone")})
    assert cluster.run(lambda quorum: quorum.find(PUBLIC)).names == ("a",)
    with pytest.raises(QuorumError, match="unreachable"):
        cluster.run(lambda quorum: quorum.keys())
    with pytest.raises(QuorumError, match="unreachable"):
        Cluster(b={"/keys": httpx.ConnectError("gone")}).run(lambda quorum: quorum.find(PUBLIC))


def test_user_whose_first_api_key_was_lost_is_created_again():
    created = [ok({"user_id": "lost"}), ok({"user_id": "new", "api_key": "key"})]
    cluster = Cluster(a={"/admin/create-user": created, "/admin/delete-user": {}})
    made = cluster.run(lambda quorum: quorum.create_users("treasury")).all("create-user")["a"]
    assert (made.user_id, made.api_key) == ("new", "key")
