"""Tests that a request whose room isn't full can be cancelled, and that only its owner or an operator can end it."""

from uuid import uuid4

import pytest
from django.urls import reverse

from audit.models import Event
from keys.models import KeyShare, Operation, ProtocolSession
from keys.sessions import cancelling, services, worker
from peers.plans.storing import conflicts_of
from relay.client import RelayUnavailable
from reshare.models import Reshare
from tests.api import error_of
from tests.audit.console import client_of
from tests.decided import allow_reshares
from tests.life import RELAY
from tests.reshare.requests import new_quorum

SCHEME = "ed25519"
REFUSED = (400, "bad_request_params")


class Scene:
    """A 2-of-3 key of a, b and c, an unused key of d, and a room for four in which they replace c with d."""

    def __init__(self, vertex, new_user):
        self.vertex, self.apis = vertex, {name: new_user(name) for name in "abcd"}
        self.parties = dict(zip("abcd", [*vertex.keygen("abc", 2, SCHEME), vertex.party("d", SCHEME)], strict=True))
        self.room, self.quorum = vertex.room(4), new_quorum([self.parties[name] for name in "abd"])
        allow_reshares(*(party.user for party in self.parties.values()))

    def request(self, name):
        route = {"c": "departing", "d": "new"}.get(name, "existing")
        body = {"room_uuid": self.room, "key_id": str(self.parties[name].key_id), **self.quorum}
        return f"POST /{SCHEME}/reshare/{route}-party", body

    def join(self, names):
        """Send these parties' requests, and return the id of the first one's operation."""
        sent = [self.apis[name].call(*self.request(name), prefer="respond-async") for name in names]
        assert [response.status_code for response in sent] == [202] * len(names), sent[-1].json()
        return sent[0].json()["operation_id"]

    def cancel(self, name, operation_id):
        return self.apis[name].call(f"POST /operations/{operation_id}/cancel", {"reason": "c never came"})

    def run(self):
        """Deliver the relay's news as `listen` does, and run the workers."""
        room = self.vertex.relay.rooms[self.room]
        if room.refused:
            services.room_refused(url=RELAY, room=self.room, err_type=room.refused)
        elif room.filled:
            services.room_full(url=RELAY, room=self.room, filled=room.filled, size=room.size)
        self.vertex.run()

    def outcome(self, name):
        return Operation.objects.filter(caller=f"user:{self.parties[name].user.id}").latest("created_at")

    def assert_unchanged(self):
        assert sorted(KeyShare.objects.values_list("state", flat=True)) == ["active"] * 3 + ["created"]
        assert set(Reshare.objects.values_list("state", "rid")) == {("failed", None)}
        assert not ProtocolSession.objects.filter(finished_at=None).exists()

    def assert_completes(self, missing):
        self.join(missing)
        self.run()
        assert list(Reshare.objects.values_list("state", flat=True)) == ["voting"] * 4


@pytest.fixture
def scene(vertex, new_user):
    return Scene(vertex, new_user)


def cancellations():
    return [(event.actor, event.data["reason"]) for event in Event.objects.filter(action="operation.cancelled")]


@pytest.mark.parametrize("names", ["abd", "cab", "dab"], ids=["existing", "departing", "joining"])
def test_owner_cancels_for_all_parties_and_the_same_keys_can_try_again(scene, names):
    operation_id = scene.join(names)
    assert [scene.cancel(names[0], operation_id).json()["error"]["err_code"] for _ in range(2)] == ["cancelled"] * 2
    assert cancellations() == [(f"user:{scene.parties[names[0]].user.id}", "c never came")]
    scene.run()
    for name in names[1:]:
        assert "another party cancelled its request" in scene.outcome(name).result["err_msg"]
    scene.assert_unchanged()
    Reshare.objects.all().delete()
    scene.room = scene.vertex.room(4)
    scene.assert_completes("abcd")


def test_another_user_cannot_cancel(scene):
    assert error_of(scene.cancel("b", scene.join("ab"))) == (404, "not_found")
    scene.assert_completes("cd")


def test_cancelling_needs_no_relay(scene):
    operation_id = scene.join("a")
    scene.vertex.relay.down = RelayUnavailable("it is down")
    assert scene.cancel("a", operation_id).json()["state"] == "failed"


def test_key_generation_can_be_cancelled(vertex, alice):
    parties = [vertex.party(name, SCHEME) for name in ("alice", "b")]
    operation = vertex.ask_keygen(parties[0], parties, 2, room := vertex.room(2))
    assert alice.call(f"POST /operations/{operation.id}/cancel").json()["state"] == "failed"
    assert (parties[0].state, vertex.relay.rooms[room].refused) == ("created", "cancelled")


def test_batch_ends_in_each_of_its_rooms(scene):
    key_id, rooms = str(scene.parties["a"].key_id), [scene.vertex.room(2) for _ in range(2)]
    body = {"key_id": key_id, "sign_requests": [{"room_uuid": room, "msg": "00"} for room in rooms]}
    sent = scene.apis["a"].call(f"POST /{SCHEME}/batch-sign", body, prefer="respond-async").json()
    while worker.run_next_session("sign"):
        pass
    result = scene.cancel("a", sent["operation_id"]).json()["result"]
    assert [each["Error"]["err_code"] for each in result] == ["cancelled"] * 2
    assert [scene.vertex.relay.rooms[room].refused for room in rooms] == ["cancelled"] * 2


# The race with the last party


@pytest.mark.parametrize("has_news", [True, False], ids=["known here", "known only to the relay"])
def test_full_room_is_not_cancelled(scene, has_news):
    operation_id = scene.join("abcd")
    if not has_news:
        ProtocolSession.objects.filter(operation=operation_id).update(state="waiting", woken=False)
    assert error_of(scene.cancel("a", operation_id)) == REFUSED
    scene.run()
    assert (set(Reshare.objects.values_list("state", flat=True)), cancellations()) == ({"voting"}, [])


@pytest.mark.parametrize("name", "acd")
@pytest.mark.parametrize("progress", ["full", "claimed", "hello sent", "stored"])
def test_room_that_fills_during_a_cancellation_gives_shares_to_all_or_none(scene, monkeypatch, name, progress):
    """The last party arrives after the relay has said that the room has a free place."""
    operation_id, ask = scene.join(name + "acd".replace(name, "")), cancelling.parties_in_room
    session_id = ProtocolSession.objects.get(operation=operation_id).id

    def ask_and_fill(session):
        room = ask(session)
        scene.join("b")
        if progress == "claimed":
            worker.claim(["reshare"], session_id)
        elif progress == "hello sent":
            worker.run_next_session("protocol", session_id)
        elif progress == "stored":
            scene.run()
        return room

    monkeypatch.setattr(cancelling, "parties_in_room", ask_and_fill)
    response = scene.cancel(name, operation_id)
    ProtocolSession.objects.filter(finished_at=None).update(lease_until=None, woken=True)
    scene.run()
    if progress == "full":
        assert response.json()["error"]["err_code"] == "cancelled"
        assert "failed (cancelled)" in scene.outcome("b").result["err_msg"]
        scene.assert_unchanged()
    else:
        assert response.json().get("state", response.status_code) == ("done" if progress == "stored" else 400)
        assert (KeyShare.objects.filter(state="quarantined").count(), cancellations()) == (3, [])


# The console


def test_operator_cancels_on_the_sessions_page(scene, operators):
    session = ProtocolSession.objects.get(operation=scene.join("ab"))
    url, form = reverse("admin:keys_protocolsession_change", args=[session.id]), {"change": "cancel", "reason": "late"}
    viewer, operator = client_of("viewer"), client_of("operator")
    assert ["Cancel the request" in each.get(url).text for each in (viewer, operator)] == [False, True]
    assert (viewer.post(url, form).status_code, cancellations()) == (403, [])
    pages = [operator.post(url, form, follow=True).text for _ in range(2)]
    assert ["Cancelled." in pages[0], "Cancel the request" in pages[0]] == [True, False]
    assert "Nothing was changed" in pages[1]
    assert cancellations() == [("operator:operator", "late")]
    scene.run()
    scene.assert_unchanged()


def test_page_that_was_opened_before_the_room_filled_cancels_nothing(scene, operators):
    session = ProtocolSession.objects.get(operation=scene.join("abcd"))
    url = reverse("admin:keys_protocolsession_change", args=[session.id])
    assert "all parties have joined" in client_of("operator").post(url, {"change": "cancel"}, follow=True).text
    assert cancellations() == []


# Conflicts


def conflicts(scene):
    """Return the messages with which other requests for a's key are refused."""
    party, api = scene.parties["a"], scene.apis["a"]
    body = {"room_uuid": str(uuid4()), "room_size": 3, "key_id": str(party.key_id)}
    responses = [
        api.call(f"POST /{SCHEME}/refresh", body),
        api.call(f"POST /{SCHEME}/reshare/existing-party", body | scene.quorum),
    ]
    assert {error_of(response) for response in responses} == {(400, "reshare_conflict")}
    return [*(response.json()["err_msg"] for response in responses), conflicts_of([party.share])[party.key_id].message]


def test_conflict_names_the_waiting_request_and_how_to_cancel_it(scene, admin):
    advice = f"POST /operations/{scene.join('ab')}/cancel"
    abort = admin.call(f"POST /reshares/{Reshare.objects.get(user=scene.parties['a'].user).id}/abort", {})
    assert [advice in message for message in (*conflicts(scene), abort.json()["err_msg"])] == [True] * 4


def test_conflict_names_the_running_request_and_then_its_attempt(scene):
    operation_id = scene.join("abcd")
    assert [(operation_id in text, "cancel" in text) for text in conflicts(scene)] == [(True, False)] * 3
    scene.run()
    assert [Reshare.objects.first().attempt in text for text in conflicts(scene)] == [True] * 3


# Other users' requests

ROUTES = (
    "keygen",
    "import/key-importer",
    "import/import-key-share-recipient",
    "export/full",
    "refresh",
    "reshare/existing-party",
    "reshare/new-party",
    "reshare/departing-party",
    "sign",
    "batch-sign",
)


def test_no_refused_request_of_another_user_ends_a_waiting_one(scene, bob):
    scene.join("ad")
    unused = scene.vertex.party("bob", SCHEME)
    for route in ROUTES:
        for key_id in (scene.parties["a"].key_id, unused.key_id, uuid4(), "no id"):
            for fields in ({}, scene.quorum):
                body = {"room_uuid": scene.room, "key_id": str(key_id), **fields}
                assert bob.call(f"POST /{SCHEME}/{route}", body, prefer="respond-async").status_code >= 400, body
                assert scene.vertex.relay.rooms[scene.room].refusals == {}, (route, body)
    scene.assert_completes("bc")


def test_another_users_valid_request_takes_no_place_in_the_room(scene, bob):
    scene.join("ab")
    outsider = scene.vertex.party("bob", SCHEME)
    body = {"room_uuid": scene.room, "key_id": str(outsider.key_id), **new_quorum([scene.parties["a"], outsider])}
    for size in ({}, {"room_size": 3}):
        response = bob.call(f"POST /{SCHEME}/reshare/new-party", body | size, prefer="respond-async")
        assert (error_of(response), "another user's request" in response.json()["err_msg"]) == (REFUSED, True)
    scene.assert_completes("cd")


def test_refusal_of_an_expected_party_still_ends_the_room(scene):
    scene.join("a")
    route, body = scene.request("b")
    assert error_of(scene.apis["b"].call(route, body | {"new_threshold": 9}))[0] == 400
    assert scene.vertex.relay.rooms[scene.room].refused == "bad_n_and_t_params"


@pytest.mark.parametrize("same_key", [True, False])
def test_joining_party_admits_a_departing_one_only_of_the_key_that_it_expects(scene, same_key):
    key = scene.parties["c"] if same_key else scene.vertex.keygen("xy", 2, SCHEME)[0]
    route, body = scene.request("d")
    body["expected_pubkey"] = bytes(key.share.public_key).hex()
    assert scene.apis["d"].call(route, body, prefer="respond-async").status_code == 202
    assert scene.apis["c"].call(*scene.request("c"), prefer="respond-async").status_code == (202 if same_key else 400)
