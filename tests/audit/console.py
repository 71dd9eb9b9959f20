"""Helpers for tests of the console: accounts of operators, and browsers in which an operator is logged in."""

from typing import Any

import pytest
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Group
from django.contrib.auth.signals import user_logged_in
from django.test import Client
from pytest_django import Settings

PASSWORD = "correct horse battery"


@pytest.fixture
def operators(db: None, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> None:
    """Create one operator in each group. The operator's name is the name of the group."""
    monkeypatch.setattr(user_logged_in, "receivers", [])  # a login would add an event, and these tests count events
    settings.VERTEX_TWO_PERSON = False
    for group in Group.objects.all():
        operator = get_user_model().objects.create_user(username=group.name, password=PASSWORD, is_staff=True)
        operator.groups.add(group)


def client_of(username: str, **options: Any) -> Client:
    client = Client(**options)
    assert client.login(username=username, password=PASSWORD)
    return client
