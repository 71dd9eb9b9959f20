"""Tests of the command that creates the operators' accounts, and of the permissions of operators."""

import io
import json
import sys
from typing import Any

import pytest
from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import Group
from django.core.management import CommandError, call_command
from django.test import Client

from audit.models import Event
from keys.accounts.operators import GROUPS, account_connect, groups_ensure, operator_disable
from keys.accounts.tokens import principal_of
from keys.models import Operator
from keys.notifications.messages.recipients import address_store
from keys.users import operator_token_create

pytestmark = pytest.mark.django_db
ENTRY: dict[str, Any] = {"username": "anna", "password": "correct horse battery", "groups": ["approver"]}


def ensure(monkeypatch: pytest.MonkeyPatch, entries: Any, *options: str) -> str:
    text = entries if isinstance(entries, str) else json.dumps(entries)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    out = io.StringIO()
    call_command("ensure_operators", *options, stdout=out)
    return out.getvalue()


def test_operator_is_created_once_and_then_left_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    assert ensure(monkeypatch, [ENTRY]) == "1 operator, changed: anna\n"
    anna = Operator.objects.get()
    assert (anna.is_staff, anna.is_superuser, anna.is_active) == (True, False, True)
    assert anna.check_password(ENTRY["password"])
    assert ensure(monkeypatch, [ENTRY]) == "1 operator, changed: none\n"
    assert Operator.objects.get().password == anna.password
    assert [(event.action, event.subject) for event in Event.objects.all()] == [("operator.ensured", "operator:anna")]
    assert ENTRY["password"] not in str(Event.objects.get().data)


@pytest.mark.parametrize(
    ("before", "change", "recorded"),
    [
        ({"is_superuser": True}, {}, {"enabled": True}),
        ({"is_active": False}, {}, {"enabled": True}),
        ({}, {"groups": ["auditor"]}, {"groups": ["auditor"]}),
        ({}, {"groups": []}, {"groups": []}),
        ({}, {"password": "another good passphrase"}, {"password": True}),
    ],
    ids=["superuser", "inactive", "other group", "no group", "password"],
)
def test_existing_operator_is_changed_to_match_its_entry(
    monkeypatch: pytest.MonkeyPatch, before: dict[str, Any], change: dict[str, Any], recorded: dict[str, Any]
) -> None:
    ensure(monkeypatch, [ENTRY])
    Operator.objects.update(**before)
    wanted = ENTRY | change
    ensure(monkeypatch, [wanted], "--enable", "anna", "--reset-password", "anna")
    anna = Operator.objects.get()
    assert (anna.is_superuser, anna.is_active) == (False, True)
    assert anna.check_password(wanted["password"])
    assert list(anna.groups.values_list("name", flat=True)) == wanted["groups"]
    assert Event.objects.order_by("seq").values_list("data", flat=True)[1] == recorded


@pytest.mark.parametrize("stored", [str, make_password], ids=["plain", "hashed"])
def test_reloading_a_file_enables_nobody_and_reverts_no_password(monkeypatch, capsys, stored) -> None:
    entries = [ENTRY | {"username": name, "password": stored(ENTRY["password"])} for name in ("anna", "leo", "new")]
    ensure(monkeypatch, entries[:2])
    Operator.objects.filter(username="anna").update(password=make_password("her own password"))
    leaver, browser = Operator.objects.get(username="leo"), Client()
    browser.force_login(leaver)
    operator_disable(leaver, actor="system")

    assert ensure(monkeypatch, entries) == "3 operators, changed: new\n"
    assert Operator.objects.get(username="anna").check_password("her own password")
    assert not Operator.objects.get(username="leo").is_active
    notes = capsys.readouterr().err.splitlines()
    assert [note.rpartition("pass ")[2] for note in notes] == ["--reset-password anna", "--enable leo"]

    assert ensure(monkeypatch, entries, "--enable", "leo") == "3 operators, changed: leo\n"
    assert browser.get("/console/").status_code == 302, "the session from before the disabling works again"


def test_loading_a_file_warns_about_each_added_group(monkeypatch, capsys) -> None:
    ensure(monkeypatch, [ENTRY | {"groups": []}])
    ensure(monkeypatch, [ENTRY | {"groups": ["approver"]}])
    assert capsys.readouterr().err.startswith("anna was added to approver")


LINKED = ENTRY | {"account": "https://id.test old", "email": "old@a.test"}


def test_reloading_a_file_keeps_the_newer_account_and_address(monkeypatch, capsys) -> None:
    ensure(monkeypatch, [LINKED])
    account_connect(Operator.objects.get(), "https://id.test new")
    address_store(Operator.objects.get(), "new@a.test")
    stored = Operator.objects.values_list("provider_id", "email")

    assert ensure(monkeypatch, [LINKED]) == "1 operator, changed: none\n"
    assert stored.get() == ("https://id.test new", "new@a.test")
    notes = capsys.readouterr().err.splitlines()
    assert [note.rpartition("pass ")[2] for note in notes] == ["--reset-account anna"] * 2

    assert ensure(monkeypatch, [LINKED], "--reset-account", "anna") == "1 operator, changed: anna\n"
    assert (stored.get(), capsys.readouterr().err) == ((LINKED["account"], LINKED["email"]), "")


def test_first_account_and_address_need_no_option(monkeypatch, capsys) -> None:
    ensure(monkeypatch, [ENTRY])
    ensure(monkeypatch, [LINKED])
    assert Operator.objects.values_list("provider_id", "email").get() == (LINKED["account"], LINKED["email"])
    assert capsys.readouterr().err.startswith("anna now gets mail at old@a.test")


@pytest.mark.parametrize(
    "option", ["--enable ben", "--reset-account ben", "--reset-password ben", "--reset-password anna"]
)
def test_option_for_a_missing_entry_or_password_changes_nothing(monkeypatch, option) -> None:
    with pytest.raises(CommandError, match=f"nothing was changed.*{option.replace(' ', '.*')}"):
        ensure(monkeypatch, [{"username": "anna", "groups": []}], *option.split())
    assert not Operator.objects.exists()


def test_new_password_in_an_entry_ends_the_operators_tokens(monkeypatch: pytest.MonkeyPatch) -> None:
    ensure(monkeypatch, [ENTRY])
    token = operator_token_create(operator=Operator.objects.get(), actor="system")
    assert principal_of(token) is not None
    ensure(monkeypatch, [ENTRY | {"password": "another horse battery"}], "--reset-password", "anna")
    assert principal_of(token) is None


def test_password_may_be_given_as_a_hash(monkeypatch: pytest.MonkeyPatch) -> None:
    entry = ENTRY | {"password": make_password(ENTRY["password"])}
    ensure(monkeypatch, [entry])
    assert Operator.objects.get().check_password(ENTRY["password"])
    assert ensure(monkeypatch, [entry]) == "1 operator, changed: none\n"


def test_first_option_changes_nothing_once_an_operator_exists(monkeypatch: pytest.MonkeyPatch) -> None:
    ensure(monkeypatch, [ENTRY], "--first")
    ensure(monkeypatch, [ENTRY | {"password": "a new and longer password"}], "--reset-password", "anna")
    ensure(monkeypatch, [ENTRY, ENTRY | {"username": "ben"}], "--first")
    assert Operator.objects.get().check_password("a new and longer password")


@pytest.mark.parametrize(
    "entries",
    [
        "",
        "{}",
        "[1]",
        [ENTRY | {"groups": ["root"]}],
        [ENTRY | {"password": "short"}],
        [ENTRY | {"password": "password1234"}],
        [ENTRY | {"username": ""}],
        [ENTRY | {"username": "a b"}],
        [ENTRY | {"username": "x" * 151}],
        [ENTRY | {"is_superuser": True}],
        [{"username": "anna"}],
    ],
    ids=[
        "no input",
        "not a list",
        "not an entry",
        "unknown group",
        "short password",
        "common password",
        "empty name",
        "space in name",
        "long name",
        "superuser",
        "password missing",
    ],
)
def test_invalid_entries_create_no_operator(monkeypatch: pytest.MonkeyPatch, entries: Any) -> None:
    with pytest.raises(CommandError, match="nothing was changed"):
        ensure(monkeypatch, entries)
    assert not Operator.objects.exists()
    assert not Event.objects.exists()


GROUPS_WITH_PERMISSION = {
    "audit.view_event": set(GROUPS),
    "audit.view_deletion": set(GROUPS),
    "keys.view_keyshare": set(GROUPS),
    "audit.propose_deletion": {"operator", "approver", "emergency"},
    "audit.approve_deletion": {"approver"},
    "audit.export_event": {"auditor"},
    "keys.add_apiuser": {"operator"},
    "keys.delete_apikey": {"operator"},
    "keys.change_keyshare": set(),
    "keys.delete_keyshare": set(),
    "keys.add_operator": set(),
    "keys.change_operator": set(),
    "auth.change_group": set(),
}


@pytest.mark.parametrize("permission", GROUPS_WITH_PERMISSION)
def test_only_the_expected_groups_have_the_permission(permission: str) -> None:
    groups_ensure()
    groups_ensure()
    permitted = set()
    for name in GROUPS:
        operator = Operator.objects.create(username=name)
        operator.groups.set(Group.objects.filter(name=name))
        if operator.has_perm(permission):
            permitted.add(name)
    assert permitted == GROUPS_WITH_PERMISSION[permission]
