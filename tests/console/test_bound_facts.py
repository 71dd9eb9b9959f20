"""Tests that a decision's page shows as facts only what its statement binds, and the present as advice."""

import re

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from audit.models import Decision
from console.toolkit.wording import summaries
from reshare.models import MovedKey
from tests.console import cases
from tests.console.pages import visible
from tests.console.test_summaries import key, page_of
from tests.decided import decide, question_hash
from vertex.errors import ApiError

__all__ = ["key"]
_ATTEMPT = {"reshare_reshare": "an attempt's quorums and deadline are fixed", "reshare_movedkey": "names of holders"}
_MOVE = {"reshare_move": "names of vertices, and whether this approval is the first"}
# The tables that a summary reads besides names, each with the reason why its facts stay as the operator saw them.
# Whatever can change while the statement stays the same belongs into the statement, or into `Summary.advice`.
READS = {
    **{kind: {"keys_keyshare": "a share's quorum is fixed"} for kind in ("reshare", "delete")},
    **dict.fromkeys(("supersede", "carry", "agree", "discard", "waive", "override"), _ATTEMPT | _MOVE),
    "deletion": _ATTEMPT | _MOVE | {"audit_deletion": "who has asked", "keys_receipt": "who was in the room is fixed"},
    "move": _MOVE
    | {"reshare_movedkey": "the statement has the hash of their facts"}
    | dict.fromkeys(("keys_keyshare", "peers_plan"), "a key's scheme is fixed"),
    "backups_destroyed": {"audit_decision": "its deadline"},
    "bulk_deletion": dict.fromkeys(("reshare_bulkdeletionitem", "audit_deletion", "reshare_reshare"), "its deadline"),
    "call": {"keys_keyshare": "a share's scheme and address are fixed"},
    **dict.fromkeys(
        ("speed_up_payment", "cancel_payment"),
        dict.fromkeys(("wallets_payment", "wallets_account", "keys_keyshare"), "the key, for the names of addresses"),
    ),
}
NAMES = {"peers_peer", "peers_formercard", "peers_peerparty", "keys_node", "keys_namedaddress", "keys_keyaddress"}


@pytest.mark.parametrize("kind", cases.MAKERS)
def test_facts_come_from_the_statement(key, kind, monkeypatch):
    case = summaries.Case.of(cases.MAKERS[kind](key))
    [named] = summaries.readings_of([case])
    monkeypatch.setattr(summaries, "names_of", lambda ids: named.case.names)
    monkeypatch.setattr(summaries, "warnings_about", lambda decisions: {})
    with CaptureQueriesContext(connection) as queries:
        [reading] = summaries.readings_of([case])
        reading.sections()
    tables = {table for each in queries for table in re.findall(r'(?:FROM|JOIN) "?([a-z]+_\w+)', each["sql"])}
    assert tables - NAMES <= READS.get(kind, {}).keys()


@pytest.fixture
def move(key, settings):
    """The decision about a move of two keys, which one operator can take."""
    settings.VERTEX_TWO_PERSON = False
    return cases.move([key, cases.new_key("Cold wallet", gid=b"\x33" * 32)])


def test_approval_never_covers_a_key_that_the_page_has_excluded(key, move):
    cases.changed(key, policy=cases.policy("Limits"))
    assert "1 key will be left out: “Hot wallet”" in visible(page_of(move))
    shown = question_hash("move", move.subject)
    cases.changed(key, policy=None)
    with pytest.raises(ApiError, match="the facts have changed"):
        decide("move", move.subject, "admin", statement_hash=shown)
    assert question_hash("move", move.subject) == bytes(move.statement_hash)


@pytest.mark.parametrize("route", ["/decisions/{id}/approve", "/moves/{subject}/approve"])
def test_program_with_an_outdated_statement_gets_the_current_one(key, move, admin, route):
    cases.changed(key, policy=cases.policy("Limits"))
    refused = admin.call(f"POST {route.format(**vars(move))}", {"statement_hash": bytes(move.statement_hash).hex()})
    current = Decision.objects.get(id=refused.json()["decision_id"])
    assert [each["name"] for each in current.statement["keys_that_will_not_move"]] == ["Hot wallet"]
    admin.call(f"POST {route.format(**vars(current))}", {"statement_hash": bytes(current.statement_hash).hex()})
    assert [each.facts["name"] for each in MovedKey.objects.filter(refused="", move__state="approved")] == [
        "Cold wallet"
    ]
