"""An equal request is a second payment only while the first one's client waits, or has got its hash."""

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import SimpleNamespace
from uuid import UUID, uuid4

import pytest

from tests.wallets.pool import ETHER
from tests.wallets.scene import FRIEND, PAYMENT, Scene, scene
from vertex import asgi, redis_commands
from wallets import visits
from wallets.ethereum.payments import finding
from wallets.ethereum.payments.finding import Payer
from wallets.models import Payment

pytestmark = pytest.mark.long

__all__ = ["scene"]
ONCE, TWICE = [(0, FRIEND, ETHER)], [(0, FRIEND, ETHER), (1, FRIEND, ETHER)]


class Client:
    """A client of the ASGI application that asks for a payment."""

    def __init__(self, scene: Scene) -> None:
        self.token, self.has_left, self.answer = scene.api.token, threading.Event(), None
        self._body = json.dumps({"id": 1, "method": "eth_sendTransaction", "params": [PAYMENT]}).encode()

    async def pay(self) -> None:
        place = {"raw_path": b"/wallets/ethereum/1", "query_string": b"", "server": ("localhost", 80), "scheme": "http"}
        headers = [(b"authorization", self.token.encode())]
        scope = place | {"method": "POST", "http_version": "1.1", "client": ("127.0.0.1", 1), "headers": headers}
        await asgi.application(scope, self._receive, self._send)

    async def _receive(self) -> dict:
        if self._body:
            body, self._body = self._body, b""
            return {"type": "http.request", "body": body, "more_body": False}
        while not self.has_left.is_set() and self.answer is None:
            await asyncio.sleep(0)
        return {"type": "http.disconnect"}

    async def _send(self, event: dict) -> None:
        if "body" in event:
            self.answer = json.loads(event["body"])


@pytest.fixture(autouse=True)
def own_threads(monkeypatch: pytest.MonkeyPatch):
    with ThreadPoolExecutor(4) as threads:
        monkeypatch.setattr(asgi, "_threads", threads)
        yield


def hold_first_sending(scene: Scene) -> tuple[threading.Event, threading.Event]:
    """Let the node's first answer about a transaction wait. Return the events of its beginning and its end."""
    held, go_on = threading.Event(), threading.Event()

    def hold(truth):
        del scene.lies["eth_sendRawTransaction"]
        answer = truth()
        held.set()
        go_on.wait(30)
        return answer

    scene.lies["eth_sendRawTransaction"] = hold
    return held, go_on


def overlap(scene: Scene, meanwhile) -> tuple[Client, Client]:
    """Make a second request while the node holds the first one's answer."""
    (held, go_on), first, second = hold_first_sending(scene), Client(scene), Client(scene)

    async def both() -> None:
        waiting = asyncio.create_task(first.pay())
        await asyncio.to_thread(held.wait, 30)
        meanwhile(first)
        await second.pay()
        go_on.set()
        await waiting

    asyncio.run(both())
    return first, second


def test_request_beside_a_waiting_client_is_a_second_payment(scene: Scene) -> None:
    first, second = overlap(scene, lambda first: None)
    assert [first.answer["result"], second.answer["result"]] == [each.hash for each in scene.mined]
    assert scene.paid() == TWICE


def test_request_after_a_client_has_gone_is_its_repetition(scene: Scene) -> None:
    _, second = overlap(scene, lambda first: first.has_left.set())
    assert (second.answer["result"], scene.paid()) == (scene.mined[0].hash, ONCE)


def test_client_of_a_paused_process_never_gets_the_hash_of_another(scene: Scene, monkeypatch) -> None:
    monkeypatch.setattr(visits, "LIFE_MS", 300)
    first, second = overlap(scene, lambda first: visits._beats._links.clear())
    assert (second.answer["result"], scene.paid()) == (scene.mined[0].hash, ONCE)
    assert "If you intended two payments, retry" in first.answer["error"]["message"]


def test_hash_that_reaches_no_client_closes_nothing(scene: Scene) -> None:
    first = Client(scene)
    scene.lies["eth_sendRawTransaction"] = lambda truth: first.has_left.set() or truth()
    asyncio.run(first.pay())
    assert (scene.pay(), scene.paid()) == (scene.mined[0].hash, ONCE)


def test_death_before_the_answer_leaves_the_payment_open(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(visits, "LIFE_MS", 300)
    with monkeypatch.context() as patch:
        patch.setattr(Payer, "leave", lambda payer: visits._beats._links.clear())
        scene.pay()
    assert (scene.pay(), scene.paid()) == (scene.mined[0].hash, ONCE)


def test_request_whose_client_has_gone_before_it_was_stored_signs_nothing(scene: Scene) -> None:
    first = Client(scene)
    first.has_left.set()
    asyncio.run(first.pay())
    assert scene.signed == []


@pytest.mark.parametrize("taken", ["still held", "closed meanwhile"])
def test_repetition_whose_payment_another_has_taken_continues_the_other_one(
    scene: Scene, monkeypatch: pytest.MonkeyPatch, taken: str
) -> None:
    """Two callers have equal payments. One is seen waiting, gets an error, repeats, and takes the second caller's."""
    with monkeypatch.context() as patch:
        patch.setattr(Payer, "leave", lambda payer: visits._beats._links.clear())
        scene.pay()
        Payment.objects.update(is_closed=True)
        scene.pay()
    own, others = (Payment.objects.filter(nonce=nonce) for nonce in (0, 1))
    answered, waiting, repeating = uuid4(), uuid4(), uuid4()
    own.update(visit=answered, is_closed=False)
    others.update(visit=waiting)

    def beat(visit: UUID, number: int) -> None:
        redis_commands.send(("SET", visits._name(visit), number, "PX", 60_000))

    def other_caller_repeats() -> None:
        own.update(**{"visit": repeating} if taken == "still held" else {"visit": None, "is_closed": True})
        beat(repeating, 3)

    beat(answered, 0)
    beat(waiting, 0)
    steps = [partial(beat, waiting, 2), other_caller_repeats, partial(beat, repeating, 5)]
    steps += [partial(others.update, visit=None)]
    monkeypatch.setattr(finding, "time", SimpleNamespace(sleep=lambda _: steps.pop(0)()))
    assert (scene.pay(), scene.paid()) == (scene.mined[1].hash, TWICE)
