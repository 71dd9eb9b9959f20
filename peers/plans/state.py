"""A stored plan with its keys, as one step reads and changes it."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from typing import Any, Literal, cast
from uuid import UUID

import msgspec
from django.db import transaction
from django.db.models import QuerySet

from audit import services as audit
from keys import clock
from keys.models import KeyShare, ProtocolSession
from keys.sessions.services import UNSTARTED
from peers.as_callers import lock_named
from peers.letters.fields import Letter
from peers.letters.plan_kinds import Callers, Cause, PartyProof, Rules, Stage
from peers.models import Plan, PlannedKey
from peers.plans import queries
from peers.plans.causes import PlanRefusal, worded
from peers.plans.content import PlanContent, digest_of, parse
from peers.plans.members import Members
from reshare.models import MovedKey, Reshare
from vertex.locks import queued

# An attempt goes from `starting` (no session yet) through `joining`, `running` and, in a move, `stored` to `complete`.
# A step turns `complete` into `done`, and `failed` into `idle`.
KeyStage = Literal["idle", "starting", "joining", "running", "stored", "complete", "failed", "done", "left_out"]
IN_PROTOCOL: tuple[KeyStage, ...] = ("starting", "joining", "running")
IN_FLIGHT: tuple[KeyStage, ...] = (*IN_PROTOCOL, "stored")
REASON_LENGTH = 300  # of `MovedKey.refused`
_R = Reshare.State


class Heard(msgspec.Struct, omit_defaults=True):
    """The last position of another vertex. Times are Unix seconds.

    Only the driver has more than `stage`, `queued` and `is_outdated`.
    """

    stage: Stage = "unknown"
    decision: UUID | None = None
    busy: list[int] = []
    done: list[int] = []
    at: float = 0
    asked_at: float = 0
    asked: str = ""  # the hash of the last question
    unreachable: bool = False
    no_grant: bool = False
    queued: bool = False  # of the driver: its last letter has said that the plan waits for slots
    until: int | None = None
    is_outdated: bool = False  # its last letter about this plan stated an outdated reshare protocol


class RelayRecord(msgspec.Struct, omit_defaults=True):
    """The driver's record of one relay. Times are Unix seconds."""

    answered: dict[str, float] = {}  # the last position of each vertex through this relay
    unanswered: dict[str, float] = {}  # the first question to each vertex since then
    failed_at: float = 0  # the last attempt that has failed or stalled there
    lost_at: dict[str, float] = {}  # when each `unanswered` question counts as lost, if the vertex answered elsewhere
    slowest: dict[str, float] = {}  # the most seconds that each vertex has taken to answer
    departures: int = 0  # how often the plan has switched away from this relay


@dataclass
class KeyState:
    """A key of a plan, and its last attempt at this vertex."""

    row: PlannedKey
    seen: queries.Seen
    kind: str

    @property
    def index(self) -> int:
        return self.row.index

    @property
    def moved(self) -> QuerySet[MovedKey]:
        """The key's row in its move, or nothing if the plan is no move."""
        return MovedKey.objects.none() if self.row.moved_id is None else MovedKey.objects.filter(pk=self.row.moved_id)

    @property
    def share_id(self) -> UUID:
        """The id of the share with which this vertex takes part. A key has one from its first attempt on."""
        return cast("UUID", self.row.share_id)

    @property
    def refusal(self) -> PlanRefusal | None:
        return msgspec.convert(self.row.refusal, PlanRefusal | None)

    @property
    def stage(self) -> KeyStage:
        """The key's stage. A reshare that seemed aborted can still prove complete."""
        attempt = self._attempt() if self.row.room and not self.row.done else None
        if self.row.done or attempt == "complete":
            return "done" if self.row.done else "complete"
        if attempt is not None and not self.row.error:
            return attempt
        return "idle" if self.row.refusal is None else "left_out"

    def _attempt(self) -> KeyStage:
        seen = self.seen
        if seen.session is None:
            return "starting"
        if seen.session in UNSTARTED:
            return "joining"
        if self.kind in ("key", "kit"):
            failed, ended = seen.session == ProtocolSession.State.FAILED, seen.session == ProtocolSession.State.DONE
            is_made = ended if self.kind == "kit" else seen.share == KeyShare.State.ACTIVE
            return "complete" if is_made else "failed" if failed else "running"
        if seen.reshare in (_R.COMPLETE, _R.CLEAN):
            return "complete"
        if seen.reshare in (_R.FAILED, _R.ABORTED, _R.SUPERSEDED):
            return "failed"
        if self.kind == "refresh":  # as with a room, its call ends once the new share is stored
            stored = seen.run == Reshare.Run.THROUGH and seen.new_share_id is not None
            return "complete" if stored else "failed" if seen.run == Reshare.Run.FAILED else "running"
        return "running" if seen.reshare in (_R.WAITING, _R.RUNNING) else "stored"


@dataclass
class PlanState:
    """A plan at one moment. `letters` (each with its recipient) and `afterwards` wait for the commit.

    `answers` is the vertex whose question this step answers, and whether it wants this vertex's party proofs.
    `waiting` has the indexes of the idle keys that can't get their kit yet.
    `announced` is the highest index of a key that this step's `Start` names.
    `queue_pause` is set if this step has found no free slots. It is the number of seconds until the next try.
    With `asks_everywhere`, this step's questions go through all relays.
    """

    plan: Plan
    members: Members
    now: datetime
    letters: list[tuple[str, Letter]] = field(default_factory=list)
    afterwards: list[Callable[[], object]] = field(default_factory=list)
    answers: tuple[str, bool] | None = None
    waiting: set[int] = field(default_factory=set)
    announced: int = -1
    has_asked_operators: bool = False
    queue_pause: float | None = None
    asks_everywhere: bool = False

    def __post_init__(self) -> None:
        if self.plan.former_own is not None:
            self.members = replace(self.members, own=self.plan.former_own)

    @cached_property
    def content(self) -> PlanContent:
        return parse(self.plan.text)

    @cached_property
    def digest(self) -> bytes:
        return digest_of(self.plan.text)

    @cached_property
    def keys(self) -> list[KeyState]:
        return [KeyState(row, seen, self.plan.kind) for row, seen in queries.keys_with_attempts(self.plan.id)]

    @cached_property
    def heard(self) -> dict[str, Heard]:
        """The position of each other vertex of the plan."""
        stored = msgspec.convert(self.plan.positions, dict[str, Heard])
        return {vertex: stored.get(vertex) or Heard() for vertex in self.content.members if vertex != self.own}

    @cached_property
    def relays(self) -> defaultdict[str, RelayRecord]:
        """The record of each relay, by its URL."""
        return defaultdict(RelayRecord, msgspec.convert(self.plan.relays, dict[str, RelayRecord]))

    @cached_property
    def proofs(self) -> dict[int, dict[str, PartyProof]]:
        """The party proofs of each key, by seat. They are long, so most steps don't read them."""
        return msgspec.convert(dict(self.plan.keys.values_list("index", "seats")), dict[int, dict[str, PartyProof]])

    @cached_property
    def rules(self) -> dict[str, Rules]:
        """The rules that vertices pass on."""
        return msgspec.convert(self.plan.rules, dict[str, Rules])

    @cached_property
    def callers(self) -> dict[str, Callers]:
        """The vertices' statements for whom they sign."""
        return msgspec.convert(self.plan.callers, dict[str, Callers])

    @property
    def own(self) -> str:
        return self.members.own

    @property
    def drives(self) -> bool:
        return self.plan.driver == self.own

    @property
    def joins(self) -> bool:
        """True if this vertex gets its first share of the keys."""
        return self.own not in self.content.old

    @property
    def renews(self) -> bool:
        """True if this vertex takes two seats: its old party departs, and a new one joins."""
        return self.content.renews and self.content.initiator == self.own

    @property
    def present(self) -> list[str]:
        """The vertices that take part, this one included."""
        return [vertex for vertex in self.content.members if vertex not in self.plan.absent]

    @property
    def others(self) -> list[str]:
        """The other vertices that take part."""
        return [vertex for vertex in self.present if vertex != self.own]

    @property
    def stop(self) -> PlanRefusal | None:
        """The reason why no further attempt may begin."""
        return msgspec.convert(self.plan.stop, PlanRefusal | None)

    def in_stage(self, *stages: KeyStage) -> list[KeyState]:
        """Return the keys that are in one of these stages."""
        return [key for key in self.keys if key.stage in stages]

    def worded(self, cause: Cause) -> PlanRefusal:
        """Return a cause with its sentence, which has the names of this plan's vertices and custodians."""
        return worded(cause, self.members, self.content.custodians)

    def reported(self, cause: Cause, sender: str, turn: int) -> PlanRefusal:
        """Return the reason why another vertex has stopped the plan, or has left out a key.

        Each attempt needs the whole new quorum, and continuing without a vertex raises the turn. So if a vertex of the
        new quorum reports a cancellation or rejection in the first turn, no key moves without this vertex.
        """
        is_final = cause.code in ("cancelled", "rejected") and sender in self.content.new
        return msgspec.structs.replace(self.worded(cause), is_final=is_final and turn == self.plan.turn == 0)

    def own_refusal(self, code: str, text: str = "", about: str | None = None) -> PlanRefusal:
        """Return a refusal by this vertex. `text` replaces the code's sentence here."""
        refusal = self.worded(Cause(self.own, code, about))
        return PlanRefusal(refusal.cause, text) if text else refusal

    def lock_peers(self, further: Iterable[str] = ()) -> None:
        """Lock the plan's peers, and further ones by name. A step must do this before it locks a user or a policy."""
        lock_named({*self.members.names(self.content.members), *further})

    def changed(self) -> None:
        """Record that something has happened, so that the next steps follow soon."""
        self.plan.changed_at = self.now

    def halt(self, refusal: PlanRefusal) -> None:
        """Let no further attempt begin. The first reason stays."""
        if self.plan.stop is None and self.plan.ended_at is None:
            self.plan.stop = msgspec.to_builtins(refusal)
            self.changed()

    def update(self, key: KeyState, **fields: Any) -> None:
        """Store fields of a key, by the names of their columns."""
        queries.update_key_later(key.row, fields)
        for name, value in fields.items():
            setattr(key.row, name, value)
        self.changed()

    def leave_out(self, key: KeyState, refusal: PlanRefusal) -> None:
        """Start no further attempt at an idle key. Its move then no longer covers it."""
        self.update(key, refusal=msgspec.to_builtins(refusal))
        key.moved.filter(refused="").update(refused=refusal.text[:REASON_LENGTH])

    def proof(self, key: KeyState, proofs: dict[str, PartyProof]) -> None:
        """Store verified party proofs of a key."""
        if (merged := self.proofs[key.index] | proofs) != self.proofs[key.index]:
            self.proofs[key.index] = merged
            self.update(key, seats=msgspec.to_builtins(merged))

    def keep_rules(self, vertex: str, rules: Rules) -> None:
        """Store the verified rules of a vertex."""
        self.rules[vertex] = rules
        self.plan.rules = msgspec.to_builtins(self.rules)

    def keep_callers(self, vertex: str, callers: Callers) -> None:
        """Store the verified statement of a vertex."""
        self.callers[vertex] = callers
        self.plan.callers = msgspec.to_builtins(self.callers)


def read(plan: Plan) -> PlanState:
    """Return a plan's state, for reading."""
    return PlanState(plan, Members.read(), clock.now())


@contextmanager
def changing(plan_id: UUID) -> Iterator[PlanState | None]:
    """Lock a plan, and store its changes at the block's end. Yield None if there is no such plan."""
    with queued("plan", plan_id), transaction.atomic(), audit.recorded_last():
        plan = Plan.objects.select_for_update(no_key=True).defer("rules").filter(id=plan_id).first()
        if plan is None:
            yield None
            return
        state, before = read(plan), _fields(plan)
        yield state
        if "heard" in vars(state):
            plan.positions = msgspec.to_builtins(state.heard)
        if "relays" in vars(state):
            plan.relays = msgspec.to_builtins(dict(state.relays))
        changes = [name for name, value in _fields(plan).items() if name not in before or before[name] != value]
        if changes:
            plan.save(update_fields=changes)


def _fields(plan: Plan) -> dict[str, Any]:
    names = (column.attname for column in Plan._meta.concrete_fields)
    return {name: vars(plan)[name] for name in names if name in vars(plan)}
