"""Tests of the relays through which a plan's letters go, and at which its rooms are."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db.models import F
from django.utils import timezone
from pytest_django import Settings
from vertex_client.answers.common import PeerOutcome
from vertex_client.watching import missing_steps

from console.toolkit.wording.plans import missing_answers, missing_text
from keys.models import ProtocolSession
from keys.sessions import relay_health, relays, rooms, services
from keys.sessions.relay_health import Service
from keys.sessions.sweep import sweep
from peers.letters import sending
from peers.letters.kinds import Settled
from peers.letters.plan_kinds import Ask, AttemptRoom, End, Position, Start
from peers.models import Activity, Plan
from peers.plans import attempts, orders, progress, requests, state, steps
from peers.plans.attempts import _open_session
from relay.client import RelayUnavailable
from reshare.models import Reshare
from tests.api import Api
from tests.life import MemoryRelay
from tests.peers.plans.scene import Scene

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]

URLS = {"1": "http://one.test", "2": "http://two.test", "3": "http://three.test"}
NUMBERS = {url: number for number, url in URLS.items()}


@dataclass
class Network:
    """Three relays, named by digits. `uses` has those at which each peer has a letterbox."""

    scene: Scene
    uses: dict[str, str] = field(default_factory=lambda: dict.fromkeys("bcd", "123"))
    off: str = ""
    dropping: str = ""
    ahead: float = 0  # seconds by which the plans' clock is ahead
    rooms: dict[str, MemoryRelay] = field(default_factory=lambda: {number: MemoryRelay() for number in URLS})
    posted: list[tuple[str, str, Any]] = field(default_factory=list)  # relay, recipient and letter
    unread: list[tuple[str, str]] = field(default_factory=list)  # relay and recipient of each delivered question

    def send(self, contents: Mapping[str, Any], *, relay: str) -> dict[str, str]:
        number = NUMBERS[relay]
        self.posted += [(number, *each) for each in contents.items()]
        with relay_health.watching(relay, Service.LETTERS):
            if number in self.off:
                raise RelayUnavailable("off")
        if number in self.dropping:
            return {}
        asked = [name for name, letter in contents.items() if isinstance(letter, Ask)]
        self.unread += [(number, name) for name in asked if number in self.uses[name]]
        return {name: "letterbox_not_found" for name in contents if number not in self.uses[name]}

    def run(self, plan: Plan, seconds: int, stage: Any = "approval", silent: str = "") -> None:
        """Take a step every two seconds. The peers answer each question through the relay that has delivered it."""
        for _ in range(seconds // 2):
            self.ahead += 2
            self.scene.step(plan)
            while answering := [each for each in self.unread if each[1] not in silent]:
                self.unread.remove(answering[0])
                self.scene.relay = URLS[answering[0][0]]
                self.scene.report(plan, answering[0][1], stage)

    def relays_of(self, kind: type) -> str:
        """Return the relays through which letters of a kind were sent."""
        return "".join(sorted({number for number, _, letter in self.posted if isinstance(letter, kind)}))

    def refresh(self) -> Plan:
        """Return a refresh of a, b and c that this vertex has just been asked for."""
        share = self.scene.key().share
        return requests.refresh_request(self.scene.caller("ecdsa.refresh"), share=share)


@pytest.fixture
def network(scene: Scene, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Network:
    settings.VERTEX_RELAY_URL, settings.VERTEX_RELAY_ALLOWED = URLS["1"], {"two.test": "key", "three.test": "key"}
    made, now = Network(scene), timezone.now()
    monkeypatch.setattr(steps, "send", made.send)
    monkeypatch.setattr(attempts, "_open_session", _open_session)
    monkeypatch.setattr(relay_health, "time", Mock(monotonic=lambda: made.ahead))
    for name in "PAUSE", "MAX_PAUSE":
        monkeypatch.setattr(relay_health, name, 3_600)
    monkeypatch.setattr(state, "clock", Mock(now=lambda: now + timedelta(seconds=made.ahead)))
    monkeypatch.setattr(progress, "clock", state.clock)
    for module in (services, relays, rooms):
        monkeypatch.setattr(module, "relay", lambda url: made.rooms[NUMBERS[url]])
    return made


# The network, and the relay of the first room.
NETWORKS: dict[str, tuple[dict[str, Any], str]] = {
    "all work": ({}, "1"),
    "first is off": ({"off": "1"}, "2"),
    "first drops everything": ({"dropping": "1"}, "2"),
    "two fail": ({"off": "2", "dropping": "1"}, "3"),
    "one peer lacks the first": ({"uses": {"b": "123", "c": "23"}}, "2"),
    "only the last is shared": ({"uses": {"b": "13", "c": "23"}}, "3"),
    "none is shared": ({"uses": {"b": "1", "c": "2"}}, ""),
}


@pytest.mark.parametrize("case", NETWORKS)
def test_room_is_at_a_relay_through_which_all_vertices_answer(network: Network, case: str) -> None:
    changes, expected = NETWORKS[case]
    vars(network).update(changes)
    plan = network.refresh()
    network.run(plan, 6, "ready")
    assert network.relays_of(Start) == expected
    assert list(ProtocolSession.objects.values_list("relay", flat=True)) == [URLS[each] for each in expected]
    if expected:
        assert relay_health.ranked()[0] == URLS[expected]
        network.posted.clear()
        network.run(plan, 2, "ready")
        assert network.relays_of(Ask) == expected
    else:
        assert "c through relay http://one.test or" in progress.missing_of(network.scene.state(plan))


def test_relay_that_is_off_is_not_tried_at_each_step(network: Network) -> None:
    network.off = "1"
    network.run(network.refresh(), 10, silent="c")
    assert [name for number, name, _ in network.posted if number == "1"] in (["b", "c"], ["c", "b"])


def test_slow_peer_causes_no_change_of_the_relay(network: Network) -> None:
    plan = network.refresh()
    network.run(plan, 2)
    network.scene.relay = URLS["2"]
    network.scene.report(plan, "bc", "approval")
    network.run(plan, 8, silent="c")
    assert (network.relays_of(Ask), plan.relay) == ("123", URLS["1"])
    network.run(plan, 2)
    assert (plan.relay, relay_health.ranked()[0]) == (URLS["1"], URLS["1"])


def test_waiting_plan_switches_at_most_twice_and_again_once_it_is_approved(
    network: Network, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("peers.plans.relay_choice.MAX_GRACE", 2)
    monkeypatch.setattr("peers.plans.driving.longest_pause", lambda: 2)
    plan, used = network.refresh(), ""
    for network.dropping, stage in ("13", "approval"), ("23", "approval"), ("12", "approval"), ("12", "ready"):
        network.run(plan, 10, stage)
        used += NUMBERS[plan.relay]
    assert used == "2113"


def test_room_that_does_not_fill_moves_to_another_relay(network: Network) -> None:
    plan = network.refresh()
    network.run(plan, 14, "ready")
    session = ProtocolSession.objects.get()
    assert (network.relays_of(Start), session.relay, plan.keys.get().attempts) == ("12", URLS["2"], 1)
    assert len(network.rooms["2"].rooms[session.room].joined) == 1


def test_room_is_announced_again_if_its_relay_fails_before_all_know_that_it_is_full(network: Network) -> None:
    plan = network.refresh()
    network.run(plan, 4, "ready")
    ProtocolSession.objects.update(state="running", filled=1)
    network.posted.clear()
    network.run(plan, 4, "ready")
    assert network.relays_of(Start) == ""
    network.off = "1"
    network.run(plan, 6, "ready")
    assert network.relays_of(Start) == "2"


def test_next_plan_avoids_the_relay_at_which_a_protocol_has_failed(network: Network) -> None:
    plan = network.refresh()
    network.run(plan, 4, "ready")
    ProtocolSession.objects.update(state="failed", filled=1, error={"err_msg": "forged refusal"})
    Reshare.objects.update(state="failed")
    assert progress.phase_of(network.scene.step(plan)) == "failed"
    network.posted.clear()
    network.run(network.refresh(), 4, "ready")
    assert network.relays_of(Start) == "2"


def test_vertex_follows_the_driver_to_the_relay_of_its_start(network: Network) -> None:
    scene = network.scene
    plan = scene.waiting("refresh", "staying")
    start = Start(plan.id, 0, [AttemptRoom(0, uuid4(), {})])
    network.rooms["1"].down = RelayUnavailable("off")
    scene.deliver("b", start)
    assert ProtocolSession.objects.values_list("relay", "state").get() == (URLS["1"], "joining")
    scene.relay = URLS["3"]
    scene.deliver("b", start)
    assert ProtocolSession.objects.values_list("relay", "state").get() == (URLS["3"], "waiting")


def test_answers_go_back_through_one_relay_and_news_through_all(network: Network) -> None:
    scene = network.scene
    plan = scene.waiting("move", "staying")
    scene.relay, network.posted = URLS["2"], []
    scene.deliver("b", Ask(plan.id, 0))
    assert network.relays_of(Position) == "2"
    scene.approve(plan)
    assert network.relays_of(Position) == "123"
    orders.plan_cancel(plan_id=(own := network.refresh()).id, actor="admin")
    scene.step(own)
    assert network.relays_of(End) == "123"


def test_one_way_letter_goes_through_each_relay_that_works(network: Network, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sending, "send", network.send)
    network.off = "1"
    for relay in (None, None, URLS["3"]):
        sending.send_if_possible("b", Settled([]), relay=relay)
    assert "".join(number for number, *_ in network.posted) == "123" + "23" + "3"


ALL = "relay http://one.test or http://three.test or http://two.test"
# The network, the seconds for which this vertex then takes no step, the outcome of c, and the error's text.
SILENCES: dict[str, tuple[dict[str, Any], int, str, str]] = {
    "peer is silent": ({}, 0, "silent", f"no response from c through {ALL}"),
    "one relay lacks its letterbox": ({"uses": {"b": "123", "c": "23"}}, 0, "silent", f"from c through {ALL}"),
    "all lack it": ({"uses": {"b": "123", "c": ""}}, 0, "unreachable", f"c can't be reached through {ALL}"),
    "own workers are away": ({}, 60, "not_asked", "not contacted c"),
}


@pytest.mark.parametrize("case", SILENCES)
def test_missing_answer_is_reported_with_its_true_cause(network: Network, case: str) -> None:
    changes, away, outcome, text = SILENCES[case]
    vars(network).update(changes)
    Activity.objects.update(last_contact=timezone.now() - timedelta(days=1))
    plan = network.refresh()
    assert {each["outcome"] for each in progress.progress_of(plan.operation_id)["peers"]} == {"not_asked"}
    network.run(plan, 6, "checked", silent="c")
    network.ahead += away
    error = progress.unfinished_error(plan.operation_id)
    assert error.peers == [{"name": "b", "outcome": "checked"}, {"name": "c", "outcome": outcome}]
    assert text in error.message
    assert "new Idempotency-Key" in error.message


def test_peer_that_never_opened_its_letterbox_has_not_accepted_the_card(network: Network, alice: Api) -> None:
    network.uses = {"b": "123", "c": ""}
    alice.call("POST /ecdsa/keygen", {"parties": ["a", "b", "c"], "threshold": 2}, prefer="respond-async")
    network.run(plan := Plan.objects.get(), 6, "checked", silent="c")
    error = progress.unfinished_error(plan.operation_id)
    assert error.peers[1] == {"name": "c", "outcome": "unreachable", "err_type": "card_not_accepted"}
    assert alice.call(f"GET /operations/{plan.operation_id}").json()["peers"] == error.peers
    assert "c has not accepted this vertex's card" in error.message
    assert "card" in missing_text(missing_answers(error.peers))
    assert "card" in missing_steps([], [PeerOutcome(**peer) for peer in error.peers])


def test_outage_of_the_only_relay_costs_no_attempt(network: Network, settings: Settings) -> None:
    settings.VERTEX_RELAY_ALLOWED = {}
    network.rooms["1"].down = RelayUnavailable("off")
    plan = network.refresh()
    network.run(plan, 4, "ready")
    network.off = "1"
    network.run(plan, 20, "ready")
    network.off, network.rooms["1"].down = "", None
    network.run(plan, 2, "ready")
    assert (ProtocolSession.objects.get().state, plan.keys.get().attempts) == ("waiting", 1)


@pytest.mark.parametrize(("is_refused", "stage"), [(True, "left_out"), (False, "idle")])
def test_fifth_attempt_is_the_last_unless_the_parties_could_not_meet(
    network: Network, is_refused: bool, stage: str
) -> None:
    network.rooms["1"].down = None if is_refused else RelayUnavailable("off")
    plan = network.refresh()
    network.run(plan, 4, "ready")
    plan.keys.update(attempts=5)
    if is_refused:
        services.room_refused(url=URLS["1"], room=plan.keys.get().room, err_type="reshare_conflict")
    else:
        ProtocolSession.objects.update(deadline=F("created_at") - timedelta(seconds=1))
        sweep()
    [key] = network.scene.step(plan).keys
    assert key.stage == stage
    assert ("another party refused" if is_refused else "no response through relay http://one.test") in key.row.error
