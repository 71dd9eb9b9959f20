"""Test of the size of a browser's answer, whose signature an event must hold."""

import json

import pytest

from audit import passkeys


def test_answer_that_an_event_could_not_hold_is_refused() -> None:
    with pytest.raises(passkeys.Refused, match="more than 16,384 characters"):
        passkeys.answered("https://localhost", [], bytes(32), json.dumps({"id": "x" * 70_000}))
