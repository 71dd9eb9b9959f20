"""The facts about an erased share that pages, API and reports show."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Literal
from uuid import UUID

from keys.models import Erasure


@dataclass(frozen=True)
class Fact:
    """The state of one protection. `reported` is like `done`, but the vertex could not check it. Both have a time."""

    state: Literal["done", "reported", "pending", "not_covered"] = "not_covered"
    time: datetime | None = None


@dataclass(frozen=True)
class ErasureFacts:
    """The facts that the memory was cleared, and that older snapshots became unreadable."""

    memory: Fact = Fact()
    snapshots: Fact = Fact()


def facts_of(share_ids: Iterable[UUID]) -> dict[UUID, ErasureFacts]:
    """Return the facts about each of these erased shares. A share that an earlier release erased is not covered."""
    ids = list(share_ids)
    newest = {row.share_id: row for row in Erasure.objects.filter(share_id__in=ids).order_by("id")}
    return {share: _facts(newest[share]) if share in newest else ErasureFacts() for share in ids}


def _facts(row: Erasure) -> ErasureFacts:
    memory = Fact("reported", row.memory_cleared_at) if row.is_only_reported else _fact(row.memory_cleared_at)
    return ErasureFacts(memory, _fact(row.root_key_rotated_at) if row.has_snapshot_protection else Fact())


def _fact(time: datetime | None) -> Fact:
    return Fact("pending" if time is None else "done", time)
