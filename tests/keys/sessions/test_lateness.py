"""Tests that errors, logs and counts name the parties that are missing or slow."""

import re
import secrets
import time
import uuid
from datetime import timedelta
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from unittest.mock import Mock

import pytest
import redis
from django.db import connection
from django.db.models import F
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from audit.names import TypedName
from keys.calls.answers import unfinished_error
from keys.models import Operation, PairState, PartyName, ProtocolSession
from keys.sessions import lateness, relays, replay, rooms, runner, services, timing, worker
from keys.sessions.lease import claim
from keys.sessions.sweep import sweep
from keys.signing.handler import SignHandler
from mpc.identity import encode_keygen_id
from peers.models import Peer, PeerParty
from peers.names import PeerDirectory
from relay.client import Parties, RelayRefused, RelayUnavailable
from tests.life import RELAY
from tests.reshare.requests import refresh_request, request_fields
from vertex import metrics, redis_commands

pytestmark = pytest.mark.long

SCHEME = "ed25519"
LOST_ROOM = RelayRefused("room_not_found", "the room is unknown or has expired")


@pytest.fixture(autouse=True)
def own_counts(settings):
    """Keep each test's counts in Redis apart."""
    settings.VERTEX_NAME = f"vertex-{secrets.token_hex(4)}"


@pytest.fixture
def logged(monkeypatch):
    """A function that returns the log's lines of one event."""
    log = Mock()
    for module in (services, timing):
        monkeypatch.setattr(module, "log", log)
    return lambda event: [call.kwargs for call in log.warning.call_args_list if call.args == (event,)]


@pytest.fixture(autouse=True)
def no_own_parties(monkeypatch):
    """Let the parties count as those of peers, although one vertex holds them all here."""

    def holders(directory, parties):
        rows = PeerParty.objects.filter(party__in=list(parties)).values_list("party", "peer__name")
        return {bytes(party): name for party, name in rows}

    monkeypatch.setattr(PeerDirectory, "holders", holders)


def as_peer(party: bytes, name: str) -> None:
    peer = Peer.objects.create(name=name, identity_key=name, letter_key=secrets.token_bytes(32))
    PeerParty.objects.create(party=party, peer=peer)


def as_peers(parties):
    for party in parties:
        as_peer(party.identity, party.name)
    return parties


def new_key(vertex, names, threshold):
    return as_peers(vertex.keygen(names, threshold, SCHEME))


def error_of(party, parties):
    """Return a party's last error, without the keygen ids that follow the names."""
    call = Operation.objects.filter(user=party.user).latest("created_at")
    assert call.state == "failed", f"the call of {party.name} is {call.state}"
    return without_ids(call.result["err_msg"], parties)


def without_ids(text, parties):
    for each in parties:
        text = text.replace(f" ({each.keygen_id})", "")
    return text


def late():
    return {(each.name, each.how): each.count for each in lateness.recent()}


def counted(name, **labels):
    return metrics.COUNTED.get_sample_value(name, labels) or 0


def session_of(party):
    return ProtocolSession.objects.select_related("share__identity").filter(share=party.key_id).latest("created_at")


def run(party):
    session = session_of(party)
    services.wake(session)
    worker.run_next_session("sign" if session.kind in ("sign", "export") else "protocol", session.id)


def ask(vertex, kind, parties, callers, size):
    """Let some parties of a key make a call in a room of this size. Return the room."""
    room = vertex.room(size)
    for party in (each for each in parties if each.name in callers):
        if kind == "keygen":
            vertex.ask_keygen(party, parties, 2, room)
        elif kind == "refresh":
            refresh_request(**request_fields(vertex, party, room))
        elif kind == "export":
            vertex.ask_export(party, parties[0], room)
        else:
            vertex.ask_sign(party, room)
    return room


def parties_for(vertex, kind):
    return as_peers([vertex.party(name, SCHEME) for name in "abc"]) if kind == "keygen" else new_key(vertex, "abc", 2)


def join_without_worker(party):
    """Join as `listen` does for a session that no worker takes."""
    services.process_join_answer(session_of(party), rooms.join(session_of(party)))


BY_RELAY = ", according to the relay"
UNFILLED = {
    "keygen": ("keygen", "ac", 3, None, f"missing: b; answered: c{BY_RELAY}", "b"),
    "keygen alone": ("keygen", "a", 3, None, f"missing: b, c; answered: no other party{BY_RELAY}", "bc"),
    "refresh": ("refresh", "ab", 3, None, f"missing: c; answered: b{BY_RELAY}", "c"),
    "all sign": ("sign", "ac", 3, None, f"missing: b; answered: c{BY_RELAY}", "b"),
    "any two sign": ("sign", "a", 2, None, f"missing: 1 of b, c; answered: no other party{BY_RELAY}", ""),
    "export": ("export", "ab", 3, None, f"missing: c; answered: b{BY_RELAY}", "c"),
    "lost room, two": ("sign", "a", 2, LOST_ROOM, None, ""),
    "lost room, three": ("keygen", "ac", 3, LOST_ROOM, None, ""),
}


@pytest.mark.parametrize(("kind", "callers", "size", "fault", "names", "missing"), UNFILLED.values(), ids=UNFILLED)
def test_room_that_does_not_fill_names_the_absent(
    vertex, logged, monkeypatch, kind, callers, size, fault, names, missing
):
    monkeypatch.setattr(worker, "JOIN_WAIT", 0.0)
    parties = parties_for(vertex, kind)
    room = ask(vertex, kind, parties, callers, size)
    vertex.run_signers()
    if fault:
        vertex.relay.parties = Mock(side_effect=fault)
    assert services.session_cancel(session_of(parties[0]).operation_id)
    clauses = f"; {names}" if names else ""
    assert error_of(parties[0], parties) == (
        f"timed out before round 0: not all {size} parties joined room {room} in time{clauses}; nothing was changed"
    )
    [line] = logged("session_failed")
    assert (line["error"], line["cause"], line["missing"]) == ("executor_result", "timed_out", list(missing))
    assert line["waited"] > 0
    assert late() == {(name, "missing"): 1 for name in missing}


@pytest.mark.parametrize("is_lasting", [False, True])
def test_vertex_that_cannot_ask_the_relay_blames_nobody(vertex, cut_off, is_lasting):
    a, *_ = parties = parties_for(vertex, "keygen")
    room = ask(vertex, "keygen", parties, "ac", 3)
    vertex.relay.down = RelayUnavailable("down")
    if is_lasting:
        cut_off()
    cause = "this vertex has not reached its relay since .* UTC" if is_lasting else "relay relay.test is not responding"
    assert bool(re.search(cause, unfinished_error(session_of(a).operation_id).message)) == is_lasting
    assert services.session_cancel(session_of(a).operation_id)
    assert re.search(f": {cause}, so it is unknown which parties joined room {room};", error_of(a, parties))
    assert late() == {}


def test_punctual_party_names_the_absent_one_and_that_one_learns_that_it_was_late(vertex):
    a, b, c = parties = parties_for(vertex, "keygen")
    room = ask(vertex, "keygen", parties, "ac", 3)
    ProtocolSession.objects.filter(share=a.key_id).update(deadline=F("created_at"))
    sweep()
    services.room_refused(url=RELAY, room=room, err_type=vertex.relay.rooms[room].refused, party=a.identity.hex())
    assert re.fullmatch(
        f"party a gave up .* parties .* unsigned report; missing: b; answered: a{BY_RELAY}", error_of(c, parties)
    )
    with pytest.raises(services.RoomRefused, match="waiting for this party"):
        vertex.ask_keygen(b, parties, 2, room)
    assert late() == {("b", "missing"): 2}


def test_vertex_without_a_worker_names_itself(vertex, monkeypatch):
    monkeypatch.setattr(worker, "JOIN_WAIT", 0.0)
    a, b, _ = parties = new_key(vertex, "abc", 2)
    room = ask(vertex, "sign", parties, "ab", 2)
    run(a)
    assert services.session_cancel(session_of(b).operation_id)
    assert "this vertex did not start" in error_of(b, parties)
    assert late() == {}
    services.room_refused(url=RELAY, room=room, err_type=vertex.relay.rooms[room].refused, party=b.identity.hex())
    assert re.fullmatch("party b did not start .* unsigned report", error_of(a, parties))
    assert late() == {("b", "missing"): 1}


@pytest.mark.parametrize(("late_by", "text"), [(1.0, "missing: b; answered: c"), (0.5, "this vertex did not start")])
def test_party_that_fills_the_room_after_the_deadline_is_missing(vertex, late_by, text):
    a, b, _ = parties = parties_for(vertex, "keygen")
    room = ask(vertex, "keygen", parties, "acb", 3)
    ProtocolSession.objects.filter(share=a.key_id).update(
        state="waiting", created_at=Now() - timedelta(minutes=1), deadline=Now()
    )
    vertex.relay.rooms[room].joined_at[b.identity.hex()] += int(60_000 * late_by)
    assert services.session_cancel(session_of(a).operation_id)
    assert text in error_of(a, parties)
    assert late() == ({("b", "missing"): 1} if late_by == 1 else {})


FIRST_ROUND = {
    "relay names it": (lambda a, b, c: {a: 1, b: 1}, f"missing: b; answered: no other party{BY_RELAY}", "b"),
    "lost room": (None, "missing: 1 of b, c; answered: no other party", ""),
    "relay names too many": (lambda a, b, c: {a: 1, b: 1, c: 1}, "missing: 1 of b, c; answered: no other party", ""),
    "relay names another": (lambda a, b, c: {a: 1, c: 1}, f"missing: c; answered: no other party{BY_RELAY}", "c"),
}


@pytest.mark.parametrize(("joined", "names", "missing"), FIRST_ROUND.values(), ids=FIRST_ROUND)
def test_signer_without_a_first_message_is_named_but_not_banned(vertex, monkeypatch, joined, names, missing):
    monkeypatch.setattr(runner, "ROUND_WAIT", 0.01)
    a, b, c = parties = as_peers(vertex.keygen("abc", 2))
    room = ask(vertex, "sign", parties, "ab", 2)
    join_without_worker(b)
    answer = Parties(2, joined(*(each.identity.hex() for each in parties))) if joined else LOST_ROOM
    vertex.relay.parties = Mock(side_effect=lambda *_, **__: answer) if joined else Mock(side_effect=answer)
    pairs = list(PairState.objects.order_by("pk").values())
    monkeypatch.setattr(SignHandler, "fail_calls", spy := Mock(wraps=SignHandler().fail_calls))
    run(a)
    assert error_of(a, parties) == f"round 0: 1 message did not arrive in time; {names}"
    assert late() == {(name, "missing"): 1 for name in missing}
    assert spy.call_args.args[1].suspects == {b.identity, c.identity}, "the relay's report changes no suspect"
    assert list(PairState.objects.order_by("pk").values()) == pairs
    services.room_full(url=RELAY, room=room, filled=1, size=2)
    run(b)
    assert "waiting for this party" in error_of(b, parties)


def hold_up(monkeypatch, party, until):
    """Let a signer wait before its signature share leaves, until a function returns."""
    original = SignHandler.guard_callers

    def guard(handler, session, checkpoint):
        if session.share_id == party.key_id:
            until()
        original(handler, session, checkpoint)

    monkeypatch.setattr(SignHandler, "guard_callers", guard)


def wait_until(condition):
    limit = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < limit
        time.sleep(0.01)


def sign_in_full_room(vertex, parties):
    room = ask(vertex, "sign", parties, "abc", 3)
    for party in parties:
        rooms.join(session_of(party))
    services.room_full(url=RELAY, room=room, filled=1, size=3)
    vertex.relay.rooms[room].joined_at = dict.fromkeys(vertex.relay.rooms[room].joined, 1)
    return room


def test_signer_that_stops_in_a_later_round_is_named_by_all(vertex, logged, monkeypatch):
    a, b, c = parties = new_key(vertex, "abc", 3)
    room = sign_in_full_room(vertex, parties)
    slots = vertex.relay.rooms[room].slots
    hold_up(monkeypatch, b, partial(wait_until, lambda: len(logged("session_failed")) == 2))
    original = runner.Runner._exchange

    def impatient(self, outgoing, **how):
        """Let the time of a end once a and c have posted their signature shares."""
        original(self, outgoing, **how)
        if self._party == a.identity and sum(place[1] == 2 for place in list(slots)) >= 2:
            self._until = 0

    monkeypatch.setattr(runner.Runner, "_exchange", impatient)
    vertex.run_signers()
    assert "round 2: 1 message did not arrive in time; missing: b; answered: c" in error_of(a, parties)
    assert "unsigned report; missing: b; answered: a" in error_of(c, parties)
    assert "gave up waiting for this party" in error_of(b, parties)
    assert sorted((line["answered"], line["missing"]) for line in logged("session_failed")) == [
        (["a"], ["b"]),
        (["a", "c"], []),
        (["c"], ["b"]),
    ]
    assert late()["b", "missing"] == 2
    assert not {("a", "missing"), ("c", "missing")} & late().keys()


def test_slow_signer_is_recorded_once_by_each_other_signer(vertex, logged, monkeypatch):
    parties = new_key(vertex, "abc", 3)
    sign_in_full_room(vertex, parties)
    hold_up(monkeypatch, parties[1], partial(time.sleep, 3 * lateness.SLOW))
    before = counted("vertex_peer_slow_total", peer="b")
    vertex.run_signers()
    assert {session_of(party).state for party in parties} == {"done"}
    assert counted("vertex_peer_slow_total", peer="b") - before == late()["b", "slow"] == 2
    assert [line["waited"] > lateness.SLOW for line in logged("party_slow") if line["party"] == "b"] == [True] * 2


@pytest.mark.parametrize(("round_trips", "is_slow"), [((0, 0), True), ((240, 0), False), ((0, 240), False)])
def test_distance_from_the_relay_does_not_make_a_party_slow(vertex, round_trips, is_slow):
    a, b = parties = new_key(vertex, "ab", 2)
    vertex.sign(parties)
    stated = dict(zip((a.identity.hex(), b.identity.hex()), round_trips, strict=True))
    vertex.relay.parties = Mock(return_value=Parties(2, {}, stated))
    before, measured = late().get(("b", "slow"), 0), timing.Timing(session_of(a))
    measured.note_slow([b.identity], 2, 1.0)
    measured.report()
    assert late().get(("b", "slow"), 0) - before == is_slow


def test_wait_for_a_single_party_is_not_interrupted(vertex, monkeypatch):
    parties = new_key(vertex, "ab", 2)
    vertex.relay.exchange = exchange = Mock(wraps=vertex.relay.exchange)
    vertex.sign(parties)
    waits = [call.kwargs["wait"] for call in exchange.call_args_list if "want" in call.kwargs]
    assert min(filter(None, waits)) > 1000 * lateness.SLOW


def test_signer_that_joins_late_is_slow(vertex, monkeypatch):
    monkeypatch.setattr(runner, "SLOW", 60.0)
    a, b, _ = parties = new_key(vertex, "abc", 2)
    ask(vertex, "sign", parties, "ab", 2)
    run(a)  # which waits for `JOIN_WAIT`
    join_without_worker(b)
    vertex.run_signers()
    assert (session_of(a).state, late()) == ("done", {("b", "slow"): 1})


@pytest.mark.parametrize("kind", ["keygen", "refresh"])
def test_parked_session_names_the_party_without_a_worker(vertex, monkeypatch, kind):
    a, b, c = parties = parties_for(vertex, kind)
    ask(vertex, kind, parties, "abc", 3)
    run(c)
    monkeypatch.setattr(runner, "SLOW", 0.0)
    monkeypatch.setattr(replay, "SLOW", 0.0)
    run(a)
    run(a)
    waiting = without_ids(unfinished_error(session_of(a).operation_id).message, parties)
    assert waiting.startswith("not finished in time; missing: b; answered: c; the request may still")
    assert unfinished_error(session_of(a).operation_id).code == "in_progress"
    assert late() == {("b", "slow"): 1}
    ProtocolSession.objects.update(deadline=F("created_at"))
    run(a)
    run(b)
    assert Operation.objects.filter(user=a.user).latest("created_at").result["err_code"] == "timed_out"
    assert error_of(a, parties) == "round 0: 1 message did not arrive in time; missing: b; answered: c"
    assert error_of(b, parties).startswith("round 0: this party did not respond")
    assert late() == {("b", "slow"): 1, ("b", "missing"): 1}


@pytest.mark.parametrize("fault", [RelayRefused("room_not_found", "expired"), RelayUnavailable("down")], ids=repr)
def test_party_is_named_if_the_room_is_gone_at_the_deadline(vertex, monkeypatch, fault):
    a, _ = parties = as_peers([vertex.party(name, SCHEME) for name in "ab"])
    ask(vertex, "keygen", parties, "ab", 2)
    run(a)
    ProtocolSession.objects.update(deadline=F("created_at"))
    monkeypatch.setattr(runner, "exchange", Mock(side_effect=fault))
    run(a)
    assert error_of(a, parties) == "round 0: 1 message did not arrive in time; missing: b; answered: no other party"


def test_party_that_has_waited_does_not_blame_itself_for_a_message_at_the_deadline(vertex, monkeypatch):
    a, b = parties = as_peers([vertex.party(name, SCHEME) for name in "ab"])
    ask(vertex, "keygen", parties, "ab", 2)
    monkeypatch.setattr(runner, "SLOW", 0.0)
    monkeypatch.setattr(replay, "SLOW", 0.0)
    run(a)
    run(b)
    ProtocolSession.objects.filter(share=a.key_id).update(deadline=F("created_at"))
    run(a)
    assert re.fullmatch("round 0: .* wait in round 0; missing: b; answered: no other party", error_of(a, parties))
    run(b)
    assert ("a", "missing") not in late()


def test_party_that_returns_before_its_own_deadline_learns_that_it_was_late(vertex):
    a, b = parties = as_peers([vertex.party(name, SCHEME) for name in "ab"])
    ask(vertex, "keygen", parties, "ab", 2)
    run(a)
    ProtocolSession.objects.filter(share=a.key_id).update(deadline=F("created_at"))
    run(a)
    run(b)
    assert error_of(b, parties).startswith("party a failed (timed_out): it gave up waiting for this party,")


def test_punctual_signature_records_its_phases_without_a_query_or_a_request(vertex, monkeypatch):
    for module in (runner, lateness):
        monkeypatch.setattr(module, "SLOW", 60.0)
    parties = new_key(vertex, "ab", 2)
    vertex.relay.parties, report, costs = Mock(), timing.Timing.report, []

    def watched(self):
        with CaptureQueriesContext(connection) as queries:
            report(self)
        costs.extend(queries)

    monkeypatch.setattr(timing.Timing, "report", watched)
    monkeypatch.setattr(lateness, "redis_commands", commands := Mock())
    monkeypatch.setattr(runner, "JOIN_WAIT", 60.0)
    phases = ("queue", "join", "compute", "wait")
    before = [counted("vertex_phase_seconds_count", kind="sign", phase=phase) for phase in phases]
    assert [call.state for call in vertex.sign(parties)] == ["done"] * 2
    assert [counted("vertex_phase_seconds_count", kind="sign", phase=phase) - 2 for phase in phases] == before
    assert (costs, commands.mock_calls, vertex.relay.parties.mock_calls) == ([], [], [])


def test_times_before_the_claim_come_from_the_row(vertex):
    parties = parties_for(vertex, "keygen")
    ask(vertex, "keygen", parties, "abc", 3)
    hour = timedelta(hours=1)
    ProtocolSession.objects.update(created_at=F("created_at") - 3 * hour, deadline=F("deadline") - hour)
    session, _ = claim(["keygen"])
    sums = partial(counted, "vertex_phase_seconds_sum", kind="keygen")
    before = {phase: sums(phase=phase) for phase in ("join", "queue")}
    timing.Timing(session).report()
    assert {phase: round((sums(phase=phase) - before[phase]) / 3600) for phase in before} == {"join": 2, "queue": 1}


def test_only_peers_are_labels_and_typed_names_are_marked(db):
    peer, typed, stranger = (secrets.token_bytes(32) for _ in range(3))
    as_peer(peer, "beta")
    PartyName.objects.bulk_create([PartyName(party=peer, name="ignored"), PartyName(party=typed, name="beta")])
    before = [counted("vertex_peer_missing_total", peer=label) for label in ("beta", "(other)")]
    named = [lateness.record_missing(party) for party in (peer, typed, stranger, peer)][:3]
    assert [counted("vertex_peer_missing_total", peer=label) - 2 for label in ("beta", "(other)")] == before
    ids = [encode_keygen_id(party) for party in (peer, typed, stranger)]
    short = f"{ids[2][:10]}…{ids[2][-6:]}"
    assert [each.in_logs for each in named] == ["beta", '"beta"', short]
    assert [each.in_errors for each in named] == [f"beta ({ids[0]})", f'"beta" ({ids[1]})', ids[2]]
    assert [(each.name, isinstance(each.name, TypedName), each.count) for each in lateness.recent()] == [
        ("beta", False, 2),
        (short, False, 1),
        ("beta", True, 1),
    ]


def test_recent_covers_an_hour_and_is_bounded(monkeypatch):
    now = time.time()
    for minutes in (61, 30, 0):
        monkeypatch.setattr(lateness, "time", Mock(time=lambda minutes=minutes: now - 60 * minutes))
        lateness.record_missing_peer("beta")
    [entry] = lateness.recent()
    assert (entry.count, entry.last.timestamp()) == (2, pytest.approx(now, abs=0.001))
    monkeypatch.setattr(lateness, "MAX_PARTIES", 3)
    for name in ("c", "d", "e", "beta"):
        lateness.record_missing_peer(name)
    assert late() == {("beta", "missing"): 3, ("c", "missing"): 1, ("d", "missing"): 1}


def test_party_is_counted_while_redis_is_down(monkeypatch):
    monkeypatch.setattr(redis_commands, "send", Mock(side_effect=redis.ConnectionError))
    before = counted("vertex_peer_missing_total", peer="beta")
    lateness.record_missing_peer("beta")
    assert counted("vertex_peer_missing_total", peer="beta") == before + 1


def test_failed_call_to_the_relay_is_counted():
    with ThreadingHTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as server:  # answers 501 to all
        Thread(target=server.handle_request).start()
        before = counted("vertex_relay_errors_total")
        with pytest.raises(RelayUnavailable):
            relays.relay(f"http://127.0.0.1:{server.server_port}").parties(str(uuid.uuid4()), party="0" * 64)
    assert counted("vertex_relay_errors_total") == before + 1
