"""Tests of batch-sign, which makes many signatures in one call: its results, rooms, limits and stored data."""

import threading
from collections.abc import Sequence
from datetime import timedelta
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, SECP256K1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA256
from django.utils import timezone

from audit.models import Event
from keys.calls import operations
from keys.chains.message_digest import digest_of
from keys.models import KeyShare, Operation, PairState, ProtocolSession
from keys.sessions import rooms, services, worker
from keys.sessions.sweep import sweep
from keys.signing import batch as batch_signing
from keys.signing.start import signing_cancel
from mpc.batch import NOT_AGREED
from mpc.wire import SealedBundle
from tests.api import row_counts
from tests.life import RELAY, Party, Vertex, in_parallel
from tests.mpc.simulator import Lie, edit
from vertex.errors import ApiError

pytestmark = pytest.mark.long

Fields = dict[str, Any]
Answers = list[dict[str, Any]]


def fields(scheme: str, room: str, number: int, **more: Any) -> Fields:
    """Return one request of a batch, as the serializer returns it."""
    what: Fields = {"msg": bytes((number,)) * 32, "room_uuid": room}
    return what | ({"hash_algo": "sha256"} if scheme == "ecdsa" else {}) | more


def request_batch(vertex: Vertex, party: Party, requests: Sequence[Fields]) -> Operation:
    operation = vertex.operation(party)
    batch_signing.start_batch(
        user=party.user,
        operation=operation,
        scheme=party.share.scheme,
        requests=[{"key_id": party.key_id, **each} for each in requests],
        deadline=operation.deadline,
    )
    return operation


def run_signers() -> None:
    while worker.run_next_session("sign"):
        pass


def sign(vertex: Vertex, batches: Sequence[tuple[Party, Sequence[Fields]]]) -> list[Any]:
    """Let each party sign the batch, and return the parties' answers."""
    made = [request_batch(vertex, party, requests) for party, requests in batches]
    for name, room in vertex.relay.rooms.items():
        if room.refused:
            services.room_refused(url=RELAY, room=name, err_type=room.refused)
    in_parallel([run_signers] * ProtocolSession.objects.filter(kind="sign").count())
    for operation in made:
        operation.refresh_from_db()
    assert {operation.state for operation in made} <= {"done", "failed"}
    return [operation.result for operation in made]


def result_types(answers: Answers) -> list[str]:
    """Return `Signature` or the error type for each request of the batch."""
    return [each["Error"]["err_type"] if "Error" in each else next(iter(each)) for each in answers]


def digest(number: int) -> str:
    return digest_of(bytes((number,)) * 32, "sha256").hex()


def event_digests(action: str, party: Party) -> list[str]:
    """Return the digests in the party's events with this action, in the order of the events."""
    found = Event.objects.filter(action=action, subject=str(party.key_id)).order_by("seq")
    return [event.data["digest"] for event in found if "digest" in event.data]


@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519", "bip340"])
def test_batch_in_one_room_may_have_mixed_results(vertex: Vertex, scheme: str) -> None:
    first, second = vertex.keygen("ab", 2, scheme)
    room = vertex.room(2)
    requests = [fields(scheme, room, number) for number in range(4)]
    theirs = [requests[0], fields(scheme, room, 99), *requests[2:]]
    answers = sign(vertex, [(first, requests), (second, theirs)])
    for each in answers:
        assert result_types(each) == ["Signature", "executor_result", "Signature", "Signature"]
        assert each[1]["Error"]["err_msg"] == NOT_AGREED
    assert answers[0] == answers[1]
    assert len({str(each) for each in answers[0]}) == 4
    assert set(answers[0][0]["Signature"]) == ({"r", "s", "v", "der"} if scheme == "ecdsa" else {"signature"})
    for party, other in ((first, 1), (second, 99)):
        assert event_digests("sign.requested", party) == [digest(number) for number in (0, other, 2, 3)]
        assert (
            event_digests("sign.released", party)
            == event_digests("sign.done", party)
            == [digest(number) for number in (0, 2, 3)]
        )
        assert event_digests("sign.failed", party) == [digest(other)]
    for session in ProtocolSession.objects.filter(kind="sign"):
        assert session.state == "done"
        assert not any("message" in item for item in session.params["items"]), "messages must not be stored"
        assert len(session.params["items"]) == 4


def test_signatures_of_a_batch_verify(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    room = vertex.room(2)
    requests = [fields("ecdsa", room, number) for number in range(3)]
    [answers, _] = sign(vertex, [(party, requests) for party in parties])
    key = EllipticCurvePublicKey.from_encoded_point(SECP256K1(), bytes(parties[0].share.public_key or b""))
    for number, each in enumerate(answers):
        der = bytes.fromhex(each["Signature"]["der"])
        key.verify(der, bytes.fromhex(digest(number)), ECDSA(Prehashed(SHA256())))


def test_party_that_refuses_a_request_reports_its_own_error(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2)
    room = vertex.room(2)
    requests = [fields("ecdsa", room, number) for number in range(2)]
    broken = [requests[0], fields("ecdsa", room, 1, hash_algo="none", msg=b"too short")]
    mine, theirs = sign(vertex, [(first, requests), (second, broken)])
    assert result_types(mine) == ["Signature", "executor_result"]
    assert result_types(theirs) == ["Signature", "bad_request_params"]
    assert event_digests("sign.requested", second) == event_digests("sign.done", second) == [digest(0)]
    assert event_digests("sign.failed", second) == []
    assert vertex.relay.rooms[room].refused is None, "the room must stay open for the other requests"


def test_each_request_may_have_its_own_room(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2)
    rooms = [vertex.room(2) for _ in range(3)]
    requests = [fields("ecdsa", room, number) for number, room in enumerate(rooms)]
    theirs = [requests[0], requests[1] | {"hash_algo": "none", "msg": b"too short"}, requests[2]]
    mine, answers = sign(vertex, [(first, requests), (second, theirs)])
    assert result_types(mine) == ["Signature", "executor_result", "Signature"]
    assert result_types(answers) == ["Signature", "bad_request_params", "Signature"]
    assert mine[::2] == answers[::2]
    assert "for this room (bad_request_params)" in mine[1]["Error"]["err_msg"]
    assert Operation.objects.exclude(parent=None).exclude(state="pending").count() == 6
    assert set(event_digests("sign.done", first)) == {digest(0), digest(2)}


def test_stranger_who_names_the_room_does_not_end_a_signature(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2)
    room = vertex.room(2)
    operations = [vertex.ask_sign(first, room)]
    rooms.join(ProtocolSession.objects.get(kind="sign"))  # the first party that joins decides for which key a room is
    strangers = (vertex.party("z"), vertex.keygen("yz", 2)[0])
    answers = [request_batch(vertex, stranger, [fields("ecdsa", room, 1)]) for stranger in strangers]
    operations.append(vertex.ask_sign(second, room))
    in_parallel([run_signers] * 3)
    for operation in (*operations, *answers):
        operation.refresh_from_db()
    assert [operation.state for operation in operations] == ["done"] * 2
    assert ["Error" in answer.result[0] for answer in answers] == [True] * 2


def test_batch_of_one_can_be_signed_with_a_single_request(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2)
    room = vertex.room(2)
    operation = request_batch(vertex, first, [fields("ecdsa", room, 1)])
    single = vertex.ask_sign(second, room, bytes.fromhex(digest(1)))
    in_parallel([run_signers] * 2)
    operation.refresh_from_db()
    single.refresh_from_db()
    assert operation.result == [{"Signature": single.result}]


def test_batch_and_single_request_in_one_room_fail(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2)
    room = vertex.room(2)
    operation = request_batch(vertex, first, [fields("ecdsa", room, number) for number in range(2)])
    vertex.ask_sign(second, room, bytes.fromhex(digest(0)))
    in_parallel([run_signers] * 2)
    operation.refresh_from_db()
    assert (operation.state, operation.result["err_type"]) == ("failed", "executor_result")
    assert "protocol" in operation.result["err_msg"]


INVALID_BATCHES: dict[str, tuple[Any, str]] = {
    "two rooms for three requests": (
        lambda rooms, key: [{"room_uuid": rooms[at]} for at in (0, 0, 1)],
        "bad_request_params",
    ),
    "two keys in one room": (
        lambda rooms, key: [{"room_uuid": rooms[0]}, {"room_uuid": rooms[0], "key_id": key}],
        "bad_request_params",
    ),
    "two relays for one room": (
        lambda rooms, key: [{"room_uuid": rooms[0]}, {"room_uuid": rooms[0], "relay_address": "other"}],
        "bad_request_params",
    ),
    "too many for one room": (lambda rooms, key: [{"room_uuid": rooms[0]}] * 101, "batch_too_large"),
    "a relay that is not allowed": (
        lambda rooms, key: [{"room_uuid": rooms[0], "relay_address": "evil.example"}] * 2,
        "bad_request_params",
    ),
}


@pytest.mark.parametrize(("make", "err_type"), INVALID_BATCHES.values(), ids=INVALID_BATCHES.keys())
def test_invalid_batch_is_refused_and_stores_nothing(vertex: Vertex, make: Any, err_type: str) -> None:
    parties = vertex.keygen("abc", 3, "ed25519")
    rooms = [vertex.room(3) for _ in range(2)]
    requests = [fields("ed25519", "", 0) | each for each in make(rooms, parties[1].key_id)]
    before = row_counts()
    with pytest.raises(ApiError) as refused:
        request_batch(vertex, parties[0], requests)
    assert refused.value.err_type == err_type
    assert row_counts() == before | {"Operation": before["Operation"] + 1}, "only the operation that the test created"


@pytest.mark.parametrize(("count", "largest"), [(2, 3), (66, 3), (67, 3), (100, 3), (101, 2)])
def test_large_batch_limits_the_size_of_its_room(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, count: int, largest: int
) -> None:
    [party, *_] = vertex.keygen("abc", 2, "ed25519")
    joined: list[tuple[int, int]] = []
    join = vertex.relay.join

    def record_join(room: str, *, party: str, **wanted: Any) -> Any:
        joined.append((wanted["min_size"], wanted["max_size"]))
        return join(room, party=party, **wanted)

    monkeypatch.setattr(vertex.relay, "join", record_join)
    request_batch(vertex, party, [fields("ed25519", vertex.room(2), 0)] * count)
    run_signers()
    assert set(joined) == {(2, largest)}


@pytest.mark.parametrize("why", ["unknown key", "superseded share"])
def test_room_is_refused_if_every_request_of_a_batch_is(vertex: Vertex, why: str) -> None:
    parties = vertex.keygen("ab", 2)
    room, key_id = vertex.room(2), parties[0].key_id
    if why == "unknown key":
        key_id = parties[1].key_id
    else:
        KeyShare.objects.filter(id=key_id).update(state="superseded")
    before = ProtocolSession.objects.count()
    operation = request_batch(vertex, parties[0], [fields("ecdsa", room, number, key_id=key_id) for number in range(2)])
    operation.refresh_from_db()
    expected = "key_id_not_exists" if why == "unknown key" else "share_superseded"
    assert (operation.state, operation.status, result_types(operation.result)) == ("done", 200, [expected] * 2)
    assert vertex.relay.rooms[room].refused == expected
    assert ProtocolSession.objects.count() == before


def flipped_extension(bundle: Any) -> None:
    items = list(bundle.items)
    items[1] = items[1][:-1] + bytes((items[1][-1] ^ 1,))
    bundle.items = tuple(items)


def test_cheating_in_one_request_ends_the_batch_with_a_ban(vertex: Vertex) -> None:
    liar, victim = parties = vertex.keygen("ab", 2)
    room = vertex.room(2)
    requests = [fields("ecdsa", room, number) for number in range(3)]
    with Lie(liar.identity, 1, edit(SealedBundle, flipped_extension), receiver=victim.identity).active():
        answers = sign(vertex, [(party, requests) for party in parties])
    assert [each["err_type"] for each in answers] == ["executor_result"] * 2
    assert liar.keygen_id in answers[1]["err_msg"]
    assert PairState.objects.get(share=victim.key_id, peer=liar.identity).banned_at is not None
    assert Event.objects.filter(action="pair.banned").count() == 1
    assert event_digests("sign.released", victim) == event_digests("sign.done", victim) == []


def test_superseded_share_releases_no_signature_of_a_batch(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    room = vertex.room(2)
    made = [request_batch(vertex, party, [fields("ecdsa", room, number) for number in range(2)]) for party in parties]
    KeyShare.objects.filter(id=parties[0].key_id).update(state="superseded")
    in_parallel([run_signers] * 2)
    for operation in made:
        operation.refresh_from_db()
    assert [operation.state for operation in made] == ["failed", "failed"]
    assert made[0].result["err_type"] == "share_superseded"
    assert not Event.objects.filter(action="sign.released").exists()


@pytest.mark.parametrize("scheme", ["ecdsa", "bip340"])
def test_batch_of_a_lost_worker_is_never_run_again(
    vertex: Vertex, scheme: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    parties = vertex.keygen("ab", 2, scheme)
    room = vertex.room(2)
    made = [request_batch(vertex, party, [fields(scheme, room, number) for number in range(2)]) for party in parties]
    gone = timezone.now() - timedelta(seconds=1)
    ProtocolSession.objects.filter(kind="sign").update(state="running", lease_until=gone)
    monkeypatch.setattr(worker, "OneShotRunner", None)  # the test fails if a worker runs the protocol again
    sweep()
    for operation in made:
        operation.refresh_from_db()
        assert operation.state == "failed"
        assert "worker running this request" in operation.result["err_msg"]
    assert not any("message" in item for s in ProtocolSession.objects.filter(kind="sign") for item in s.params["items"])


# --- parts of a batch ---------------------------------------------------------------------------------------------


@pytest.fixture
def batch_with_parts(vertex: Vertex) -> tuple[Operation, list[Operation]]:
    operation = vertex.operation(vertex.party("a"))
    return operation, operations.create_parts(operation, parts=3)


def test_cancelled_batch_fails_requests_that_have_not_begun(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2)
    rooms = [vertex.room(2) for _ in range(3)]
    operation = request_batch(vertex, first, [fields("ecdsa", room, number) for number, room in enumerate(rooms)])
    vertex.ask_sign(second, rooms[1], bytes.fromhex(digest(1)))
    in_parallel([run_signers] * 4)
    operation.refresh_from_db()
    assert operation.state == "pending"
    signing_cancel(operation_id=operation.id)
    operation.refresh_from_db()
    assert (operation.state, result_types(operation.result)) == (
        "done",
        ["executor_result", "Signature", "executor_result"],
    )
    assert "not all 2 parties joined" in operation.result[0]["Error"]["err_msg"]


def test_cancelled_batch_in_one_room_fails_as_a_whole(vertex: Vertex) -> None:
    [party, _] = vertex.keygen("ab", 2, "ed25519")
    operation = request_batch(vertex, party, [fields("ed25519", vertex.room(2), 0)] * 2)
    signing_cancel(operation_id=operation.id)
    operation.refresh_from_db()
    assert (operation.state, operation.result["err_type"]) == ("failed", "executor_result")


def test_batch_ends_once_if_its_parts_end_at_the_same_time(batch_with_parts: tuple[Operation, list[Operation]]) -> None:
    operation, parts = batch_with_parts
    together = threading.Barrier(len(parts))

    def end(at: int) -> None:
        together.wait(timeout=30)
        error = ApiError("share_erased", "m") if at == 1 else None
        assert operations.finish(operation_id=parts[at].id, result={"signature": str(at)}, error=error)
        assert not operations.finish(operation_id=parts[at].id, result={}), "a part can end only once"

    in_parallel([lambda at=at: end(at) for at in range(3)])  # type: ignore[misc]
    operation.refresh_from_db()
    assert (operation.state, operation.status) == ("done", 200)
    assert operation.result == [
        {"Signature": {"signature": "0"}},
        {"Error": {"err_type": "share_erased", "err_msg": "m"}},
        {"Signature": {"signature": "2"}},
    ]


def test_batch_expires_with_its_parts(batch_with_parts: tuple[Operation, list[Operation]]) -> None:
    operation, parts = batch_with_parts
    operations.finish(operation_id=parts[0].id, result={"signature": "0"})
    Operation.objects.filter(id=operation.id).update(deadline=timezone.now() - timedelta(seconds=1))
    assert operations.end_overdue() == 0
    operation.refresh_from_db()
    assert operation.state == "pending"
    Operation.objects.update(deadline=timezone.now() - timedelta(seconds=1))
    assert operations.end_overdue() == 2
    operation.refresh_from_db()
    assert result_types(operation.result) == ["Signature", "not_ready", "not_ready"]
