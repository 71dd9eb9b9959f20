"""Tests of the management commands with files and arguments as people write them."""

import io
import json

import pytest
from django.core.management import CommandError, call_command

from audit.models import Event
from keys.models import Operator, Stop
from mpc.identity import encode_keygen_id
from tests.saved import pipe_in, saved_forms

pytestmark = pytest.mark.django_db
ZOE = {"username": "zoë", "groups": ["approver"], "account": "https://id.example 1"}
PASSWORD = "a long enough password"
BEN = {"username": "ben", "groups": ["viewer"]}


@pytest.fixture
def ensure(monkeypatch, capsys):
    def run(data, *arguments):
        pipe_in(monkeypatch, data if isinstance(data, bytes) else json.dumps(data).encode())
        call_command("ensure_operators", *arguments)
        return capsys.readouterr().out

    return run


def test_saved_file_of_operators_means_the_same(ensure, tmp_path):
    assert ensure([ZOE]) == "1 operator, changed: zoë\n"
    unchanged = "1 operator, changed: none\n"
    for form, data in saved_forms(json.dumps([ZOE], indent=2, ensure_ascii=False)).items():
        assert ensure(data) == unchanged, form
    untidy = {"username": " zoe\u0308 ", "groups": ["Approver "], "account": " https://id.example  1\r"}
    (tmp_path / "operators").write_text(json.dumps([untidy]))
    assert ensure(b"", str(tmp_path / "operators")) == unchanged


@pytest.fixture
def type_in(monkeypatch):
    """A function that runs `ensure_operators` in a terminal, and types these lines."""

    def run(*lines):
        terminal = io.StringIO("".join(f"{line}\n" for line in lines))
        terminal.isatty = lambda: True
        monkeypatch.setattr("sys.stdin", terminal)
        monkeypatch.setattr("keys.management.commands.ensure_operators.getpass", input)
        call_command("ensure_operators")
        return Operator.objects.get()

    return run


@pytest.mark.parametrize(
    ("typed", "groups"), [("", {"operator", "approver"}), ("Viewer,auditor", {"viewer", "auditor"})]
)
def test_prompt_creates_an_operator_and_empty_answers_change_nothing(type_in, typed, groups):
    type_in("", "ann", typed, PASSWORD, PASSWORD)
    ann = type_in("ann", "", "")
    assert (ann.check_password(PASSWORD), {group.name for group in ann.groups.all()}) == (True, groups)
    assert Event.objects.filter(action="operator.ensured").count() == 1


@pytest.mark.parametrize("mistake", [("admin", ""), ("", ""), ("", "short"), ("", PASSWORD, "other")], ids=str)
def test_prompt_asks_again_after_a_mistake(type_in, mistake):
    with pytest.raises(CommandError, match="cancelled"):
        type_in("ann", *mistake)
    assert not Operator.objects.exists()
    assert type_in("ann", *mistake, PASSWORD, PASSWORD).check_password(PASSWORD)


def test_prompt_enables_a_disabled_operator_only_after_confirmation(type_in):
    Operator.objects.create(username="ann", is_active=False)
    with pytest.raises(CommandError, match="cancelled"):
        type_in("ann", "", "", "")
    assert type_in("ann", "y", "", "").is_active


def test_prompt_replaces_a_password(type_in):
    type_in("ann", "", PASSWORD, PASSWORD)
    assert type_in("ann", "", "another long one", "another long one").check_password("another long one")


def test_json_is_still_accepted_in_a_terminal(type_in):
    assert type_in(*json.dumps([BEN], indent=2).splitlines()).username == "ben"


REFUSED = {
    "empty": (b"\r\n", "standard input is empty"),
    "a trailing comma": (b'[\n{"username": "ben", "groups": [],}]', "line 2 column 3[34]"),
    "a field twice": (b'[{"username": "ben", "groups": ["viewer"], "groups": ["approver"]}]', "groups.* twice"),
    "a bad second entry": ([BEN, ZOE | {"groups": ["approvers"]}], "operator 2: unknown groups: approvers.* approver,"),
    "a weak password": ([BEN, ZOE | {"password": "hunter2"}], "operator 2: This password is too short"),
    "a name twice": ([BEN, BEN | {"groups": ["approver"]}], "operator 2: .*same username"),
    "an account twice": ([ZOE, BEN | {"account": ZOE["account"]}], "operator 2: .*account"),
    "an account without issuer": ([BEN | {"account": "1001"}], "operator 1: .*<issuer> <subject>"),
    "deep nesting": (b"[" * 100_000, "nested too deeply"),
}


@pytest.mark.parametrize(("data", "cause"), REFUSED.values(), ids=REFUSED)
def test_bad_file_of_operators_changes_nothing_and_names_the_place(ensure, data, cause):
    with pytest.raises(CommandError, match=cause) as refused:
        ensure(data)
    assert "hunter2" not in str(refused.value)
    assert not Operator.objects.exists()
    assert not Event.objects.exists()


def test_stop_takes_any_reason():
    call_command("stop", "key", "was", "stolen\udcff")
    assert Stop.objects.get().reason == "key was stolen?"


def test_pasted_ids_are_trimmed():
    with pytest.raises(CommandError, match="has not received"):
        call_command("audit_heads", f" {encode_keygen_id(bytes(32)).upper()}\r")
    with pytest.raises(CommandError, match="was not destroyed"):
        call_command("decommission", " 22923953-852F-4F9C-BEFD-0B916ED38412\r")


def test_seal_checks_its_arguments_first(tmp_path):
    for days in ("-90", "9999999999", "3months"):
        with pytest.raises(CommandError, match="whole number of days from 0 to 36,500"):
            call_command("audit_seal", str(tmp_path), f"--keep-days={days}")
    with pytest.raises(CommandError, match="absent is not a directory"):
        call_command("audit_seal", str(tmp_path / "absent"))
