"""Tests that calls which disagree fail at every party, say what differs, and leave all keys free for a retry."""

from dataclasses import dataclass, replace
from typing import Any
from uuid import uuid4

import msgspec
import pytest
from django.urls import reverse

from keys.calls import operations
from keys.models import KeyShare, Operation, ProtocolSession
from keys.sessions import failover, failure_notices, replay, services, worker
from keys.sessions.long_frames import to_messages
from keys.shares.identities import identity_open
from mpc.identity import Identity
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare
from relay.client import FAILURE_SLOT, Exchanged, Message, RelayRefused
from reshare.models import Reshare
from reshare.protocol.handler import ReshareHandler
from tests.audit.console import client_of
from tests.console.pages import visible
from tests.life import RELAY, Party, Vertex, in_parallel, keygen_request
from tests.mpc.reshares import state_protocol
from tests.reshare.requests import (
    departing_request,
    existing_request,
    joining_request,
    new_quorum,
    refresh_request,
    request_fields,
)
from vertex.errors import ApiError

SCHEME = "ed25519"
REQUESTS = {"a": existing_request, "b": existing_request, "c": departing_request, "d": joining_request}
ROLES = {"stayer": "b", "leaver": "c", "joiner": "d"}
long = pytest.mark.long


@dataclass
class Scene:
    """A key of a, b and c, in which d replaces c. The party x has nothing to do with it."""

    vertex: Vertex
    parties: dict[str, Party]
    room: str = ""

    def call(self, request: Any, party: Party, size: int | None = None, **fields: Any) -> Operation:
        """Make a call as the view does, and deliver the room's refusal as `listen` does."""
        common = request_fields(self.vertex, party, self.room)
        room, operation = replace(common["room"], size=size, key_id=party.key_id), common["operation"]
        try:
            with services.report_refusal(room, party.user):
                request(**common | {"room": room}, **fields)
        except ApiError as error:
            operations.finish(operation_id=operation.id, error=error)
        if refused := self.vertex.relay.rooms[self.room].refused:
            services.room_refused(url=RELAY, room=self.room, err_type=refused)
        return operation

    def reshare(self, name: str, *, key: str = "", new: str = "abd", t: int = 2, **fields: Any) -> Operation:
        """Make a party's call. With `key`, it names another key of that scheme."""
        party = self.parties[name]
        if key:
            party = self.vertex.party(name, key) if name == "d" else self.other_key(name, key)
        return self.call(REQUESTS[name], party, **new_quorum([self.parties[each] for each in new], t), **fields)

    def other_key(self, name: str, scheme: str = SCHEME) -> Party:
        return self.vertex.keygen(name + "yz", 2, scheme)[0]

    def fill_room(self) -> list[Operation]:
        self.room = self.vertex.room(4)
        return [self.reshare(name) for name in "abcd"]

    def assert_all_fail(self, calls: list[Operation], *texts: str) -> None:
        self.vertex.run()
        for call in calls:
            call.refresh_from_db()
            assert call.state == "failed", f"{call.caller} is {call.state}"
            assert all(text in call.result["err_msg"] for text in texts), call.result
            assert "missing" not in call.result["err_msg"]
        assert not ProtocolSession.objects.filter(finished_at=None).exclude(state="settling").exists()

    def assert_all_succeed(self, calls: list[Operation]) -> None:
        self.vertex.run()
        for call in calls:
            call.refresh_from_db()
            assert call.state == "done", call.result


@pytest.fixture
def scene(vertex, monkeypatch):
    join = vertex.relay.join

    def join_if_size_fits(room, *, min_size, max_size, room_size=0, **terms):
        size = vertex.relay.rooms[room].size if room in vertex.relay.rooms else room_size
        if not min_size <= size <= max_size or room_size not in (0, size):
            raise RelayRefused("room_size", "the room has another size")
        return join(room, room_size=room_size, **terms)

    monkeypatch.setattr(vertex.relay, "join", join_if_size_fits)
    for module in ("start", "refusals"):  # each party stands for a vertex, which wouldn't see the others' sessions
        monkeypatch.setattr(f"keys.sessions.{module}.is_outsider", lambda *_: False)
    parties = [*vertex.keygen("abc", 2, SCHEME), *(vertex.party(name, SCHEME) for name in "dx")]
    return Scene(vertex, {party.name: party for party in parties}, vertex.room(4))


def run_worker(call):
    session = ProtocolSession.objects.get(operation=call)
    services.wake(session)
    worker.run_next_session("protocol", session.id)


KEY, IDS, MISFIT = "parameters differ: the key that key_id", "parameters differ: the keygen ids", "match the room size"
# name: the mistake, and what every caller reads if the stayer, the leaver or the joiner makes it
MISTAKES = {
    "key": ({"key": SCHEME}, [KEY, KEY, IDS]),
    "scheme": ({"key": "bip340"}, ["parameters differ: scheme"] * 3),
    "threshold": ({"t": 3}, ["parameters differ: new_threshold"] * 3),
    "deletions": ({"deletions_required": 3}, ["parameters differ: deletions_required"] * 3),
    "extra party": ({"new": "abdx"}, [IDS] * 3),
    "other joiner": ({"new": "abx"}, [IDS] * 3),
    "other stayer": ({"new": "xbd"}, [IDS] * 3),
    "no stayer": ({"new": "bd"}, [IDS] * 3),
    "no joiner": ({"new": "ab"}, [MISFIT, MISFIT, None]),  # a party need not list itself
    "leaver listed": ({"new": "abcd"}, [IDS, "a departing party", IDS]),
    "room size": ({"size": 3}, ["different room_size"] * 3),
}
CASES = [
    pytest.param(name, wrong, text, id=f"{role}-{case}", marks=() if (role, case) == ("stayer", "key") else long)
    for case, (wrong, texts) in MISTAKES.items()
    for (role, name), text in zip(ROLES.items(), texts, strict=True)
    if text
]


@pytest.mark.parametrize(("name", "wrong", "text"), CASES)
def test_every_caller_learns_what_differs_and_a_corrected_call_works(scene, name, wrong, text):
    early, *late = "abcd".replace(name, "")
    calls = [scene.reshare(early), scene.reshare(name, **wrong)]
    scene.vertex.run()
    calls += [scene.reshare(each) for each in late]
    scene.assert_all_fail(calls, text)
    assert {call.result["err_type"] for call in calls if call.caller != name} == {"executor_result"}
    assert set(Reshare.objects.values_list("state", "rid")) == {("failed", None)}
    scene.assert_all_succeed(scene.fill_room())


def set_deadlines(monkeypatch, settings):
    """Give b longer deadlines than the others."""
    begin = ReshareHandler.begin

    def begin_with_own_settings(handler, session):
        name = session.operation.caller
        settings.VERTEX_STORE_BY, settings.VERTEX_VOTE_BY = (300, 1_209_600) if name == "b" else (120, 604_800)
        return begin(handler, session)

    monkeypatch.setattr(ReshareHandler, "begin", begin_with_own_settings)


def test_parties_with_different_deadlines_reshare_and_each_keeps_its_own(scene, monkeypatch, settings):
    set_deadlines(monkeypatch, settings)
    scene.assert_all_succeed(scene.fill_room())
    rows = Reshare.objects.order_by("session__operation__caller").values_list("state", "store_by", "vote_by")
    usual = ("voting", 120, 604_800)
    assert list(rows) == [usual, ("voting", 300, 1_209_600), usual, usual]


@pytest.mark.parametrize("name", ["c", pytest.param("d", marks=long)], ids=["leaver", "joiner"])
def test_reshare_with_an_outdated_party_names_it_and_succeeds_after_its_upgrade(scene, operators, monkeypatch, name):
    with monkeypatch.context() as before_upgrade:
        state_protocol(before_upgrade, "reshare", {scene.parties[name].identity})
        calls = scene.fill_room()
        scene.assert_all_fail(calls, f"{scene.parties[name].keygen_id} must upgrade")
    assert {call.result["err_code"] for call in calls} == {"upgrade_required"}
    assert set(Reshare.objects.values_list("state", "rid")) == {("failed", None)}
    page = reverse("admin:keys_keyshare_change", args=[scene.parties["a"].key_id])
    assert f"{scene.parties[name].keygen_id} must upgrade" in visible(client_of("approver").get(page))
    scene.assert_all_succeed(scene.fill_room())
    assert "must upgrade" not in visible(client_of("approver").get(page))


def test_hello_that_was_sent_before_the_upgrade_is_not_continued(scene, monkeypatch):
    calls = scene.fill_room()
    with monkeypatch.context() as before_upgrade:
        state_protocol(before_upgrade, "reshare", {party.identity for party in scene.parties.values()})
        run_worker(calls[0])
    services.wake(ProtocolSession.objects.get(operation=calls[0]))
    scene.assert_all_fail(calls, "upgrade")
    assert set(Reshare.objects.values_list("state", "rid")) == {("failed", None)}
    scene.assert_all_succeed(scene.fill_room())


@pytest.mark.parametrize("size", [pytest.param(None, marks=long), 3])
@pytest.mark.parametrize("name", [pytest.param("b", marks=long), "d"])
def test_unlisted_key_that_overfills_the_room_ends_all_calls(scene, name, size):
    scene.room = str(uuid4()) if size else scene.vertex.room(3)
    early, late = "abd".replace(name, "")
    calls = [scene.reshare(each, size=size, key=SCHEME if each == name else "") for each in (early, name, late)]
    scene.assert_all_fail(calls, "key_id", "is not in keygen_ids")
    assert [call.result["err_type"] for call in calls] == ["executor_result", "bad_request_params", "executor_result"]


@long
@pytest.mark.parametrize(
    ("field", "value"), [("expected_pubkey", bytes(32)), ("old_threshold", 3)], ids=["key", "threshold"]
)
def test_wrong_expectation_of_a_joiner_says_that_the_retry_needs_a_new_key_id(scene, field, value):
    calls = [*map(scene.reshare, "abc"), scene.reshare("d", **{field: value})]
    scene.assert_all_fail(calls, field, "new key ids")
    assert scene.parties["d"].state != "created"
    scene.parties["d"] = scene.vertex.party("d", SCHEME)
    scene.assert_all_succeed(scene.fill_room())


@long
def test_workers_stop_waiting_when_the_last_hello_arrives(scene, monkeypatch):
    calls = [scene.reshare("b", key=SCHEME), *map(scene.reshare, "acd")]
    parked = []
    monkeypatch.setattr(replay, "PARK_AFTER", 20.0)
    monkeypatch.setattr(replay.ReplayedRunner, "_park_or_time_out", lambda *args, **named: parked.append(args))
    in_parallel([lambda call=call: run_worker(call) for call in calls])
    assert not parked
    scene.assert_all_fail(calls, KEY)
    others = ", ".join(sorted(scene.parties[name].keygen_id for name in "ac"))
    assert f"(one at {others}; another at this party)" in calls[0].result["err_msg"]


@long
def test_calls_that_differ_end_although_another_partys_worker_is_late(scene):
    calls = [scene.reshare("a"), scene.reshare("b", t=3), *map(scene.reshare, "cd")]
    for call in (calls[0], calls[1], calls[0]):
        run_worker(call)
    assert Operation.objects.filter(state="failed").count() == 2
    scene.assert_all_fail(calls, "new_threshold", "2 at ", "3 at ")


@long
def test_party_with_a_wrong_key_is_not_blamed_for_another_that_never_calls(scene):
    calls = [scene.reshare("a"), scene.reshare("b", key=SCHEME), scene.reshare("d")]
    services.session_cancel(calls[0].id)
    calls[0].refresh_from_db()
    missing = calls[0].result["err_msg"].split("; ")[1]
    assert missing.startswith("missing: 1 of ")
    assert {name for name, party in scene.parties.items() if party.keygen_id in missing} == {"b", "c"}


@long
@pytest.mark.parametrize(
    ("holders", "size", "text"), [("byz", None, KEY), ("by", None, MISFIT), ("bwyz", 3, "room_size")]
)
def test_refresh_of_different_keys_ends_at_all(scene, holders, size, text):
    a, b, c = (scene.parties[name] for name in "abc")
    other, scene.room = scene.vertex.keygen(holders, 2, SCHEME)[0], scene.vertex.room(3)
    scene.assert_all_fail([scene.call(refresh_request, party, size) for party in (a, other, c)], text)
    scene.room = scene.vertex.room(3)
    scene.assert_all_succeed([scene.call(refresh_request, party) for party in (a, b, c)])


@long
@pytest.mark.parametrize(
    ("own", "others", "t", "text"),
    [("x", "ac", 2, IDS), ("b", "ax", 2, IDS), ("b", "ac", 3, "differ: threshold"), ("b", "acx", 2, MISFIT)],
    ids=["key", "other party", "threshold", "extra party"],
)
def test_key_generation_with_different_calls_ends_at_all(scene, own, others, t, text):
    parties = {name: scene.vertex.party(name, SCHEME) for name in "abcx"}

    def call(own, others, t=2):
        ids = [parties[name].keygen_id for name in others]
        return scene.call(keygen_request, parties[own], num_parties=len(ids) + 1, threshold=t, keygen_ids=ids)

    scene.room = scene.vertex.room(3)
    scene.assert_all_fail([call("a", "bc"), call(own, others, t), call("c", "ab")], text)
    scene.room = scene.vertex.room(3)
    scene.assert_all_succeed([call("a", "bc"), call("b", "ac"), call("c", "ab")])


def outsiders_hello(scene: Scene, room: str = "") -> Message:
    """Return a validly signed hello with another party list, from a party that no call names."""
    outsider = Identity(bytes(32))
    new = (outsider.public, scene.parties["a"].identity)
    config = ReshareConfig(room or scene.room, 4, SCHEME, new, 2, 60, 60, "joining", deals=False)
    return next(to_messages(next(reshare(outsider, config, None, SystemRng())).frames))


def deliver(scene: Scene, sender: str, body: bytes) -> None:
    scene.vertex.relay.rooms[scene.room].slots[outsiders_hello(scene).session, 0, sender, ""] = body


def test_outsiders_calls_do_not_end_a_reshare_whose_room_is_full(scene):
    calls, quorum = scene.fill_room(), new_quorum([scene.parties[name] for name in "abcd"])
    for size in (None, 4, 5):
        call = scene.call(joining_request, scene.vertex.party("x", SCHEME), size, **quorum)
        call.refresh_from_db()
        assert call.state == "failed"
    scene.assert_all_succeed(calls)


@long
@pytest.mark.parametrize("case", ["forged", "of another room", "after all hellos"])
def test_outsiders_hello_is_ignored_even_if_the_relay_delivers_it(scene, case):
    calls = scene.fill_room()
    hello = outsiders_hello(scene, str(uuid4()) if case == "of another room" else "")
    if case == "after all hellos":
        for call in calls:
            run_worker(call)
    deliver(scene, hello.sender, hello.body[:-64] + bytes(64) if case == "forged" else hello.body)
    scene.assert_all_succeed(calls)


@long
def test_outsiders_hello_at_a_further_relay_is_ignored(scene, monkeypatch):
    calls = scene.fill_room()
    answer = Exchanged((outsiders_hello(scene),), "", None)
    with monkeypatch.context() as patch:
        patch.setattr(failover, "further_answers", lambda *args: [("http://further.test", answer)])
        for call in calls:
            run_worker(call)
    scene.assert_all_succeed(calls)


@long
@pytest.mark.parametrize("sender", ["x", "c", "d"])
def test_failure_notice_at_a_further_relay_counts_only_from_a_party(scene, monkeypatch, sender):
    calls = scene.fill_room()
    session, party = ProtocolSession.objects.get(operation=calls[0]), scene.parties[sender]
    identity = identity_open(KeyShare.objects.get(id=party.key_id).identity)
    signature = identity.sign("failure", *failure_notices._signed_parts(session, 0, "keystore_error"))
    notice = Message(FAILURE_SLOT, 0, party.identity.hex(), "", msgspec.msgpack.encode(("keystore_error", signature)))
    monkeypatch.setattr(
        failover, "further_answers", lambda *args: [("http://further.test", Exchanged((notice,), "", None))]
    )
    run_worker(calls[0])
    session.refresh_from_db()
    assert session.state == ("running" if sender == "x" else "failed")


@long
@pytest.mark.parametrize("means", ["invalid call", "failure notice"])
def test_outsider_needs_no_mismatch_to_end_a_reshare_before_its_room_is_full(scene, means):
    calls = [scene.reshare(name) for name in "abc"]
    quorum = new_quorum([scene.parties[name] for name in "ab"], 9 if means == "invalid call" else 2)
    outsiders = scene.call(joining_request, scene.parties["x"], **quorum)
    services.session_cancel(outsiders.id)
    scene.assert_all_fail(calls, "refused the request" if means == "invalid call" else " failed (")
