"""Tests of sending webhooks: their content, recipients and signatures, and the next attempts after a failed
delivery.
"""

import base64
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from email.utils import formatdate
from typing import Any

import pytest
from Crypto.Hash import HMAC, SHA256
from django.db import transaction
from django.utils import timezone

from audit.models import Event
from keys.calls import operations
from keys.models import KeyShare, Operation, WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks import sending, signing
from keys.notifications.webhooks.endpoints import delivery_retry
from keys.notifications.webhooks.events import EVENTS, announce
from keys.policies.check import policy_check
from keys.tasks import send_task
from tests.api import Api, error_of
from tests.contract import webhook_data
from tests.keys.conftest import NameServer
from tests.keys.notifications.webhooks.receiver import Receiver, signature_is_valid
from tests.keys.policed import SIGN, bind, rule
from vertex import liveness
from vertex.celery import app
from vertex.errors import ApiError

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]
State = WebhookDelivery.State


@pytest.fixture
def tasks(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the names of the tasks that were queued during the test."""
    names: list[str] = []
    monkeypatch.setattr(app, "send_task", lambda name, **options: names.append(name))
    return names


def new_endpoint(caller: Api, url: str, **body: Any) -> tuple[str, str]:
    """Create a webhook endpoint and return its id and its secret."""
    answer = caller.call("POST /webhooks", {"url": url, **body})
    assert answer.status_code == 200, answer.content
    return answer.json()["webhook_id"], answer.json()["secret"]


def announce_event(caller: Api, event: str = EVENTS[0], **data: Any) -> None:
    assert caller.user is not None
    with transaction.atomic():
        announce(event, user_id=caller.user.id, data=data)


def seconds_until_due(delivery: WebhookDelivery) -> float:
    """Return the number of seconds until the next attempt to deliver this webhook."""
    delivery.refresh_from_db()
    return (delivery.next_at - timezone.now()).total_seconds()


def test_signature_is_the_hmac_of_id_timestamp_and_payload() -> None:
    secret = bytes(range(24))
    headers = signing.headers(secret, message_id="msg_1", timestamp=1700000000, payload=b'{"a": 1}')
    mac = HMAC.new(secret, b'msg_1.1700000000.{"a": 1}', SHA256).digest()
    assert headers["webhook-signature"] == f"v1,{base64.b64encode(mac).decode()}"


def test_an_event_arrives_signed(alice: Api, receiver: Receiver, tasks: list[str]) -> None:
    _, secret = new_endpoint(alice, receiver.url)
    announce_event(alice, "deletion.pending", rid="ab")
    assert tasks == ["keys.webhooks_send"]
    before = time.time()
    assert sending.send_due() == 1
    [request] = receiver.requests
    [delivery] = WebhookDelivery.objects.all()
    assert signature_is_valid(request, secret)
    assert request.headers["webhook-id"] == f"msg_{delivery.id.hex}"
    assert before - 1 <= int(request.headers["webhook-timestamp"]) <= time.time()
    assert request.headers["content-type"] == "application/json"
    message = json.loads(request.body)
    assert message["data"] == {"rid": "ab", "user_id": str(alice.user.id)}  # type: ignore[union-attr]
    assert (message["type"], message["vertex"]) == ("deletion.pending", "test")
    assert (delivery.state, delivery.status, delivery.attempts) == (State.DELIVERED, 200, 1)
    assert sending.send_due() == 0


def test_a_secret_is_shown_once_and_stored_sealed(alice: Api, receiver: Receiver) -> None:
    webhook_id, secret = new_endpoint(alice, receiver.url)
    raw = base64.b64decode(secret.removeprefix("whsec_"))
    assert len(raw) == 32
    endpoint = WebhookEndpoint.objects.get()
    assert raw not in bytes(endpoint.sealed_secret)
    answers = [alice.call(route).content.decode() for route in ("GET /webhooks", f"GET /webhooks/{webhook_id}")]
    assert not any(secret in text or "sealed" in text for text in answers)
    assert secret not in str(list(Event.objects.values())) + str(list(Operation.objects.values()))


def test_a_repeated_call_makes_one_endpoint_and_shows_no_secret(alice: Api, receiver: Receiver) -> None:
    first, second = (alice.call("POST /webhooks", {"url": receiver.url}, idempotency_key="k").json() for _ in range(2))
    assert "secret" in first
    assert second == {name: value for name, value in first.items() if name != "secret"}
    assert WebhookEndpoint.objects.count() == 1


def test_secret_of_an_endpoint_cannot_be_read_with_another_id_or_secret_key(
    alice: Api, receiver: Receiver, settings: Any
) -> None:
    new_endpoint(alice, receiver.url)
    new_endpoint(alice, receiver.url)
    first, second = WebhookEndpoint.objects.all()
    with pytest.raises(signing.Unsealable):
        signing.unseal(bytes(first.sealed_secret), endpoint=second.id)
    announce_event(alice)
    settings.SECRET_KEY = "another"
    sending.send_due()
    assert receiver.requests == []
    assert all("VERTEX_SECRET_KEY" in row.error for row in WebhookDelivery.objects.all())


def test_slow_name_server_does_not_delay_other_deliveries(
    alice: Api, receiver: Receiver, name_server: NameServer, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.VERTEX_WEBHOOK_HOSTS = [receiver.host, "hooks.test"]
    monkeypatch.setattr(sending, "TIMEOUT", 3.0)
    new_endpoint(alice, "https://hooks.test/")
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    assert sending.send_due() == 2
    assert not name_server.look_up_ended.is_set()
    assert (name_server.requested_names, len(receiver.requests)) == (["hooks.test"], 1)
    states = {row.endpoint.url: (row.state, row.error) for row in WebhookDelivery.objects.all()}
    assert states == {
        "https://hooks.test/": (State.PENDING, "no response within 3 s"),
        receiver.url: (State.DELIVERED, ""),
    }


@pytest.mark.parametrize(
    ("answer", "state"),
    [(200, State.DELIVERED), (204, State.DELIVERED), (301, State.PENDING), (400, State.PENDING), (500, State.PENDING)],
)
def test_only_status_2xx_ends_a_delivery(alice: Api, receiver: Receiver, answer: int, state: State) -> None:
    receiver.answers, receiver.redirect_to = [answer], receiver.url
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    sending.send_due()
    [delivery] = WebhookDelivery.objects.all()
    assert (delivery.state, delivery.status, delivery.attempts) == (state, answer, 1)
    assert len(receiver.requests) == 1  # no redirect is followed


def test_delivery_is_tried_for_three_days(alice: Api, receiver: Receiver) -> None:
    receiver.answers = [500]
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    [delivery] = WebhookDelivery.objects.all()
    pauses: list[float] = []
    for _ in range(sending.MAX_ATTEMPTS):
        WebhookDelivery.objects.update(next_at=timezone.now())
        assert sending.send_due() == 1
        pauses.append(seconds_until_due(delivery))
    assert (delivery.state, delivery.attempts) == (State.FAILED, sending.MAX_ATTEMPTS)
    assert len({request.headers["webhook-id"] for request in receiver.requests}) == 1
    assert len({request.body for request in receiver.requests}) == 1
    for pause, expected in zip(pauses, [5, 20, 80, 320, 1280, 5120, 20480, 81920, 86400, 86400], strict=False):
        assert 0.89 * expected - 1 < pause < 1.11 * expected
    assert 2.9 < sum(pauses[:-1]) / 86400 < 3.6
    assert sending.send_due() == 0
    delivery_retry(delivery_id=delivery.id, actor="admin")
    receiver.answers = [200]
    sending.send_due()
    delivery.refresh_from_db()
    assert (delivery.state, delivery.attempts) == (State.DELIVERED, 1)
    with pytest.raises(ApiError):
        delivery_retry(delivery_id=delivery.id, actor="admin")


def test_next_attempt_heeds_retry_after(alice: Api, receiver: Receiver) -> None:
    receiver.answers = [429]
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    delivery, noon = WebhookDelivery.objects.get(), "Sun, 06 Nov 1994 12:00:00 GMT"
    for case, value, date, seconds in (
        ("seconds", "600", "", 600),
        ("date", formatdate(time.time() + 900, usegmt=True), "", 900),
        ("date by the endpoint's clock", "Sun, 06 Nov 1994 12:20:00 GMT", noon, 1200),
        ("date in the form of asctime", "Sun Nov  6 12:20:00 1994", noon, 1200),
        ("more than a day", "9" * 5000, "", 86_400),
        ("distant date", "Fri, 31 Dec 9999 23:59:59 GMT", "", 86_400),
        ("sooner than the usual pause", "0", "", 5),
        ("past date", noon, "", 5),
        *((bad, bad, "", 5) for bad in ("", "-600", "600.5", "6e2", "inf", "\xb2", "soon", "600, 700")),
    ):
        receiver.headers = {"Retry-After": value, "Date": date}
        WebhookDelivery.objects.update(next_at=timezone.now(), attempts=0)
        before = timezone.now()
        assert sending.send_due() == 1
        assert seconds_until_due(delivery) < seconds + 1, case
        assert (delivery.next_at - before).total_seconds() > 0.89 * seconds, case


def test_time_limit_is_the_recommended_one_and_ends_well_before_the_lease() -> None:
    assert 15 <= sending.TIMEOUT <= 30
    assert sending.LEASE.total_seconds() >= 2 * sending.TIMEOUT


def test_delivery_is_tried_again_if_the_connection_is_refused(alice: Api, receiver: Receiver) -> None:
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    receiver.close()
    sending.send_due()
    [delivery] = WebhookDelivery.objects.all()
    assert (delivery.state, delivery.status, delivery.error) == (State.PENDING, None, "ConnectError")


def test_messages_of_a_batch_are_sent_at_the_same_time(alice: Api, receiver: Receiver) -> None:
    receiver.before_answer = threading.Barrier(3, timeout=60).wait  # answer only once all requests have arrived
    for _ in range(3):
        new_endpoint(alice, receiver.url)
    announce_event(alice)
    assert sending.send_due() == 3
    assert list(WebhookDelivery.objects.values_list("state", flat=True)) == [State.DELIVERED] * 3


def test_message_stays_pending_if_its_endpoint_does_not_answer(
    alice: Api, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sending, "TIMEOUT", 0.3)
    receiver.answers = [0]
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    assert sending.send_due() == 1
    delivery = WebhookDelivery.objects.get()
    assert (delivery.state, "no response" in delivery.error) == (State.PENDING, True)


def test_status_410_disables_the_endpoint(alice: Api, receiver: Receiver) -> None:
    receiver.answers = [410]
    webhook_id, _ = new_endpoint(alice, receiver.url)
    announce_event(alice)
    first = WebhookDelivery.objects.get()
    announce_event(alice)
    WebhookDelivery.objects.exclude(id=first.id).update(next_at=timezone.now() + timedelta(hours=1))
    sending.send_due()
    ended = WebhookDelivery.objects.order_by("created_at").values_list("state", "status", "error")
    assert list(ended) == [(State.FAILED, 410, ""), (State.FAILED, None, sending.DISABLED)]
    assert alice.call(f"GET /webhooks/{webhook_id}").json()["disabled_at"] is not None
    assert Event.objects.filter(action="webhook.disabled", subject=webhook_id).count() == 1
    announce_event(alice)
    assert WebhookDelivery.objects.count() == 2
    assert len(receiver.requests) == 1


def test_delivery_of_a_sender_that_died_is_sent_by_the_next_one(
    alice: Api, receiver: Receiver, tasks: list[str]
) -> None:
    """Let a sender die after it has claimed a delivery. The next sender must deliver the webhook."""
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    tasks.clear()  # simulates the loss of the queued task
    assert sending.schedule_due_deliveries()
    assert tasks == ["keys.webhooks_send"]
    assert len(sending._claim()) == 1  # simulates a sender that dies after this step
    # The claim of the dead sender is still valid.
    assert (sending.send_due(), sending.schedule_due_deliveries()) == (0, False)
    [delivery] = WebhookDelivery.objects.all()
    assert 50 < seconds_until_due(delivery) < 61
    WebhookDelivery.objects.update(next_at=timezone.now())  # the claim of the dead sender has expired
    assert (sending.schedule_due_deliveries(), sending.send_due()) == (True, 1)
    delivery.refresh_from_db()
    assert (delivery.state, delivery.attempts, len(receiver.requests)) == (State.DELIVERED, 2, 1)


def test_late_sender_does_not_change_a_delivery_that_another_has_claimed(alice: Api, receiver: Receiver) -> None:
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    receiver.answers = [500]
    receiver.before_answer = lambda: WebhookDelivery.objects.update(attempts=7) and None
    sending.send_due()
    [delivery] = WebhookDelivery.objects.all()
    assert (delivery.attempts, delivery.status) == (7, None)


def test_event_of_a_rolled_back_transaction_is_not_sent(alice: Api, receiver: Receiver, tasks: list[str]) -> None:
    new_endpoint(alice, receiver.url)
    assert alice.user is not None
    with transaction.atomic():
        announce(EVENTS[0], user_id=alice.user.id, data={})
        transaction.set_rollback(True)
    assert (WebhookDelivery.objects.count(), tasks) == (0, [])
    with pytest.raises(RuntimeError):
        announce(EVENTS[0], user_id=alice.user.id, data={})


def test_event_is_sent_to_subscribed_endpoints_of_its_user_and_of_admins(
    alice: Api, bob: Api, admin: Api, receiver: Receiver
) -> None:
    mine, _ = new_endpoint(alice, receiver.url)
    filtered, _ = new_endpoint(alice, receiver.url, events=["deletion.erased", "deletion.erased"])
    theirs, _ = new_endpoint(bob, receiver.url)
    everything, _ = new_endpoint(admin, receiver.url)
    announce_event(alice, "deletion.confirmed")
    announce_event(alice, "deletion.erased")
    sent = WebhookDelivery.objects.order_by("created_at").values_list("endpoint_id", "event")
    assert sorted((str(endpoint), event) for endpoint, event in sent) == sorted(
        [
            (mine, "deletion.confirmed"),
            (everything, "deletion.confirmed"),
            (mine, "deletion.erased"),
            (filtered, "deletion.erased"),
            (everything, "deletion.erased"),
        ]
    )
    assert theirs not in {str(endpoint) for endpoint, _ in sent}


def test_operators_are_notified_of_a_call_that_needs_approval(key: KeyShare, admin: Api, receiver: Receiver) -> None:
    new_endpoint(admin, receiver.url, events=["decision.proposed"])
    bind(key, rule("operator_approval"))
    with pytest.raises(ApiError) as refused:
        policy_check(share=key, action="sign", fields=SIGN)
    assert sending.send_due() == 1
    [request] = receiver.requests
    sent = json.loads(request.body)["data"]
    assert (sent["decision_id"], sent["kind"]) == (str(refused.value.decision_id), "call")


def test_end_of_an_operation_is_announced_without_its_result(alice: Api, receiver: Receiver) -> None:
    new_endpoint(alice, receiver.url)
    outcomes: list[tuple[dict[str, Any], Any]] = [
        ({"result": {"secret": "hunter2"}}, ("done", 200, None)),
        ({"error": ApiError("executor_result", "m")}, ("failed", 400, "executor_result")),
    ]
    for outcome, _ in outcomes:
        operation = Operation.objects.create(
            user=alice.user, caller="x", action="ecdsa.sign", deadline=timezone.now(), request_id="asked-1"
        )
        with transaction.atomic():
            assert operations.finish(operation_id=operation.id, **outcome)
            assert not operations.finish(operation_id=operation.id, **outcome)
    payloads = [json.loads(each.payload) for each in WebhookDelivery.objects.order_by("created_at")]
    assert [each["type"] for each in payloads] == ["operation.finished"] * 2
    sent = [webhook_data(json.dumps(each)) for each in payloads]
    assert [(each["state"], each["status"], each["err_type"]) for each in sent] == [wanted for _, wanted in outcomes]
    assert {each["request_id"] for each in sent} == {"asked-1"}
    assert "hunter2" not in str(payloads)


def test_test_event_is_delivered_and_listed(alice: Api, bob: Api, receiver: Receiver) -> None:
    webhook_id, secret = new_endpoint(alice, receiver.url, events=["deletion.erased"])
    delivery_id = alice.call(f"POST /webhooks/{webhook_id}/test").json()["delivery_id"]
    assert error_of(alice.call(f"POST /webhooks/{webhook_id}/test")) == (429, "too_many_requests")
    sending.send_due()
    [request] = receiver.requests
    assert signature_is_valid(request, secret)
    assert not signature_is_valid(request, "whsec_" + base64.b64encode(bytes(32)).decode())
    assert webhook_data(request.body.decode()) == {"endpoint_id": webhook_id}
    [line] = alice.call(f"GET /webhooks/{webhook_id}/deliveries").json()["results"]
    assert (line["delivery_id"], line["event"], line["state"]) == (delivery_id, "webhook.test", "delivered")
    for route in ("GET {}", "DELETE {}", "GET {}/deliveries", "POST {}/test"):
        assert error_of(bob.call(route.format(f"/webhooks/{webhook_id}").replace("{}", ""))) == (404, "not_found")
    assert alice.call(f"DELETE /webhooks/{webhook_id}").json() == {}
    assert (WebhookEndpoint.objects.count(), WebhookDelivery.objects.count()) == (0, 0)
    actions = list(Event.objects.filter(subject=webhook_id).order_by("seq").values_list("action", flat=True))
    assert actions == ["webhook.created", "webhook.deleted"]


def test_nothing_is_sent_to_a_host_that_is_no_longer_allowed(alice: Api, receiver: Receiver, settings: Any) -> None:
    new_endpoint(alice, receiver.url)
    announce_event(alice)
    settings.VERTEX_WEBHOOK_HOSTS = ["elsewhere.example"]
    sending.send_due()
    [delivery] = WebhookDelivery.objects.all()
    assert receiver.requests == []
    assert "VERTEX_WEBHOOK_HOSTS" in delivery.error


def test_few_threads_wait_for_endpoints(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let as many tasks wait for endpoints as `SENDERS` allows.

    One more task must end immediately, because its thread is also needed for signing.
    """
    answered, waiting = threading.Event(), threading.Semaphore(0)

    def wait_for_endpoint() -> int:
        waiting.release()
        answered.wait(20)
        return 0

    monkeypatch.setattr(sending, "send_due", wait_for_endpoint)
    with ThreadPoolExecutor(sending.SENDERS) as pool:
        for _ in range(sending.SENDERS):
            pool.submit(send_task)
            assert waiting.acquire(timeout=20)
        send_task()
        answered.set()
    assert not waiting.acquire(blocking=False)


@pytest.mark.parametrize(
    ("queues", "used"), [("sign,protocol,life", "life"), ("sign,protocol,life,webhooks", "webhooks")]
)
def test_messages_go_to_a_queue_that_a_worker_takes(monkeypatch: pytest.MonkeyPatch, queues: str, used: str) -> None:
    sent: list[str] = []
    monkeypatch.setattr(app, "send_task", lambda name, args, queue: sent.append(queue))
    liveness.connection().flushdb()
    liveness.send_heartbeat("worker", queues.split(","))
    sending.request_sending()
    assert sent == [used]
