"""The invariants of new keys, moves and refreshes through one vertex. They compare what the vertices have stored."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from tests.faults.evidence import Witness


@dataclass(frozen=True)
class PlanAt:
    """One vertex's part in a plan.

    `keys`: for each key, whether it is done, the reason why it is left out, and the number of its attempts.
    `decisions`: the state and the time of the answer of each decision since the plan has arrived.
    `joined_at`: when the vertex opened its first session for the plan.
    """

    vertex: str
    ended: bool
    keys: Sequence[tuple[bool, str | None, int]]
    decisions: Sequence[tuple[str, datetime | None]]
    joined_at: datetime | None


def read_plan(witness: Witness, vertex: str, plan_id: str) -> PlanAt | None:
    """Return a vertex's part in a plan, or None if the plan has not arrived there."""
    for ended, since in witness.query(vertex, _PLAN, plan_id):
        [(joined_at,)] = witness.query(vertex, _JOINED, since)
        keys, decisions = witness.query(vertex, _KEYS, plan_id), witness.query(vertex, _DECISIONS, since)
        return PlanAt(vertex, ended, keys, decisions, joined_at)
    return None


def wrong_parts(parts: Sequence[PlanAt], *, deciding: Collection[str], absent: Collection[str] = ()) -> Iterator[str]:
    """Yield a message for each violation. `deciding` are the vertices whose operators must approve."""
    for part in parts:
        if not part.ended:
            yield f"the plan has not ended at {part.vertex}"
        if not all(done or reason for done, reason, _ in part.keys):
            yield f"a key is neither done nor left out with a reason at {part.vertex}"
        yield from _wrong_decisions(part, decides=part.vertex in deciding)
    ends = {part.vertex: tuple(done for done, _, _ in part.keys) for part in parts if part.vertex not in absent}
    if len(set(ends.values())) > 1:
        yield f"the vertices disagree about which keys are done: {ends}"


def _wrong_decisions(part: PlanAt, *, decides: bool) -> Iterator[str]:
    if any(state == "proposed" for state, _ in part.decisions):
        yield f"a decision is still open at {part.vertex}"
    answers = [(state, at) for state, at in part.decisions if at is not None]
    if len(answers) > decides:
        yield f"the operators of {part.vertex} have decided {len(answers)} times"
    if decides and part.joined_at and not any(state != "rejected" and at <= part.joined_at for state, at in answers):
        yield f"{part.vertex} has joined the protocol before its operators approved"


def wrong_answer(state: str, result: dict[str, Any], public_keys: Collection[str]) -> Iterator[str]:
    """Yield a message unless a call's operation has succeeded, and names exactly these keys."""
    if state != "done":
        yield f"the fault may not make the call fail: {result}"
    elif "moved" in result and (sorted(result["moved"]) != sorted(public_keys) or result["failed"]):
        yield f"the call must have moved all keys: {result}"
    elif "public_key" in result and [result["public_key"]] != list(public_keys):
        yield f"the call names another key: {result}"


_PLAN = "SELECT ended_at IS NOT NULL, created_at FROM peers_plan WHERE id = %s"
_KEYS = "SELECT done, refusal->>'text', attempts FROM peers_plannedkey WHERE plan_id = %s ORDER BY index"
_DECISIONS = "SELECT state, decided_at FROM audit_decision WHERE created_at >= %s"
_JOINED = "SELECT min(created_at) FROM keys_protocolsession WHERE kind IN ('keygen', 'reshare') AND created_at >= %s"
