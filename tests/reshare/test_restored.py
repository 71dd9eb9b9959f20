"""Tests of the operators' agreement to the use of a restored share, through the API and on the key's console page."""

from datetime import UTC, datetime
from typing import Any

import pytest
from pytest_django import Settings

from audit.models import Event
from keys.models import KeyShare, Operation
from keys.users import api_key_create
from reshare.evidence import acceptor_record
from reshare.models import Reshare, SharingOrder
from reshare.services import restore_backup
from reshare.services.restore_backup import agreed_task
from tests.api import Api, error_of
from tests.audit.console import client_of
from tests.life import Vertex
from tests.reshare.attempts import old_quorum, old_share, public
from tests.reshare.console import propose_on_page, submit_decision, text_of
from vertex.celery import app

pytestmark = pytest.mark.check

MADE_AT = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@pytest.fixture(autouse=True)
def share(vertex: Vertex, settings: Settings) -> None:
    """The key of parties a, b and c, in which a's share was restored from a backup."""
    settings.VERTEX_TWO_PERSON = False
    old_quorum()
    key = old_share("a")
    KeyShare.objects.filter(id=key.id).update(suspended=KeyShare.RESTORED, backed_up_at=MADE_AT)
    record = acceptor_record.read(public("a"), bytes(key.gid or b""))
    acceptor_record.replace(public("a"), bytes(key.gid or b""), expected=record, record=record._replace(restored=True))


@pytest.fixture
def admin(settings: Settings) -> Api:
    return Api(settings.VERTEX_ADMIN_TOKEN)


@pytest.fixture
def immediate_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker that runs each task immediately."""
    monkeypatch.setattr(app, "send_task", lambda name, args, queue: agreed_task(*args))


def route() -> str:
    return f"POST /keys/{old_share('a').id}/agree"


def restored_field(caller: Api) -> Any:
    return caller.call(f"GET /keys/{old_share('a').id}").json()["restored"]


def test_restored_share_shows_until_when_its_bans_are_known(admin: Api) -> None:
    assert restored_field(admin)["bans_known_until"] == "2026-01-02T03:04:05Z"
    KeyShare.objects.update(suspended="")
    assert restored_field(admin) is None


def test_agreement_is_answered_when_the_share_may_act(admin: Api, immediate_worker: None) -> None:
    body = {"reason": "F burnt down", "statement_hash": restored_field(admin)["statement_hash"]}
    assert error_of(admin.call(route(), body | {"statement_hash": "00" * 32})) == (400, "bad_request_params")
    mine = Api(api_key_create(user_id=old_share("a").user_id, actor="admin")[1])
    assert error_of(mine.call(route(), body)) == (400, "you_have_to_be_admin")
    assert old_share("a").suspended == KeyShare.RESTORED
    assert not Operation.objects.exists(), "a refused call must not be stored"
    answer = admin.call(route(), body)
    assert (answer.status_code, answer.json()) == (200, {"agreed": True})
    assert old_share("a").suspended == ""
    assert error_of(admin.call(route(), body)) == (400, "bad_request_params")


def test_lost_task_of_an_agreement_is_queued_again(vertex: Vertex, admin: Api) -> None:
    # The message broker loses the task. The agreement is in the database, so `listen` queues the task again.
    assert error_of(admin.call(route(), {}, Prefer="wait=1")) == (400, "executor_result")
    assert old_share("a").suspended == KeyShare.RESTORED
    vertex.tasks.clear()
    assert restore_backup.requeue_lost_agreements() == 1
    assert vertex.tasks == [("reshare.agreed", [str(old_share("a").id)])]
    agreed_task(*vertex.tasks[0][1])
    assert old_share("a").suspended == ""
    assert restore_backup.requeue_lost_agreements() == 0
    assert Operation.objects.get().result == {"agreed": True}


def test_agreement_can_be_asynchronous(vertex: Vertex, admin: Api) -> None:
    accepted = admin.call(route(), {}, Prefer="respond-async")
    assert accepted.status_code == 202
    call = f"GET {accepted['Location']}"
    assert (admin.call(call).json()["state"], old_share("a").suspended) == ("pending", KeyShare.RESTORED)
    agreed_task(*vertex.tasks[-1][1])
    done = admin.call(call).json()
    assert (done["state"], done["result"], old_share("a").suspended) == ("done", {"agreed": True}, "")


def test_agreement_is_refused_if_a_party_equivocates(
    admin: Api, immediate_worker: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The key's page does not show the operator that a party signed contradicting receipts. So the agreement must be
    # deleted, or else it would take effect later.
    monkeypatch.setattr("reshare.orders.sharing_orders.conflicts", lambda *_: [type("Two", (), {"party": public("b")})])
    assert error_of(admin.call(route(), {})) == (400, "reshare_conflict")
    assert old_share("a").suspended == KeyShare.RESTORED
    assert not SharingOrder.objects.exists()
    assert restore_backup.requeue_lost_agreements() == 0


def test_two_operators_can_agree_on_the_page(operators: None, settings: Settings, immediate_worker: None) -> None:
    settings.VERTEX_TWO_PERSON = True
    key = f"/console/keys/keyshare/{old_share('a').id}/change/"
    url = f"/console/audit/decision/about/let_act/{old_share('a').id}/"
    approver = client_of("approver")
    assert "came from a backup of 2026-01-02 03:04:05 UTC" in text_of(client_of("viewer"), key)
    propose_on_page(url)
    assert (old_share("a").suspended, SharingOrder.objects.count()) == (KeyShare.RESTORED, 0)
    assert "the suspension is being lifted" in submit_decision(approver, url).content.decode()
    assert old_share("a").suspended == ""
    assert Event.objects.filter(action="decision.taken", subject=str(old_share("a").id)).count() == 1
    assert "Restored share" not in text_of(approver, key)
    assert not Reshare.objects.exists()
