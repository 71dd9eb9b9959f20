"""Answers about policies, their rules, and the decisions of operators."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from vertex_client.answers.common import LostPeriod


@dataclass(frozen=True)
class RuleId:
    """A new rule's id."""

    rule_id: str


@dataclass(frozen=True)
class Rule(RuleId):
    """A rule. docs/reference/rules.md lists the kinds and their `parameters`."""

    name: str
    kind: str
    parameters: dict[str, Any]


@dataclass(frozen=True)
class Rules:
    """All rules of a vertex."""

    rules: tuple[Rule, ...]


@dataclass(frozen=True)
class PolicyId:
    """A new policy's id."""

    policy_id: str


@dataclass(frozen=True)
class Policy(PolicyId):
    """A policy. `rules` are the ids of its rules. `create_policy` explains the other fields."""

    name: str
    rules: tuple[str, ...]
    confirms_deletion: bool
    allows: tuple[str, ...] = ()
    callers: tuple[str, ...] | None = None
    callers_sign_anything: bool | None = None
    refresh_every_days: int | None = None
    confirms_refresh: bool | None = None


@dataclass(frozen=True)
class Policies:
    """All policies of a vertex."""

    policies: tuple[Policy, ...]


@dataclass(frozen=True)
class PolicyChange:
    """The answer to a change of policies. If `decision_id` is set, the change waits for another operator's approval."""

    decision_id: str | None = None


@dataclass(frozen=True)
class Verdict:
    """One rule's result for a call. `reason` says why the call does not pass."""

    policy_id: str
    rule_id: str
    rule: str
    passes: bool
    reason: str | None


@dataclass(frozen=True)
class Evaluation:
    """The results of all rules for a call. `passes` is True if it passes them, and has no `awaited_approval`.

    A chain's message also has `effects`, a `sentence` and `warnings`, or else the reason why it is `unreadable`.
    `EffectAnswer` in docs/openapi.json lists the kinds and fields of effects."""

    passes: bool
    verdicts: tuple[Verdict, ...]
    effects: tuple[dict[str, Any], ...] | None = None
    sentence: str | None = None
    warnings: tuple[str, ...] | None = None
    unreadable: str | None = None
    awaited_approval: str | None = None  # why operators must first approve the call


@dataclass(frozen=True)
class Decision:
    """A decision of operators. `state` is `proposed` until operators approve the decision, then `taken`.

    A decision about a readable signature has `effects`, a `sentence` and `warnings`, as an Evaluation does."""

    decision_id: str
    kind: str
    subject: str
    statement: dict[str, Any]
    statement_hash: str
    state: str
    asked_by: str
    proposed_by: str | None
    decided_by: str | None
    decided_at: datetime | None
    created_at: datetime
    party_names: dict[str, str] = field(default_factory=dict, kw_only=True)  # as in KeyShare
    effects: tuple[dict[str, Any], ...] | None = field(default=None, kw_only=True)
    sentence: str | None = field(default=None, kw_only=True)
    warnings: tuple[str, ...] | None = field(default=None, kw_only=True)
    ledger_warnings: tuple[str, ...] = field(default=(), kw_only=True)  # the old shares that could remain
    restore_warning: str | None = field(default=None, kw_only=True)  # if it may have ended in a lost period


@dataclass(frozen=True)
class StopState:
    """The vertex's emergency stop. The other fields are None if `stopped` is False."""

    stopped: bool
    stopped_by: str | None
    stopped_at: datetime | None
    reason: str | None
    lost_periods: tuple[LostPeriod, ...] = field(default=(), kw_only=True)  # of recent restores, also without a stop
