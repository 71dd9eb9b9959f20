"""Tests of the REST routes that read data about keys."""

from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from audit.models import Decision, Segment
from keys.calls import worker_calls
from keys.models import KeyShare, Operation, Scheme
from keys.tasks import head_task
from keys.vertex_identity import ensure_node
from keys.views import rooms
from mpc.derive import offset
from mpc.ed25519 import ED25519
from mpc.identity import encode_keygen_id
from relay.client import RelayRefused, RelayUnavailable
from reshare.models import Reshare
from tests.api import Api, error_of
from tests.keys.factories import CHAIN, CHILD, NO_KEY, PUBLIC, new_active_key, new_key
from tests.references import secp256k1


def test_metadata_of_a_key_contains_no_secrets(alice: Api, admin: Api) -> None:
    old = new_active_key(alice)
    key = new_active_key(alice, state="quarantined", predecessor=old, generation=2)
    answer = alice.call(f"GET /keys/{key.id}").json()
    assert answer == admin.call(f"GET /keys/{key.id}/").json()
    assert (answer["state"], answer["scheme"], answer["generation"]) == ("quarantined", "ecdsa", 2)
    assert (answer["threshold"], answer["num_parties"], answer["public_key"]) == (2, 3, PUBLIC)
    assert answer["parties"] == [encode_keygen_id(bytes([n] * 32)) for n in range(3)]
    assert (answer["gid"], answer["keygen_id"]) == (key.gid.hex(), encode_keygen_id(key.identity.public))  # type: ignore[union-attr]
    assert answer["old_key_id"] == str(old.id)
    assert alice.call(f"GET /keys/{old.id}").json()["new_key_ids"] == [str(key.id)]
    assert not {"sealed_share", "data_key", "chain_code"} & answer.keys()


@pytest.mark.parametrize("group", [None, "viewer", "operator", "approver", "auditor"])
def test_operator_sees_keys_and_calls_only_if_it_has_a_group(
    alice: Api, new_operator: Callable[..., Any], group: str | None
) -> None:
    key = new_active_key(alice)
    user: Any = alice.user
    about = {"kind": "call", "subject": "s", "statement": {}, "statement_hash": bytes(32)}
    Decision.objects.create(**about, user_id=user.id, asked_by="user:a")
    Operation.objects.create(user=user, caller="user:a", action="ecdsa.sign", deadline=key.created_at)
    Reshare.objects.create(
        user=user, identity=key.identity, old_share=key, role="existing", scheme="ecdsa", new_threshold=2
    )
    _, operator = new_operator("otto", *([group] if group else []))
    lists = ("keys", "decisions", "operations", "reshares")
    seen = [len(operator.call(f"GET /{name}").json()["results"]) for name in lists]
    assert seen == [1 if group else 0] * len(lists)
    metadata = operator.call(f"GET /keys/{key.id}")
    evaluated = operator.call("POST /policies/evaluate", {"key_id": str(key.id), "action": "delete"})
    receipts = operator.call(f"GET /keys/{key.id}/receipts")
    if group:
        assert [each.status_code for each in (metadata, evaluated, receipts)] == [200] * 3
    else:
        assert [error_of(each) for each in (metadata, evaluated, receipts)] == [NO_KEY] * 3


def test_metadata_of_a_key_before_its_keygen(alice: Api) -> None:
    answer = alice.call(f"GET /keys/{new_key(alice).id}").json()
    expected = {"state": "created", "public_key": None, "num_parties": None, "parties": []}
    assert expected.items() <= answer.items()


def test_list_of_keys_has_pages(alice: Api, bob: Api, admin: Api) -> None:
    mine = [str(new_key(alice).id) for _ in range(5)]
    new_key(bob)
    seen: list[str] = []
    path = "/keys?limit=2"
    while path:
        page = alice.call(f"GET {path}").json()
        assert len(page["results"]) <= 2
        seen += [key["key_id"] for key in page["results"]]
        path = page["next"]
    assert seen == mine
    assert len(admin.call("GET /keys").json()["results"]) == 6
    theirs = str(KeyShare.objects.get(user=bob.user).id)
    for query in ("limit=0", "limit=1001", "limit=x", "limit=", "after=x", f"after={theirs}", "after=%00"):
        assert error_of(alice.call(f"GET /keys?{query}")) == (400, "bad_request_params"), query


def test_list_of_keys_takes_one_query(alice: Api, django_assert_num_queries: Any) -> None:
    # The query that finds the caller isn't counted.
    alice.call("GET /keys")  # the first call of a minute also records the use of the API key
    for count in (1, 20):
        for _ in range(count):
            old = new_active_key(alice)
            KeyShare.objects.filter(id=new_key(alice).id).update(predecessor=old)
        with django_assert_num_queries(1):
            alice.call("GET /keys")
    after = KeyShare.objects.order_by("created_at", "id")[3].id
    with django_assert_num_queries(2):  # the parameter `after` needs one more query
        page = alice.call(f"GET /keys?limit=10&after={after}").json()
    assert len(page["results"]) == 10


def test_metadata_names_predecessor_and_successors(alice: Api) -> None:
    old, newer = new_active_key(alice), [new_key(alice) for _ in range(2)]
    KeyShare.objects.filter(id__in=[key.id for key in newer]).update(predecessor=old)
    found = {key["key_id"]: key for key in alice.call("GET /keys").json()["results"]}
    answer = alice.call(f"GET /keys/{old.id}").json()
    assert answer.pop("bans")["parties"] == []
    assert (answer.pop("restored"), answer.pop("received_policies"), answer.pop("missing")) == (None, [], False)
    assert all(answer.pop(name) for name in ("addresses", "xpub", "zpub", "descriptors"))  # too slow for lists
    assert found[str(old.id)] == answer
    assert found[str(old.id)]["new_key_ids"] == [str(key.id) for key in newer]
    assert {found[str(key.id)]["old_key_id"] for key in newer} == {str(old.id)}


def test_rename_covers_all_generations_of_a_key_and_nothing_else(alice: Api, bob: Api) -> None:
    first = new_active_key(alice, state="erased", sealed_share=None, data_key=None)
    second, other = new_active_key(alice, predecessor=first, generation=2), new_key(alice)
    theirs = new_active_key(bob)
    assert alice.call(f"GET /keys/{second.id}").json()["name"] == f"ECDSA key of {second.created_at:%Y-%m-%d %H:%M}"
    assert alice.call(f"POST /keys/{second.id}/name", {"name": "Cold wallet"}).json()["name"] == "Cold wallet"
    assert error_of(alice.call(f"POST /keys/{theirs.id}/name", {"name": "Cold wallet"})) == NO_KEY
    for name in ("", "x" * 201, None, 5, "a\0b"):
        answer = alice.call(f"POST /keys/{second.id}/name", {"name": name})
        assert error_of(answer) == (400, "bad_request_params"), name
    named = KeyShare.objects.filter(name="Cold wallet").values_list("id", flat=True)
    assert set(named) == {first.id, second.id}
    assert other.name == ""


def test_unknown_keys_and_keys_of_other_users_have_the_same_error(alice: Api, bob: Api) -> None:
    foreign = new_active_key(bob)
    other_scheme = new_active_key(alice, scheme=Scheme.ED25519)
    for key_id in (foreign.id, "00000000-0000-4000-8000-000000000000", "x", "1", "%00", "a" * 500, "%F0%9F%94%91"):
        for route in ("/keys", "/ecdsa/export-id", "/ecdsa/export/exportId"):
            assert error_of(alice.call(f"GET {route}/{key_id}")) == NO_KEY, (route, key_id)
    assert error_of(alice.call(f"GET /ecdsa/export-id/{other_scheme.id}")) == NO_KEY
    for key_id in (foreign.id, other_scheme.id):
        body = {"key_id": str(key_id), "derivation_path": [0]}
        assert error_of(alice.call("POST /ecdsa/derive-pubkey", body)) == NO_KEY


def test_export_id_is_the_encoded_identity(alice: Api) -> None:
    key = new_key(alice)
    answer = {"export_id": encode_keygen_id(key.identity.public)}
    assert alice.call(f"GET /ecdsa/export-id/{key.id}").json() == answer
    assert alice.call(f"GET /ecdsa/export/exportId/{key.id}/").json() == answer


@pytest.mark.parametrize(
    ("path", "child"),
    [([], PUBLIC), ([1], CHILD), (["1"], CHILD), ("m/1", CHILD)],
)
def test_ecdsa_public_keys_are_derived_as_in_bip32(alice: Api, path: Any, child: str) -> None:
    key = new_active_key(alice)
    answer = alice.call("POST /ecdsa/derive-pubkey", {"key_id": str(key.id), "derivation_path": path}).json()
    assert answer["compressed"] == child
    assert answer["uncompressed"] == PublicKey(bytes.fromhex(child)).format(compressed=False).hex()


ED_PUBLIC = ED25519.generator.to_bytes()


@pytest.mark.parametrize(("path", "own"), [([], True), ([1], False), ("m/1", False)])
def test_ed25519_public_keys_are_derived(alice: Api, path: Any, own: bool) -> None:
    key = new_active_key(alice, scheme="ed25519", public_key=ED_PUBLIC)
    answer = alice.call("POST /ed25519/derive-pubkey", {"key_id": str(key.id), "derivation_path": path}).json()
    _, child = offset(ED_PUBLIC, bytes.fromhex(CHAIN), () if own else (1,), ED25519)
    assert answer == {"pubkey": child.hex()}
    assert (child == ED_PUBLIC) == own


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("prefix", ["02", "03"])
def test_bip340_public_keys_are_tweaked_as_in_bip341(alice: Api, prefix: str, seed: int) -> None:
    vector = secp256k1.taproot_vector(seed)
    key = new_active_key(alice, scheme="bip340", public_key=bytes.fromhex(prefix + vector["internal_key"]))
    body = {"key_id": str(key.id), "derivation_path": []}
    answers = [
        alice.call("POST /bip340/derive-tweak-pubkey", body | more).json()
        for more in ({}, {"tweak": None}, {"tweak": vector["root"]})
    ]
    assert answers == [{"pubkey": vector[name]} for name in ("internal_key", "internal_key", "output_key")]
    assert alice.call(f"GET /keys/{key.id}").json()["public_key"] == vector["internal_key"]


def test_bip340_public_keys_are_derived_as_in_bip32(alice: Api) -> None:
    key = new_active_key(alice, scheme="bip340")
    body = {"key_id": str(key.id), "derivation_path": [1]}
    assert alice.call("POST /bip340/derive-tweak-pubkey", body).json() == {"pubkey": CHILD[2:]}


def test_nothing_is_derived_from_a_key_without_a_public_key(alice: Api) -> None:
    body = {"key_id": str(new_key(alice).id), "derivation_path": [0]}
    assert error_of(alice.call("POST /ecdsa/derive-pubkey", body)) == (400, "key_operation_before_keygen")


@pytest.mark.parametrize("failure", [RelayUnavailable("down"), RelayRefused("too_many_requests", "no")], ids=repr)
def test_error_of_the_relay_is_reported_by_create_room(
    alice: Api, monkeypatch: pytest.MonkeyPatch, failure: Exception
) -> None:
    monkeypatch.setattr(rooms, "relay", lambda url: Mock(put_room=Mock(side_effect=failure)))
    assert error_of(alice.call("POST /create-room", {"room_size": 2})) == (400, "room_creation_problem")


def test_event_log_has_pages_and_filters(admin: Api, alice: Api, bob: Api) -> None:
    first = admin.call("GET /audit/events?limit=1").json()
    second = admin.call(f"GET {first['next']}").json()
    [one], [two] = first["results"], second["results"]
    assert (one["seq"], two["seq"], two["previous"], second["next"]) == (1, 2, one["hash"], None)
    assert (one["action"], one["actor"], one["subject"]) == ("user.created", "admin", str(alice.user.id))  # type: ignore[union-attr]
    found = admin.call(f"GET /audit/events?subject={bob.user.id}&action=user.created").json()["results"]  # type: ignore[union-attr]
    assert [event["seq"] for event in found] == [2]
    for query in (
        "after=-1",
        "after=x",
        f"after={2**63}",
        "limit=0",
        "limit=1001",
        f"action={'x' * 65}",
        "subject=%00",
    ):
        assert error_of(admin.call(f"GET /audit/events?{query}")) == (400, "bad_request_params"), query


@pytest.mark.django_db(transaction=True)
@pytest.mark.usefixtures("worker")
def test_signed_head_verifies_with_the_published_key(
    admin: Api, alice: Api, anonymous: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert error_of(anonymous.call("GET /identity-pubkey")) == (503, "not_ready")
    ensure_node()  # creates the vertex's signing key, as a worker does when it starts
    monkeypatch.setattr(worker_calls, "queue_task", lambda operation_id, task: head_task(str(operation_id)))
    head = admin.call("GET /audit/head").json()
    [*_, last] = admin.call("GET /audit/events").json()["results"]
    assert (head["seq"], head["hash"]) == (last["seq"], last["hash"])
    assert admin.call("GET /audit/head").json() == head
    pem = anonymous.call("GET /identity-pubkey")
    assert pem["Content-Type"] == "application/x-pem-file"
    key = load_pem_public_key(pem.content)
    assert isinstance(key, ec.EllipticCurvePublicKey)
    key.verify(bytes.fromhex(head["signature"]), head["statement"].encode(), ec.ECDSA(SHA256()))


@pytest.mark.parametrize("method", ["GET", "POST"])
def test_receipts_of_a_keygen_are_only_for_the_keys_user(alice: Api, bob: Api, method: str) -> None:
    key = new_key(alice)
    body = {"receipts": []} if method == "POST" else None
    assert error_of(bob.call(f"{method} /keys/{key.id}/receipts", body)) == NO_KEY
    if method == "GET":
        assert alice.call(f"GET /keys/{key.id}/receipts").json() == {"receipts": [], "preimage": None}
    else:
        refused = alice.call(f"POST /keys/{key.id}/receipts", body)
        assert error_of(refused) == (400, "key_operation_before_keygen")
        for nonsense in ({}, {"receipts": "00"}, {"receipts": ["zz"]}, {"receipts": [], "preimage": 7}):
            assert error_of(alice.call(f"POST /keys/{key.id}/receipts", nonsense)) == (400, "bad_request_params")


def test_key_without_a_keygen_can_be_deleted(alice: Api, bob: Api, admin: Api) -> None:
    key = new_key(alice)
    path = f"DELETE /ecdsa/delete-key-share/{key.id}"
    assert error_of(bob.call(path)) == NO_KEY
    assert error_of(admin.call(path)) == (400, "bad_request_params")
    for _ in range(2):
        answer = alice.call(path)
        assert (answer.status_code, answer.json()) == (200, {})
    assert alice.call(f"GET /keys/{key.id}").json()["state"] == "discarded"
    assert error_of(alice.call("DELETE /ecdsa/delete-key-share/x")) == NO_KEY


def test_event_list_names_the_newest_sealed_segment(admin: Api, db: None) -> None:
    assert admin.call("GET /audit/events").json()["sealed"] is None
    for last in (5, 9):
        Segment.objects.create(first=1, last=last, hash=bytes(32), file=f"file {last}", sha256=bytes(32))
    sealed = {"last": 9, "hash": "00" * 32, "file": "file 9", "sha256": "00" * 32}
    assert admin.call("GET /audit/events?limit=1").json()["sealed"] == sealed
