"""Decisions about calls in the form of approvals, for the routes `/approvals` and the event log.

A decision is an approval if the rule `operator_approval` holds its call. Both have the same id.
"""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

import msgspec
from django.db.models import Q, QuerySet

from audit import services as audit
from audit.models import Decision
from keys.models import Rule
from keys.policies.approval_life import is_in_force
from mpc.hashing import TH

STATES = ("pending", "approved", "denied", "used", "expired")
_STATE_OF = {"proposed": "pending", "taken": "approved", "rejected": "denied", "used": "used"}


def approvals() -> QuerySet[Decision]:
    """Return the decisions that are approvals."""
    return Decision.objects.filter(Q(kind="call") | Q(arguments__has_key="rule_id"))


def approval_of(decision: Decision) -> dict[str, Any]:
    """Return a decision as `GET /approvals` lists it."""
    arguments, rule_id = decision.arguments, _rule_id(decision)
    call = {
        "key_id": arguments["key_id"],
        "action": arguments["action"],
        "request": arguments["request"] | arguments.get("room", {}),
    }
    statement = {"decision": "approval", "approval": str(decision.id), "rule": rule_id, **call}
    return call | {
        "approval_id": str(decision.id),
        "rule_id": rule_id,
        "user_id": str(decision.user_id),
        "statement_hash": audit.statement_hash(statement).hex(),
        "state": _state(decision),
        "asked_at": decision.created_at,
        # A void or expired decision has no such fields, so the migration of approvals kept them as arguments.
        "decided_by": decision.decided_by or arguments.get("decided_by"),
        "decided_at": decision.decided_at or arguments.get("decided_at"),
    }


def call_facts(decision: Decision) -> dict[str, Any]:
    """Return the key, action, rule and request hash for an approval's events. Other decisions have none."""
    arguments = decision.arguments
    if decision.kind != "call" and "rule_id" not in arguments:
        return {}
    return {
        "key_id": arguments["key_id"],
        "action": arguments["action"],
        "rule_id": _rule_id(decision),
        "request": request_digest(arguments).hex(),
    }


def request_digest(arguments: Mapping[str, Any]) -> bytes:
    """Return the hash (32 bytes) of the key, action and request in a decision's arguments."""
    canonical = msgspec.json.encode(arguments["request"], order="deterministic")
    return TH("approval", UUID(arguments["key_id"]).bytes, arguments["action"].encode(), canonical)


def _state(decision: Decision) -> str:
    if decision.state == Decision.State.TAKEN and not is_in_force(decision):
        return "expired"
    return _STATE_OF.get(decision.state, "expired")


def _rule_id(decision: Decision) -> str:
    """Return the id of the rule that holds the call.

    Some stored decisions have only the rule's name. Return the nil UUID if that rule was deleted.
    """
    if "rule_id" in decision.arguments:
        return str(decision.arguments["rule_id"])
    rules = Rule.objects.filter(name=decision.arguments["rule"], created_at__lte=decision.created_at)
    return str(rules.values_list("id", flat=True).first() or UUID(int=0))
