"""Tests of what the first page and a peer's page show about late parties, failed signatures and a stop."""

from typing import Any
from uuid import uuid4

import pytest
import redis

from audit.names import TypedName
from audit.siem import Backlog
from console.toolkit.status.trouble import Trouble
from keys.models import Stop
from keys.sessions import lateness
from keys.signing.outcomes import Ending, count
from peers.models import PeerParty
from tests.audit.console import client_of
from tests.console.pages import visible
from tests.peers.made import new_peer
from vertex.errors import ApiError

pytestmark = pytest.mark.usefixtures("operators")


@pytest.fixture(autouse=True)
def _nothing_in_redis(settings: Any) -> None:
    settings.VERTEX_NAME = uuid4().hex


def test_first_page_without_trouble_states_that() -> None:
    page = visible(client_of("operator").get("/console/"))
    assert "none failed" in page
    assert "none was late" in page
    assert "Missing or slow" not in page


def test_pages_name_the_missing_peer_and_the_failure(django_capture_on_commit_callbacks: Any) -> None:
    beta, gamma, client = new_peer("beta"), new_peer("gamma"), client_of("operator")
    PeerParty.objects.create(party=bytes(32), peer=beta)
    lateness.record_missing(bytes(32))
    error = ApiError("executor_result", "<b>beta</b> did not answer in time")
    with django_capture_on_commit_callbacks(execute=True):
        count(*[Ending("peers", "failed", error, request_id="pay-17", signers={"beta": "failed"})] * 2)
        count(Ending("peers", "refused", ApiError("vertex_stopped", "no fault")))
    first = client.get("/console/")
    assert "missing in the last hour: beta" in visible(first)
    for answer in (first, client.get(f"/console/peers/peer/{beta.pk}/change/")):
        page = visible(answer)
        assert ("beta was missing" in page, "2 signatures failed" in page, page.count("pay-17")) == (True, True, 1)
        assert b"&lt;b&gt;beta&lt;/b&gt; did not answer" in answer.content
        assert "no fault" not in page
    other = visible(client.get(f"/console/peers/peer/{gamma.pk}/change/"))
    assert ("gamma" in other, "last hour" in other) == (True, False)


@pytest.mark.parametrize("number", [5, 6])
def test_page_says_when_it_leaves_out_failures(django_capture_on_commit_callbacks: Any, number: int) -> None:
    error = ApiError("executor_result", "late")
    with django_capture_on_commit_callbacks(execute=True):
        count(*(Ending("peers", "failed", error, request_id=f"pay-{index}") for index in range(number)))
    page = visible(client_of("operator").get("/console/"))
    assert (page.count("pay-"), "Only the latest are shown" in page) == (5, number > 5)


def test_health_shows_a_stop() -> None:
    Stop.objects.create()
    assert "stopped: this vertex signs nothing" in visible(client_of("operator").get("/console/"))


@pytest.mark.parametrize(
    ("backlog", "text"),
    [
        (None, None),
        (Backlog(2, 0.4, ""), "works"),
        (Backlog(8, 27.0, "it answered 401"), "is failing because it answered 401"),
        (Backlog(1200, 61.0, ""), "is behind by 1,200 events"),
    ],
)
def test_health_shows_a_siem_if_there_is_one(monkeypatch: pytest.MonkeyPatch, backlog, text) -> None:
    monkeypatch.setattr("audit.siem.backlog", lambda: backlog)
    page = visible(client_of("operator").get("/console/"))
    assert f"SIEM{text}" in page if text else "SIEM" not in page


def test_typed_name_does_not_pass_for_a_peer() -> None:
    trouble = Trouble([lateness.Late(TypedName("beta"), "slow", 1, None)])
    assert trouble.health(stopped=False)[1] == ("Other holders", "slow in the last hour: “beta”", "warn")
    assert trouble.of_peer("beta").late == []


def test_health_is_unknown_without_redis(monkeypatch: pytest.MonkeyPatch) -> None:
    def down(*commands: Any) -> None:
        raise redis.ConnectionError

    monkeypatch.setattr("vertex.redis_commands.send", down)
    assert [state for _, state, _ in Trouble.read().health(stopped=False)] == ["unknown without Redis"] * 2
