"""Fixtures and helpers for tests that call the REST API through Django's test client. They provide users and operators
with tokens, a keystore, and tasks that run immediately.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from django.conf import settings as configured
from django.test import Client
from django.test.client import ClientHandler

from audit.models import Event
from keys import users
from keys.accounts.operators import OperatorEntry, operator_ensure
from keys.calls import worker_calls
from keys.models import ApiUser, KeyShare, Operation, Operator, ProtocolSession
from keys.tasks import key_create_task
from tests import contract

PASSWORD = "a long password of no importance"


@cache
def _handler() -> ClientHandler:
    """Return Django's request handler. Creating one is slow, so all calls share it."""
    handler = ClientHandler(enforce_csrf_checks=False)
    handler.load_middleware()
    return handler


@dataclass(frozen=True)
class Api:
    """A client of the REST API that sends one token with every call. Calls are written as `call("POST /path", body,
    **headers)`.
    """

    token: str | None
    user: ApiUser | None = None

    def call(self, route: str, body: Any = None, *, raw: bytes | None = None, **headers: str) -> Any:
        method, _, path = route.partition(" ")
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        content_type = sent.pop("content-type", "application/json")
        if self.token is not None:
            sent.setdefault("authorization", self.token)
        data = raw if raw is not None else b"" if body is None else json.dumps(body).encode()
        # Exceptions must become error answers, as they do in production.
        client = Client(raise_request_exception=False)
        client.handler = _handler()
        response = client.generic(method, path, data, content_type=content_type, headers=sent)
        contract.check(method, path, response)
        return response


def error_of(response: Any) -> tuple[int, str]:
    """Return the HTTP status and `err_type` of an error answer. Fail if the answer does not have the documented form of
    errors.
    """
    body = json.loads(response.content)
    assert set(body) - {"decision_id", "digests", "errors", "err_code", "retry_key"} == {"err_msg", "err_type"}, body
    assert isinstance(body["err_msg"], str)
    assert body["err_msg"]
    return response.status_code, body["err_type"]


def row_counts() -> dict[str, int]:
    """Return the number of rows of five tables. Tests use it to check that a refused call stores nothing."""
    models = (ApiUser, Event, KeyShare, Operation, ProtocolSession)
    return {model.__name__: model.objects.count() for model in models}


@pytest.fixture
def admin() -> Api:
    return Api(configured.VERTEX_ADMIN_TOKEN)


@pytest.fixture
def anonymous() -> Api:
    return Api(None)


@pytest.fixture
def new_user(db: None) -> Callable[[str], Api]:
    def make(name: str) -> Api:
        user, token = users.user_create(name=name, owner=None, actor="admin")
        return Api(token, user)

    return make


@pytest.fixture
def alice(new_user: Callable[[str], Api]) -> Api:
    return new_user("alice")


@pytest.fixture
def bob(new_user: Callable[[str], Api]) -> Api:
    return new_user("bob")


@pytest.fixture
def new_operator(db: None) -> Callable[..., tuple[Operator, Api]]:
    """A function that creates an operator in the given groups. It returns the operator and a client of the REST API
    with the operator's token.
    """

    def make(username: str, *groups: str) -> tuple[Operator, Api]:
        entry = OperatorEntry(username=username, password=PASSWORD, groups=list(groups))
        operator_ensure(entry=entry, actor="system")
        operator = Operator.objects.get(username=username)
        return operator, Api(users.operator_token_create(operator=operator, actor="system"))

    return make


@pytest.fixture
def worker(tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Set up a keystore. Run a task immediately if it creates a key, and only queue all other tasks."""
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")

    queue = worker_calls.queue_task

    def run(operation_id: UUID, task: str) -> None:
        if task == key_create_task.name:
            key_create_task(str(operation_id))
        else:
            queue(operation_id, task)

    monkeypatch.setattr(worker_calls, "queue_task", run)
