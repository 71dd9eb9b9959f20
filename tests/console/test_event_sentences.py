"""Tests that every event can be read as a sentence: in the event log, on a key's page, and after a name was deleted."""

import re
from typing import Any

import pytest
from django.db import OperationalError

from audit.models import Event
from audit.reshare_events import REPEATS, receipt_type
from audit.services import events as appending
from console.toolkit.wording.events import SENTENCES, names_for, sentence
from reshare.history.events import HOLDER_STEPS
from reshare.models import Reshare
from reshare.rule.table import TABLE
from reshare.rule.types import Kind
from tests.reshare.acts import CALLS, ONLY_STORED, TESTED_ELSEWHERE, isolated
from tests.reshare.full_disk import WORKER_EVENTS, FullDisk

pytestmark = pytest.mark.long

__all__ = ["isolated"]
# Events whose sentences may contain an id instead of a name. API keys, calls and shares that are not in the
# database have no names. An address is always shown whole. The other events are about a key that these tests don't
# create.
WITHOUT_NAME = {
    "address.named",
    "address.removed",
    "api_key.created",
    "api_key.revoked",
    "operator_token.created",
    "user.created",
    "decision.passkey_refused",
    "decision.password_refused",
    "decision.proposed",
    "deletion.confirmed",
    "deletion.rejected",
    "deletion.withdrawn",
    "holder.share_found",
    "holder.share_missing",
    "operation.cancelled",
    "share.not_restored",
}
SESSIONS = ("keygen", "import", "sign", "export", "reshare", "kit")


def test_every_event_has_a_sentence() -> None:
    composed = {f"{kind}.{end}" for kind in SESSIONS for end in ("requested", "failed")}
    composed |= {f"reshare.{step.name.replace(' ', '_')}" for step in TABLE}
    composed |= {receipt_type(kind) for kind in Kind}
    composed |= {f"reshare.{state}" for state in Reshare.State if state != Reshare.State.WAITING}
    composed |= {f"holder.{step}" for step in HOLDER_STEPS}
    recorded = {*CALLS, *WORKER_EVENTS, *TESTED_ELSEWHERE, *composed}
    assert recorded - SENTENCES.keys() == set()
    assert SENTENCES.keys() - recorded == ONLY_STORED
    assert {repeat.action for repeats in REPEATS.values() for repeat in repeats} <= SENTENCES.keys()


@pytest.mark.parametrize(
    ("action", "data", "expected"),
    [
        ("reshare.aborted", {}, "it is aborted: too many holders voted against it"),
        ("reshare.aborted", {"k": 1}, "This vertex voted to abort it"),  # as releases up to 0.5.0 recorded a vote
        ("reshare.failed", {"k": 1}, "This vertex reported that it could not store its new share, in it"),
        ("reshare.voted_abort", {"k": 1, "step": "abort_late"}, "This vertex voted to abort it because it timed out"),
        ("approval.denied", {"action": "sign"}, "This vertex rejected a call (sign) with it"),
        (
            "decision.rejected",
            {"kind": "call", "action": "sign", "key_id": "id"},
            "This vertex rejected: Approve this call, a call (sign) with it",
        ),
        ("reshare.book", {"ledger": "aborted"}, "The list of old shares was updated for it"),
    ],
)
def test_sentence_has_one_meaning(action: str, data: dict[str, Any], expected: str) -> None:
    event = Event(action=action, actor="system", subject="id", data=data)
    assert re.sub(r"<[^>]+>|[“”]", "", sentence(event, {"id": "it"})) == expected


@pytest.mark.parametrize("action", CALLS)
def test_sentence_names_everything_that_the_event_is_about(
    isolated: None, monkeypatch: pytest.MonkeyPatch, action: str
) -> None:
    call, texts = CALLS[action](), []

    def read(fields: dict[str, Any]) -> bool:
        event = Event(**{name: fields[name] for name in ("action", "actor", "subject", "data")})
        texts.append(re.sub(r"<[^>]+>", "", sentence(event, names_for([event]))))
        return True  # `FullDisk` then raises an error, so the call ends before it needs a relay

    monkeypatch.setattr(appending, "append", FullDisk(read))
    with pytest.raises(OperationalError):
        call()
    [text] = texts
    assert "{" not in text
    assert "none" not in text.split(), text
    assert not re.search(r"[0-9a-f]{8}", text) or action in WITHOUT_NAME, text


@pytest.mark.parametrize("only_reported", [False, True])
def test_cleared_memory_claims_no_more_than_was_checked(only_reported: bool) -> None:
    data = {"erasures": 1, "only_reported": only_reported}
    text = sentence(Event(action="erasure.memory_cleared", actor="system", subject="a", data=data), {})
    assert all(words in text for words in ("memory of the workers", "import", "restart web"))
    assert ("only reported" in text) == only_reported
