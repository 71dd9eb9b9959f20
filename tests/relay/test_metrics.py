"""Tests of the relay's /metrics, with two real processes on one Redis."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import httpx
import pytest
import redis
from prometheus_client.parser import text_string_to_metric_families

from relay.client import Message, Relay
from relay.routes import ROUTE_NAMES
from relay.signatures import SLOT_SIZE
from tests.relay.conftest import LimitedServer, Party, identity, room_of
from vertex.version import VERSION

pytestmark = pytest.mark.long

TOKEN = "5e" * 16
PATIENCE = 120


def get(server: LimitedServer, path: str, token: str, **more: object) -> httpx.Response:
    return httpx.get(server.url + path, headers={"Authorization": f"Bearer {token}".strip()}, **more)


def scrape(server: LimitedServer) -> dict[tuple[str, ...], float]:
    """Return each sample's value, by its name and the values of its labels in the order of their names."""
    response = get(server, "/metrics", TOKEN, timeout=PATIENCE)
    assert (response.status_code, response.headers["content-type"][:10]) == (200, "text/plain")
    samples = [sample for family in text_string_to_metric_families(response.text) for sample in family.samples]
    return {(each.name, *(value for _, value in sorted(each.labels.items()))): each.value for each in samples}


def until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def until_reported(server: LimitedServer, expected: dict[tuple[str, ...], float]) -> None:
    until(lambda: expected.items() <= scrape(server).items())


@pytest.fixture(scope="module")
def running(relay_redis_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[LimitedServer]]:
    """Two processes. The second reads its token from a file."""
    file = tmp_path_factory.mktemp("token") / "token"
    file.write_text(f"{TOKEN}\n")
    settings = [{"RELAY_METRICS_TOKEN": TOKEN}, {"RELAY_METRICS_TOKEN_FILE": str(file)}]
    made = [LimitedServer(relay_redis_url, tmp_path_factory.mktemp("counting"), each) for each in settings]
    try:
        for each in made:
            each.start()
        yield made
    finally:
        for each in made:
            each.stop()


@pytest.fixture
def processes(running: list[LimitedServer], memory: redis.Redis) -> list[LimitedServer]:
    """The two processes, whose totals begin at 0."""
    for each in running:
        until(lambda each=each: ("relay_requests_total", "join", "200") in scrape(each))
    memory.flushdb()
    return running


def client(server: LimitedServer) -> Relay:
    return Relay(server.url, server.api_key)


def test_only_the_metrics_token_opens_metrics_and_it_opens_nothing_else(processes: list[LimitedServer]) -> None:
    server = processes[0]
    for token in ("", server.api_key, TOKEN[:-1], TOKEN + "0"):
        response = get(server, "/metrics", token)
        assert (response.status_code, response.json()["err_type"]) == (401, "access_denied")
    assert get(server, f"/relay/inboxes/{identity()}", TOKEN).status_code == 401
    assert httpx.post(f"{server.url}/metrics", headers={"Authorization": TOKEN}).status_code == 405
    until_reported(server, {("relay_ready",): 1, ("relay_info", VERSION): 1})
    until(lambda: scrape(server).get(("relay_redis_used_bytes",), 0) > 0)


def test_metrics_are_closed_without_a_token(server: LimitedServer) -> None:
    for token in ("", server.api_key, TOKEN):
        response = get(server, "/metrics", token)
        assert response.status_code == 401
        assert "RELAY_METRICS_TOKEN" in response.json()["err_msg"]


def test_each_process_reports_the_requests_of_both_although_only_one_is_scraped(processes: list[LimitedServer]) -> None:
    for server, rooms in zip(processes, (2, 3), strict=True):
        for _ in range(rooms):
            client(server).create_room(2)
        get(server, "/relay/rooms", "wrong")
    totals = {
        ("relay_requests_total", "room_make", "200"): 5,
        ("relay_request_seconds_count", "room_make"): 5,
        ("relay_request_seconds_bucket", "+Inf", "room_make"): 5,
        ("relay_requests_total", "other", "401"): 2,
        ("relay_requests_total", "join", "503"): 0,
        ("relay_processes",): 2,
    }
    for server in processes:
        until_reported(server, totals)


def test_labels_name_nothing_that_a_request_contains(processes: list[LimitedServer]) -> None:
    server = processes[0]
    for path in (f"/relay/inboxes/{identity()}", f"/relay/rooms/{uuid4()}/join", f"/{identity()}"):
        get(server, path, server.api_key)
    httpx.post(f"{server.url}/relay/rooms/{uuid4()}/done", headers={"Authorization": server.api_key})
    counted = (("inbox", "200"), ("other", "405"), ("other", "404"), ("done", "400"))
    until_reported(server, {("relay_requests_total", *labels): 1 for labels in counted})
    routes = {key[1] for key in scrape(server) if key[0] in ("relay_requests_total", "relay_request_seconds_count")}
    assert routes - {"probe", "other"} == set(ROUTE_NAMES)
    assert set(ROUTE_NAMES) >= {
        *("room_make", "room_put", "join", "exchange", "exchange_all", "refuse", "done"),
        *("inbox", "letters_post", "letterboxes_put", "parties"),
    }


def test_waiting_calls_and_kept_messages_are_added_up(processes: list[LimitedServer], pool: ThreadPoolExecutor) -> None:
    first, second = processes
    alice, bob = Party(client(second)), Party(client(second))
    room = room_of(alice, bob)
    alice.relay.exchange(room, party=alice.id, messages=[Message("s", 0, alice.id, "", b"x" * 100)])
    reader = Party(client(first))
    path = f"/relay/inboxes/{reader.inbox}?wait=10000"
    waits = [pool.submit(get, each, path, each.api_key, timeout=PATIENCE) for each in processes]
    try:
        for each in processes:
            each.until_waiting(1)
        scrape(second)
        load = {("relay_waiting_calls",): 2, ("relay_signing_rooms",): 1, ("relay_signing_bytes",): SLOT_SIZE + 100}
        until_reported(first, load)
    finally:
        room_of(reader, Party(client(first)))  # the news of the full room ends both waits
    assert [each.result().status_code for each in waits] == [200, 200]
    scrape(second)
    until_reported(first, {("relay_waiting_calls",): 0})


def test_load_of_a_killed_process_is_dropped(processes: list[LimitedServer], memory: redis.Redis) -> None:
    now = memory.time()[0]
    loads = {"killed": f'{now - 1} {{"relay_waiting_calls": 7}}', "runs": f'{now + 3600} {{"relay_waiting_calls": 30}}'}
    memory.hset("relay:counts:load", mapping=loads)
    until_reported(processes[0], {("relay_waiting_calls",): 30})
    assert not memory.hexists("relay:counts:load", "killed")


def test_counts_of_a_process_outlast_its_end(processes: list[LimitedServer]) -> None:
    first, second = processes
    client(second).create_room(2)
    second.stop()
    try:
        until_reported(first, {("relay_requests_total", "room_make", "200"): 1, ("relay_processes",): 1})
    finally:
        second.start()
