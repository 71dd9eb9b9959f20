"""Tests that a message keeps the value with which it begins."""

import pytest

from audit.models import Event
from console.toolkit.forms.fields import as_sentence
from console.toolkit.wording.events import sentence

VALUES = ("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn", "payroll", "a", "max_fee")


@pytest.mark.parametrize("value", VALUES)
def test_value_at_the_beginning_stays(value: str) -> None:
    assert as_sentence(f"{value} is refused") == f"{value} is refused."


def test_own_word_gets_a_capital() -> None:
    assert [as_sentence(each) for each in ("a rule exists", "the key is new.")] == ["A rule exists.", "The key is new."]


@pytest.mark.parametrize(("actor", "has_capital"), [("operator:alice", False), ("peer:beta", True)])
def test_event_keeps_the_name_of_its_actor(actor: str, has_capital: bool) -> None:
    event = Event(action="api_key.revoked", actor=actor, subject="7", data={})
    assert ("vx-capital" in sentence(event, {})) == has_capital
