"""Tests of invalid requests to running vertices. Each must get its documented error, and change only the audit log."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from hashlib import sha256
from typing import Any

import pytest
import redis
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA256, Hash

from cluster.cluster import Cluster
from relay.client import Relay
from tests.vertices.outside import (
    Caller,
    Party,
    in_parallel,
    keygen,
    keygen_body,
    new_party,
    new_user,
    parallel_map,
    room,
    sign,
    sign_body,
    until,
)

REFUSED = (400, "bad_request_params")
TIMED_OUT = (400, "executor_result")
NO_ROOM = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"


def events_of(party: Party) -> list[tuple[str, str]]:
    found = party.admin.ok(f"GET /audit/events?subject={party.key_id}&limit=1000")["results"]
    return [(event["action"], event["actor"]) for event in found]


@contextmanager
def no_trace(*parties: Party, events: tuple[str, ...] = ()) -> Iterator[None]:
    """Check that the `with` block does not change the parties' keys, and that it adds exactly these events to the audit
    log for each key.
    """

    def look() -> list[Any]:
        return [party.user.ok("GET /keys") for party in parties]

    before, counts = look(), [len(events_of(party)) for party in parties]
    yield
    assert look() == before
    for party, count in zip(parties, counts, strict=True):
        assert [action for action, _ in events_of(party)[count:]] == list(events)


def test_invalid_tokens_are_refused_without_audit_events(cluster: Cluster, key: list[Party]) -> None:
    first, other = cluster.vertices[:2]
    url, admin_token, other_admin = first.url, first.admin_token, other.admin_token
    denied = Caller(url, admin_token).ok("GET /audit/events?limit=1000")["results"][-1]["seq"]
    for token in (None, "nonsense", other_admin, admin_token[:-1], "0" * 64):
        for route in ("GET /keys", "GET /ecdsa/create", "GET /admin/create-user", "GET /audit/head", "GET /metrics"):
            answer = Caller(url, token).call(route)
            assert answer.error == (401, "access_denied")
            assert answer.headers["Cache-Control"] == "no-store"
    after = Caller(url, admin_token).ok(f"GET /audit/events?after={denied}")["results"]
    assert after == []


def test_key_of_another_user_or_vertex_is_unknown(cluster: Cluster, key: list[Party]) -> None:
    stranger, _ = new_user(cluster.vertices[0].url, cluster.vertices[0].admin_token)
    own, elsewhere = key[0], key[1]
    with no_trace(own):
        for caller, key_id in ((stranger, own.key_id), (own.user, elsewhere.key_id), (own.user, NO_ROOM)):
            body = {"key_id": key_id, "msg": "00", "hash_algo": "sha256", "room_uuid": NO_ROOM}
            unknown = (400, "key_id_not_exists")
            assert caller.call("POST /ecdsa/sign", body).error == unknown
            assert caller.call("POST /ecdsa/derive-pubkey", {"key_id": key_id, "derivation_path": [0]}).error == unknown
            assert caller.call(f"GET /keys/{key_id}").error == unknown
            assert caller.call(f"GET /ecdsa/export-id/{key_id}").error == unknown


@pytest.mark.parametrize("size", [1, 2, 4])
def test_room_of_a_wrong_size_is_refused(unused: list[Party], size: int) -> None:
    first = unused[0]
    with no_trace(first, events=("keygen.requested", "keygen.failed")):
        answer = first.user.call("POST /ecdsa/keygen", keygen_body(first, unused, 2, room(first, size)))
        assert answer.error == REFUSED


def test_unknown_room_is_refused(unused: list[Party]) -> None:
    with no_trace(unused[0], events=("keygen.requested", "keygen.failed")):
        answer = unused[0].user.call("POST /ecdsa/keygen", keygen_body(unused[0], unused, 2, NO_ROOM))
        assert answer.error == REFUSED


def test_key_generation_times_out_without_a_party_and_can_be_repeated(parties: list[Party]) -> None:
    first, second, _ = parties
    name = room(first, 3)
    with no_trace(first, second, events=("keygen.requested", "keygen.failed")):
        answers = parallel_map(
            [first, second],
            lambda party: party.user.call("POST /ecdsa/keygen", keygen_body(party, parties, 2, name), prefer="wait=2"),
        )
        assert [answer.error for answer in answers] == [TIMED_OUT] * 2
        assert all(parties[2].keygen_id in answer.body["err_msg"].partition("missing: ")[2] for answer in answers)
    # The failed calls have changed nothing, so the same parties can generate their key in a new room.
    keygen(parties, 2)


def test_signing_times_out_without_the_other_signer(key: list[Party]) -> None:
    name = room(key[0], 2)
    with no_trace(key[0], events=("sign.requested", "sign.failed")):
        assert key[0].user.call("POST /ecdsa/sign", sign_body(key[0], name), prefer="wait=1").error == TIMED_OUT
    sign(key[:2])


def test_silent_signer_gives_the_error_may_be_signed(cluster: Cluster, key: list[Party]) -> None:
    """Let the second signer join the room and then send nothing.

    Joining needs a secret (`group`) that only the key's parties know. So the test reads it from the relay's Redis.
    """
    first, second, _ = key
    name, relay = room(first, 2), Relay(cluster.relay.url, cluster.relay.api_key)
    place = {"party": second.keygen_id[4:68], "inbox": "00" * 16, "kind": "sign", "until": int(time.time()) + 60}
    with ThreadPoolExecutor(1) as pool, redis.Redis.from_url(cluster.servers.redis_url(0)) as memory:
        called = pool.submit(first.user.call, "POST /ecdsa/sign", sign_body(first, name), prefer="wait=3")
        while (group := memory.hget(f"relay:room:{name}", "group")) is None:
            time.sleep(0.02)
        relay.join(name, **place, min_size=2, max_size=2, group=group.decode())
        answer = called.result()
    assert answer.error == (400, "may_be_signed")
    assert answer.body["digests"] == [sha256(b"abc").hexdigest()]
    sign(key[:2])


def test_signature_verifies_and_its_room_can_not_be_used_again(key: list[Party]) -> None:
    first, second, _ = key
    name = room(first, 2)
    signature, same = parallel_map(key[:2], lambda party: party.user.ok("POST /ecdsa/sign", sign_body(party, name)))
    assert signature == same
    digest = Hash(SHA256())
    digest.update(b"abc")
    public = bytes.fromhex(first.key["public_key"])
    verifier = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), public)
    verifier.verify(bytes.fromhex(signature["der"]), digest.finalize(), ec.ECDSA(Prehashed(SHA256())))
    assert signature["v"] in (0, 1, 2, 3)
    for party in key:
        assert party.user.call("POST /ecdsa/sign", sign_body(party, name)).error == REFUSED
    sign([second, key[2]])


def batch_body(party: Party, name: str, *messages: str) -> dict[str, Any]:
    requests = [{"msg": message, "hash_algo": "sha256"} for message in messages]
    return {"key_id": party.key_id, "room_uuid": name, "sign_requests": requests}


def test_batch_in_one_room_returns_a_result_for_each_request(key: list[Party]) -> None:
    name = room(key[0], 2)
    answers = in_parallel(
        lambda: key[0].user.ok("POST /ecdsa/batch-sign", batch_body(key[0], name, "00", "01", "02")),
        lambda: key[1].user.ok("POST /ecdsa/batch-sign", batch_body(key[1], name, "00", "ff", "0x02")),
    )
    assert answers[0] == answers[1]
    first, second, third = answers[0]
    assert second["Error"]["err_type"] == "executor_result"
    public = bytes.fromhex(key[0].user.ok(f"GET /keys/{key[0].key_id}")["public_key"])
    verifier = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), public)
    for message, each in ((b"\x00", first), (b"\x02", third)):
        verifier.verify(bytes.fromhex(each["Signature"]["der"]), message, ec.ECDSA(SHA256()))


def test_batch_with_several_rooms_can_sign_with_single_calls(key: list[Party]) -> None:
    names = [room(key[0], 2) for _ in range(2)]
    requests = [sign_body(key[0], name) for name in names]
    signed, first, second = in_parallel(
        lambda: key[0].user.ok("POST /ecdsa/batch-sign", {"sign_requests": requests}),
        *(lambda name=name: key[1].user.ok("POST /ecdsa/sign", sign_body(key[1], name)) for name in names),
    )
    assert signed == [{"Signature": first}, {"Signature": second}]


def test_different_messages_are_refused(key: list[Party]) -> None:
    name = room(key[0], 2)
    answers = in_parallel(
        lambda: key[0].user.call("POST /ecdsa/sign", sign_body(key[0], name, msg="00")),
        lambda: key[1].user.call("POST /ecdsa/sign", sign_body(key[1], name, msg="01")),
    )
    assert [answer.error for answer in answers] == [TIMED_OUT] * 2
    sign(key[:2])


def test_room_for_fewer_signers_than_the_threshold_is_refused(key: list[Party]) -> None:
    with no_trace(key[0], events=("sign.requested", "sign.failed")):
        assert key[0].user.call("POST /ecdsa/sign", sign_body(key[0], room(key[0], 1))).error == REFUSED


def test_key_can_be_generated_only_once(key: list[Party]) -> None:
    with no_trace(key[0]):
        answer = key[0].user.call("POST /ecdsa/keygen", keygen_body(key[0], key, 2, room(key[0], 3)))
        assert answer.error == (400, "already_performed_keygen")


def test_user_can_have_a_limited_number_of_keys_without_a_share(cluster: Cluster) -> None:
    user = new_party(cluster.vertices[0].url, cluster.vertices[0].admin_token, "ecdsa").user
    answers = [user.call("GET /ecdsa/create") for _ in range(50)]
    assert [answer.status for answer in answers] == [200] * 49 + [400], "conftest.py sets the limit to 50"
    assert answers[-1].error == (400, "too_many_unused_keys")


def test_asynchronous_call_returns_the_address_of_its_result(key: list[Party]) -> None:
    name = room(key[0], 2)
    begun = key[0].user.call("POST /ecdsa/sign", sign_body(key[0], name), prefer="respond-async")
    assert (begun.status, begun.headers["Location"]) == (202, f"/operations/{begun.body['operation_id']}")
    path = f"GET {begun.headers['Location']}"
    assert key[0].user.ok(path)["state"] == "pending"
    signature = key[1].user.ok("POST /ecdsa/sign", sign_body(key[1], name))
    until(lambda: key[0].user.ok(path)["state"], "done")
    assert key[0].user.ok(path)["result"] == signature
    assert key[1].user.call(path).error == (404, "not_found")
