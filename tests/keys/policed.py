"""Helpers for tests of policies: a key, rules for it, and calls that these rules allow or refuse."""

from datetime import UTC, datetime
from typing import Any
from unittest.mock import patch

import pytest
from django.db import transaction

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer
from keys.models import KeyShare, PartyIdentity, Policy, Rule
from keys.policies import attaching, editing
from keys.policies.builtin import KINDS
from keys.policies.check import ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.policies.request import Action, plain
from tests.api import Api
from tests.audit.logged import refused_calls
from vertex.errors import ApiError

SIGN: dict[str, Any] = {"msg": b"\0\xff", "hash_algo": "sha256"}
UUID = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"
Fields = dict[str, Any]
NOON = datetime(2026, 11, 25, 12, tzinfo=UTC)


@pytest.fixture
def key(alice: Api) -> KeyShare:
    identity = PartyIdentity.objects.create(public=b"\7" * 32)
    assert alice.user is not None
    return KeyShare.objects.create(user=alice.user, identity=identity, scheme="ecdsa", public_key=b"\2" * 33)


def rule(kind: str, name: str | None = None, **parameters: Any) -> Rule:
    """Add a rule. Like a stored or received one, it may lack the limits on fees."""
    with patch.object(KINDS[kind], "missing_limit", return_value=None):
        return editing.built_in_rule_add(name=name or kind, kind=kind, parameters=parameters, actor="admin")


def validated_parameters(kind: str, parameters: Fields) -> Fields:
    """Return the parameters of a rule as the database stores them."""
    checked = KINDS[kind].Parameters(data=parameters)
    assert checked.is_valid(), checked.errors
    validated: Fields = plain(checked.validated_data)
    return validated


def policy_of(*rules: Rule, name: str = "p") -> Policy:
    return editing.policy_create(name=name, rules=[each.id for each in rules], actor="admin")


def bind(key: KeyShare, *rules: Rule) -> None:
    attaching.key_policy_set(key_id=key.id, policy_id=policy_of(*rules).id, actor="admin")
    key.refresh_from_db()


def passes(key: KeyShare, action: Action = "sign", **changed: Any) -> bool:
    """Make a call and return whether the policies allow it. Fail if a refusal is not counted for the event log."""
    before = refused_calls("policy.denied")
    refused = ""
    try:
        permit = ask_rule_servers(policy_check(share=key, action=action, fields=SIGN | changed))
        with denials_recorded(), transaction.atomic():
            use_permits([permit])
    except ApiError as error:
        refused = error.err_type
    assert refused in ("", "policy_validation_failed")
    assert refused_calls("policy.denied") == before + bool(refused)
    return not refused


def decide_waiting_call(approve: bool, actor: str = "admin") -> Decision:
    """Approve or reject the call that waits for a decision, as an operator does at the console. Exactly one call must
    be waiting.
    """
    waiting = Decision.objects.get(state="proposed")
    answer = OperatorAnswer(actor, "known", bytes(waiting.statement_hash), in_person=True)
    if approve:
        return audit.decide(kind=waiting.kind, subject=waiting.subject, answer=answer, arguments=waiting.arguments)
    audit.reject(kind=waiting.kind, subject=waiting.subject, answer=answer)
    waiting.refresh_from_db()
    return waiting
