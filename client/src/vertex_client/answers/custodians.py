"""Answers about custodians, and about the making of recovery kits."""

from dataclasses import dataclass, field
from datetime import datetime


@dataclass(frozen=True)
class Custodian:
    """The holder of an offline key. `owner` is the vertex whose company has it, or None for a custodian outside."""

    name: str
    public_key: str
    fingerprint: str
    owner: str | None
    created_at: datetime


@dataclass(frozen=True)
class Custodians:
    """All custodians that a vertex has enrolled."""

    results: tuple[Custodian, ...]


@dataclass(frozen=True)
class Challenge:
    """The text of the file that a custodian decrypts with `vertex kit answer`."""

    challenge: str


@dataclass(frozen=True)
class Enrolment:
    """The enrolled custodian, or else the decision that another operator must approve."""

    custodian: Custodian | None = None
    decision_id: str | None = None


@dataclass(frozen=True)
class MadeKits:
    """A request for kits. It has an `operation_id` until it has ended.

    `kits` has ids and `failed` has reasons, both by public key. The `unfinished` kits of failed attempts may exist too.
    """

    plan_ids: tuple[str, ...]
    operation_id: str | None = None
    kits: dict[str, str] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)
    unfinished: tuple[str, ...] = ()


@dataclass(frozen=True)
class KitFile:
    """A kit that can be downloaded from the vertex."""

    kit_id: str
    public_key: str
    plan_id: str
    created_at: datetime
