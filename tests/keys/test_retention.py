"""Tests of the deletion of old database rows. No row is deleted before its work and its retention time have ended."""

from datetime import timedelta
from importlib import import_module
from typing import Any

import pytest
from django.conf import settings as configured
from django.core.management import call_command
from django.utils import timezone

from audit.models import Decision
from keys import retention, users
from keys.calls import operations, queries
from keys.models import (
    ApiKey,
    KeyShare,
    Operation,
    PartyIdentity,
    ProtocolSession,
    Rule,
    RuleCount,
    UsedSid,
    WebhookDelivery,
    WebhookEndpoint,
)
from keys.sessions.lease import Lease
from keys.sessions.services import room_full
from keys.signing import handler as sign_handler
from mpc.errors import Abort
from node import jobs
from tests.api import Api, error_of
from tests.periodic import clean_once, sweep_once

pytestmark = pytest.mark.django_db(transaction=True)
LIFE, DAY = 30 * 86_400, 86_400


@pytest.fixture(autouse=True)
def retention_times(settings: Any) -> None:
    settings.VERTEX_OPERATION_LIFE, settings.VERTEX_DELIVERY_LIFE = LIFE, LIFE - DAY


def begin(session: ProtocolSession, sid: bytes) -> None:
    sign_handler.begin(session, Lease(session.id, 0), sid)


def old_operation(api: Api, *, seconds: float | None, state: str = "done", **fields: Any) -> Operation:
    """Create an operation that ended this many seconds ago. If `seconds` is None, create a very old one that is still
    pending.
    """
    row = Operation.objects.create(
        user=api.user, caller="user:x", action="ecdsa.sign", deadline=timezone.now() - timedelta(days=999), **fields
    )
    made = {"created_at": timezone.now() - timedelta(days=999)}
    if seconds is not None:
        finished = timezone.now() - timedelta(seconds=seconds)
        made |= {"state": state, "status": 200, "result": {}, "finished_at": finished}
    Operation.objects.filter(id=row.id).update(**made)
    return row


def session_of(api: Api, operation: Operation, **fields: Any) -> ProtocolSession:
    share = KeyShare.objects.create(user=api.user, identity=PartyIdentity.objects.create(public=operation.id.bytes * 2))
    return ProtocolSession.objects.create(
        kind="sign", share=share, operation=operation, room=operation.id.hex, deadline=timezone.now(), **fields
    )


def remaining_operations() -> set[Any]:
    return set(Operation.objects.values_list("id", flat=True))


@pytest.mark.parametrize("fields", [{}, {"idempotency_key": "k"}, {"state": "failed"}])
@pytest.mark.parametrize(("seconds", "kept"), [(LIFE + 60, False), (LIFE - 60, True), (None, True)])
def test_finished_operations_are_deleted_after_their_time(
    alice: Api, fields: dict[str, Any], seconds: float | None, kept: bool
) -> None:
    old_operation(alice, seconds=seconds, **fields)
    assert retention.delete_expired()["operations"] == (0 if kept else 1)
    assert Operation.objects.exists() is kept


def test_parts_are_deleted_only_together_with_their_batch(alice: Api) -> None:
    old, young = old_operation(alice, seconds=LIFE + 60), old_operation(alice, seconds=60)
    old_operation(alice, seconds=LIFE + 60, parent=old, index=0)
    part = old_operation(alice, seconds=LIFE + 60, parent=young, index=0)
    retention.delete_expired()
    assert remaining_operations() == {young.id, part.id}


@pytest.mark.parametrize("of_a_part", [False, True])
@pytest.mark.parametrize("session_ended", [False, True])
def test_operation_is_kept_while_its_session_runs(alice: Api, of_a_part: bool, session_ended: bool) -> None:
    operation = old_operation(alice, seconds=LIFE + 60)
    worked = old_operation(alice, seconds=LIFE + 60, parent=operation, index=0) if of_a_part else operation
    fields = {"state": "done", "finished_at": timezone.now()} if session_ended else {"state": "running"}
    session = session_of(alice, worked, **fields)
    retention.delete_expired()
    assert Operation.objects.exists() is not session_ended
    session.refresh_from_db()
    assert session.operation_id == (None if session_ended else worked.id), "the session ended only now"


def test_oldest_operations_are_deleted_first(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(retention, "BATCH", 2)
    rows = [old_operation(alice, seconds=LIFE + 60 * age) for age in (1, 3, 5, 2, 4)]
    assert retention.delete_expired()["operations"] == 2
    assert remaining_operations() == {rows[0].id, rows[1].id, rows[3].id}
    assert [retention.delete_expired()["operations"] for _ in range(3)] == [2, 1, 0]


def test_idempotency_key_can_be_reused_after_its_operation_was_deleted(admin: Api) -> None:
    route, key = "GET /admin/create-user?name=x", {"idempotency_key": "k"}
    first = admin.call(route, **key).json()["user_id"]
    Operation.objects.update(finished_at=timezone.now() - timedelta(seconds=LIFE - 60))
    retention.delete_expired()
    assert admin.call(route, **key).json() == {"user_id": first}
    Operation.objects.update(finished_at=timezone.now() - timedelta(seconds=LIFE + 60))
    retention.delete_expired()
    assert admin.call(route, **key).json()["err_type"] == "user_name_already_exists", "the call is carried out again"
    assert not Operation.objects.exists()


def test_call_succeeds_if_its_idempotency_key_is_deleted_meanwhile(admin: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    admin.call("GET /admin/create-user?name=x", idempotency_key="k")
    [old] = Operation.objects.all()
    make = queries.insert_operation_if_new

    def create_and_delete_old(*args: Any, **named: Any) -> Any:
        made = make(*args, **named)
        Operation.objects.filter(id=old.id).delete()
        return made

    monkeypatch.setattr(queries, "insert_operation_if_new", create_and_delete_old)
    assert admin.call("GET /admin/create-user?name=y", idempotency_key="k").status_code == 200
    assert remaining_operations().isdisjoint({old.id})


@pytest.mark.parametrize(
    ("state", "seconds", "kept"),
    [
        ("delivered", LIFE - DAY + 60, False),
        ("failed", LIFE - DAY + 60, False),
        ("delivered", LIFE - DAY - 60, True),
        ("pending", None, True),
    ],
)
def test_finished_deliveries_are_deleted_after_their_time(
    alice: Api, state: str, seconds: float | None, kept: bool
) -> None:
    endpoint = WebhookEndpoint.objects.create(user=alice.user, url="https://h/", sealed_secret=b"s", created_by="x")
    now = timezone.now()
    finished = None if seconds is None else now - timedelta(seconds=seconds)
    times = {"next_at": now - timedelta(days=999), "finished_at": finished}
    row = WebhookDelivery.objects.create(endpoint=endpoint, event="e", payload="{}", state=state, **times)
    WebhookDelivery.objects.filter(id=row.id).update(created_at=now - timedelta(days=999))
    assert retention.delete_expired()["deliveries"] == (0 if kept else 1)
    assert WebhookDelivery.objects.exists() is kept


@pytest.mark.parametrize(("seconds_since_end", "kept"), [(retention.GRACE + 60, False), (60, True), (-60, True)])
def test_counts_are_deleted_after_the_end_of_their_period(db: None, seconds_since_end: int, kept: bool) -> None:
    rule = Rule.objects.create(name="r", kind="rate", parameters={"calls": 1, "seconds": 60})
    end = int(timezone.now().timestamp()) - seconds_since_end
    RuleCount.objects.create(rule=rule, subject="s", period=end - 60, ends=end)
    assert retention.delete_expired()["counts"] == (0 if kept else 1)
    assert RuleCount.objects.exists() is kept


@pytest.mark.parametrize("all_compared", [True, False])
def test_sweep_ends_an_overdue_session_that_no_worker_has(
    alice: Api, monkeypatch: pytest.MonkeyPatch, all_compared: bool
) -> None:
    monkeypatch.setattr(jobs, "reconciled", lambda: all_compared)
    monkeypatch.setattr(jobs, "partly_reconciled", lambda: not all_compared)
    session = session_of(alice, old_operation(alice, seconds=60), state="waiting")
    earlier = timezone.now() - timedelta(seconds=60)
    ProtocolSession.objects.update(created_at=earlier, deadline=earlier)
    room_full(url=session.relay, room=session.room, filled=1, size=2)  # too late
    sweep_once()
    session.refresh_from_db()
    assert session.state == "failed"


def test_sweep_deletes_old_operations(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jobs, "reconciled", lambda: True)
    old_operation(alice, seconds=LIFE + 60)
    clean_once()
    assert not Operation.objects.exists()


def test_end_of_an_operation_is_taken_from_the_databases_clock(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    # `finished_at` must come from the database's clock. If it came from a process with a wrong clock, a new operation
    # could be deleted too early.
    row = Operation.objects.create(user=alice.user, caller="x", action="a", deadline=timezone.now())
    before = timezone.now()
    monkeypatch.setattr(timezone, "now", lambda: before - timedelta(days=999))
    operations.finish(operation_id=row.id, result={})
    row.refresh_from_db()
    assert row.finished_at is not None
    assert row.finished_at > before - timedelta(days=1)


@pytest.mark.parametrize("kind", ["sign", "export"])
@pytest.mark.parametrize(("seconds", "kept"), [(LIFE + 60, False), (LIFE - 60, True), (None, True)])
def test_ended_sessions_are_deleted_after_their_time(alice: Api, kind: str, seconds: float | None, kept: bool) -> None:
    ended = {"state": "failed", "finished_at": timezone.now() - timedelta(seconds=seconds)} if seconds else {}
    session = session_of(alice, old_operation(alice, seconds=60), **ended)
    ProtocolSession.objects.update(kind=kind, sid=bytes(32))
    assert retention.delete_expired()["sessions"] == (0 if kept else 1)
    assert ProtocolSession.objects.exists() is kept
    remembered = list(UsedSid.objects.values_list("share", flat=True))
    assert remembered == ([] if kept or kind == "export" else [session.share_id])


def test_session_id_of_a_deleted_session_cannot_be_used_again(alice: Api) -> None:
    ended = {"state": "done", "finished_at": timezone.now() - timedelta(seconds=LIFE + 60)}
    first = session_of(alice, old_operation(alice, seconds=60), sid=b"s" * 32, **ended)
    retention.delete_expired()
    later = {"kind": "sign", "state": "running", "share": first.share, "deadline": timezone.now()}
    with pytest.raises(Abort, match="before"):
        begin(ProtocolSession.objects.create(room="r", **later), b"s" * 32)
    begin(ProtocolSession.objects.create(room="s", **later), b"t" * 32)


@pytest.mark.parametrize(
    ("state", "age", "kept"),
    [
        ("used", LIFE + 60, False),
        ("rejected", LIFE + 60, False),
        ("expired", LIFE + 60, False),
        ("taken", LIFE + 60, False),
        ("taken", LIFE - 60, True),
        ("proposed", LIFE + 60, True),
    ],
)
def test_ended_decisions_are_deleted_after_their_time(db: None, state: str, age: int, kept: bool) -> None:
    then = timezone.now() - timedelta(seconds=age)
    decided = {"decided_by": "admin", "decided_at": then} if state in ("taken", "used", "rejected") else {}
    made = {"kind": "call", "subject": "s", "statement": {}, "statement_hash": b"", "asked_by": "admin"}
    Decision.objects.create(state=state, **made, **decided)
    Decision.objects.update(created_at=then)
    retention.delete_expired()
    assert Decision.objects.exists() is kept


def test_decision_made_late_is_kept_for_its_whole_time(db: None) -> None:
    made = {"kind": "call", "subject": "s", "statement": {}, "statement_hash": b"", "asked_by": "admin"}
    Decision.objects.create(state="taken", decided_by="admin", decided_at=timezone.now(), **made)
    Decision.objects.update(created_at=timezone.now() - timedelta(seconds=LIFE + 60))
    retention.delete_expired()
    assert Decision.objects.exists()


@pytest.mark.parametrize(
    "delete", [retention.delete_expired, lambda: call_command("clearsessions")], ids=["sweep", "command"]
)
def test_expired_logins_are_deleted(db: None, delete: Any) -> None:
    store = import_module(configured.SESSION_ENGINE).SessionStore
    sessions = [store(), store()]
    for session, seconds in zip(sessions, (60, -60), strict=True):
        session["operator"] = "olga"
        session.set_expiry(seconds)
        session.save()
    delete()
    assert [store().exists(session.session_key) for session in sessions] == [True, False]


def test_ended_api_keys_of_users_are_deleted_without_loss_of_their_line(alice: Api, admin: Api) -> None:
    """Create API key 2 with key 1, key 3 with key 2, and key 4 with key 3.

    Revoking key 1 must also revoke key 4, even if the keys 2 and 3 are already deleted.
    """
    line = [alice]
    for _ in range(3):
        line.append(Api(line[-1].call("POST /api-keys", {}).json()["api_key"], alice.user))
    ids = [str(api.token).partition("_")[0] for api in line]
    old = timezone.now() - timedelta(seconds=LIFE + 60)
    ApiKey.objects.filter(pk__in=ids[1:3]).update(revoked_at=old)
    assert retention.delete_expired()["api_keys"] == 2
    assert set(ApiKey.objects.values_list("pk", flat=True)) == {ids[0], ids[3]}
    assert line[3].call("GET /keys").status_code == 200
    users.api_key_revoke(api_key=ids[0], actor="admin")
    assert line[3].call("GET /keys").status_code == 401
    ApiKey.objects.update(revoked_at=old)
    retention.delete_expired()
    assert list(ApiKey.objects.values_list("pk", flat=True)) == [ids[0]], "an operator may have seen the first key"


def test_number_of_api_keys_that_a_user_makes_is_limited(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(users, "MAX_OWN_KEYS", 2)
    made = [alice.call("POST /api-keys", {}) for _ in range(2)]
    alice.call(f"DELETE /api-keys/{made[0].json()['api_key'].partition('_')[0]}")
    assert error_of(alice.call("POST /api-keys", {})) == (400, "bad_request_params")
