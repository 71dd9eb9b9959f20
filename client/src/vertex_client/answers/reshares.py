"""Answers about reshares."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from vertex_client.answers.common import PeerOutcome
from vertex_client.answers.ledger import Erasure


@dataclass(frozen=True)
class PartyView:
    """One party's progress in a reshare, as a vertex knows it.

    A step is None if the party doesn't have to take it. For example, joining parties don't vote."""

    keygen_id: str
    here: bool
    role: Literal["remaining", "joining", "departing"] | str
    stored: bool | None
    failed: bool | None
    vote: Literal["confirmed", "aborted"] | None
    deleted: bool | None
    completed: bool | None
    digits: str | None = field(default=None, kw_only=True)  # to compare by telephone


@dataclass(frozen=True)
class OldHolder:
    """An old holder's vote (`position`), and what happened to its share. The OpenAPI document lists the values."""

    keygen_id: str
    position: str
    decided_by: str | None
    old_share: str
    erasure_cause: str | None
    has_copies: bool
    erasure: Erasure | None = field(default=None, kw_only=True)  # None until it is erased and a statement has arrived


@dataclass(frozen=True)
class OldLoss:
    """An old share that is known to be gone while its reshare has not replaced it."""

    keygen_id: str
    here: bool
    cause: Literal["missing", "recorded", "erased"] | str
    since: datetime | None


@dataclass(frozen=True)
class NewHolder:
    """A holder of the new quorum, as one vertex sees it. The OpenAPI document describes the values.

    `silent` only means that there is no recent proof. It is a problem if the holder is also `unresponsive`.
    """

    keygen_id: str
    here: bool
    status: Literal["proved", "silent", "lost", "not_checked"] | str
    loss: str | None = None
    waived: bool = False
    proved_at: datetime | None = None
    asked_since: datetime | None = None
    unresponsive: bool = False
    warning: str | None = None

    @property
    def is_blocking(self) -> bool:
        """True if the holder is lost, lacks a pair state or doesn't respond, and operators have not waived it."""
        return not self.waived and (self.status in ("lost", "pair_state_missing") or self.unresponsive)


@dataclass(frozen=True)
class OwnDecision:
    """An approval or rejection at this vertex. `proposed_by` is the first operator. API users get no reasons."""

    about: Literal["deletion", "move", "request", "waiver"] | str
    approved: bool
    time: datetime
    proposed_by: str | None
    proposed_reason: str | None
    decided_by: str
    reason: str | None


@dataclass(frozen=True)
class Waiver:
    """The decision of this vertex's operators to go ahead without a new holder's proof."""

    keygen_id: str
    status: str
    time: datetime
    decision: OwnDecision | None


@dataclass(frozen=True)
class QuorumRisk:
    """A risk of changing the quorum. The OpenAPI document lists the kinds."""

    kind: str
    rank: Literal["danger", "caution", "note"] | str
    keygen_ids: tuple[str, ...]
    text: str


@dataclass(frozen=True)
class PossibleAction:
    """An action that a vertex's operators can take, and what it does if no other holder acts first."""

    action: str
    effect: str
    text: str


@dataclass(frozen=True)
class Situation:
    """Where a reshare stands at one vertex. It waits for `needed` of the keygen ids in `waits_for`."""

    phase: str
    waits_for: tuple[str, ...]
    needed: int
    since: datetime | None
    text: str
    advice: str
    actions: tuple[PossibleAction, ...]
    untold: tuple[str, ...]
    carry_file_to: tuple[str, ...]


@dataclass(frozen=True)
class TimelineEntry:
    """A step of a reshare. `keygen_id` is None if the step concerns the whole reshare."""

    time: datetime
    step: str
    keygen_id: str | None


@dataclass(frozen=True)
class QuorumView:
    """A quorum's threshold, and the keygen ids of its parties."""

    threshold: int | None
    parties: tuple[str, ...]


@dataclass(frozen=True)
class ReshareLine:
    """A reshare in a list. `rid` is its id at all vertices, and None until all parties have joined.

    With `lost_at`, it has ended because operators have written off all old or parked shares that remain. Its
    `state` then stays `complete` or `aborted`.
    """

    reshare_id: str
    rid: str | None
    state: str
    role: str
    scheme: str
    key_id: str | None
    old_key_id: str | None
    public_key: str | None
    created_at: datetime
    completed_at: datetime | None
    alarms: tuple[str, ...]
    lost_at: datetime | None = field(default=None, kw_only=True)


@dataclass(frozen=True)
class DecisionOption:
    """A decision that operators may take about a stuck reshare. If `open` is False, `why_not` is the reason."""

    decision: str
    open: bool
    why_not: str | None
    statement_hash: str
    proposed_by: str | None
    ordered: bool


@dataclass(frozen=True)
class Reshare(ReshareLine):
    """A reshare as one vertex knows it: both quorums, the progress of each party, and the steps that are missing.

    * `new_holders`: empty unless the reshare is open.
    * `held`: the vertex's step that waits for evidence. A held `confirmation` or `rejection` has not voted yet.
    * `old_quorum_short`: too few old shares remain to sign after `old_losses`, so rejections and deadlines wait.
    * `vote_deadline`: the time at which the old holders that have not voted abort the reshare.
    """

    k: int | None
    gid: str | None
    digest: str | None
    old_quorum: QuorumView
    new_quorum: QuorumView
    deletions_required: int | None
    parties: tuple[PartyView, ...]
    stored: int
    confirmed: int
    deleted: int
    confirmations_needed: int
    deletions_needed: int
    complete: bool
    clean: bool
    old_shares_left: int
    known_by_all: bool
    ways_on: dict[str, Any] | None
    decisions: tuple[DecisionOption, ...]
    pause_seconds: float | None
    conflicts: tuple[tuple[str, ...], ...]
    waiting: str | None
    error: Any
    party_names: dict[str, str] = field(default_factory=dict, kw_only=True)  # as in KeyShare
    old_holders: tuple[OldHolder, ...] = field(default=(), kw_only=True)
    timeline: tuple[TimelineEntry, ...] = field(default=(), kw_only=True)
    new_holders: tuple[NewHolder, ...] = field(default=(), kw_only=True)
    held: Literal["confirmation", "erasure", "rejection"] | str | None = field(default=None, kw_only=True)
    old_losses: tuple[OldLoss, ...] = field(default=(), kw_only=True)
    old_quorum_short: bool = field(default=False, kw_only=True)
    vote_deadline: datetime | None = field(default=None, kw_only=True)
    asked_by: str | None = field(default=None, kw_only=True)
    own_decisions: tuple[OwnDecision, ...] = field(default=(), kw_only=True)
    risks: tuple[QuorumRisk, ...] = field(default=(), kw_only=True)
    waivers: tuple[Waiver, ...] = field(default=(), kw_only=True)
    situation: Situation | None = field(default=None, kw_only=True)


@dataclass(frozen=True)
class PartyList:
    """A vertex's signed list of its own parties (a JWT)."""

    party_list: str


@dataclass(frozen=True)
class MoveLine:
    """A move of many keys in a list.

    * `vertices`: the digits that identify each vertex's key, and the API user there, by the vertex's name.
    * `decision_id`: None if the vertex refused all keys, so that operators have nothing to decide.
    * `peer_names`: the names of the peers among `vertices`, by their names there.
    * `stages`: the number of keys in each stage.
    """

    move_id: str
    state: Literal["waiting", "approved", "paused", "rejected"] | str
    decision_id: str | None
    vertices: dict[str, str]
    created_at: datetime
    approved_at: datetime | None
    peer_names: dict[str, str] = field(default_factory=dict, kw_only=True)
    stages: dict[str, int] = field(default_factory=dict, kw_only=True)


@dataclass(frozen=True)
class MovedKey:
    """One key of a move. `keygen_ids` are those of the new quorum, and `facts` what operators were shown.

    * `waits_for`: vertices whose old share still exists. `lost` is True if all of these are written off.
    * `reason`: the reason why the key was refused, or why its last reshare failed.
    """

    key_id: str
    public_key: str
    keygen_ids: tuple[str, ...]
    facts: dict[str, Any]
    stage: Literal["refused", "waiting", "moving", "stored", "committed", "moved", "failed"] | str
    rid: str | None
    waits_for: tuple[str, ...]
    reason: str | None
    lost: bool = field(default=False, kw_only=True)


@dataclass(frozen=True)
class Plan:
    """The request of a move through one vertex, and each vertex's answer. All names are those at the called vertex.

    * `driver`: the vertex that runs the reshares. It is the `initiator`, until another vertex continues the move.
    * `until`: the time at which the request ends.
    * `reason`: the reason why the move has failed.
    """

    initiator: str
    driver: str
    staying: tuple[str, ...]
    leaving: tuple[str, ...]
    joining: tuple[str, ...]
    absent: tuple[str, ...]
    old_threshold: int
    new_threshold: int
    until: datetime
    state: Literal["checking", "deciding", "running", "done", "failed"] | str
    reason: str | None
    operation_id: str | None
    vertices: tuple[PeerOutcome, ...]
    without_grant: tuple[str, ...] = ()  # new parties that won't sign if this vertex asks
    renews: str | None = None  # the vertex that stays, but replaces its party


@dataclass(frozen=True)
class BackupsDecision:
    """The decision in which operators state that the backups of a move's old shares are destroyed, and its deadline."""

    decision_id: str
    until: datetime


@dataclass(frozen=True)
class Move(MoveLine):
    """A move with the progress of each key. `stages` counts the keys in each stage. A move with rooms has no `plan`.

    `backups_decision` waits at this vertex. Approve it with `exports_destroyed`.
    `held_keys` wait for new holders that are lost or don't respond, and `held_for` names their vertices.
    """

    stages: dict[str, int] = field()
    keys: tuple[MovedKey, ...]
    party_names: dict[str, str] = field(default_factory=dict, kw_only=True)  # as in KeyShare
    plan: Plan | None = field(default=None, kw_only=True)
    backups_decision: BackupsDecision | None = field(default=None, kw_only=True)
    held_keys: int = field(default=0, kw_only=True)
    held_for: tuple[str, ...] = field(default=(), kw_only=True)


@dataclass(frozen=True)
class QuorumChange:
    """A reshare through one vertex, which is a move of one key.

    The answer to the call has an `operation_id`. The result of `wait_for` has `key_id`, `public_key` and `rid` instead.
    """

    move_id: str
    operation_id: str | None = None
    key_id: str | None = None
    public_key: str | None = None
    rid: str | None = None
    without_grant: tuple[str, ...] = ()  # new parties that won't sign if this vertex asks


@dataclass(frozen=True)
class Replacement:
    """The moves that replace one vertex by another. There is one move for each old quorum and each 250 keys.

    The answer to the call has an `operation_id`. The result of `wait_for` has instead the public keys that have
    `moved`, and the reasons why others have `failed`, by public key.
    """

    move_ids: tuple[str, ...]
    operation_id: str | None = None
    moved: tuple[str, ...] = ()
    failed: dict[str, str] = field(default_factory=dict)
    without_grant: tuple[str, ...] = ()  # new parties that won't sign if this vertex asks


@dataclass(frozen=True)
class Report:
    """A report for auditors, as `text` and as an HTML `page`, and the file that proves it.

    `settled`: each key has new shares, and no old share, parked share, old backup, whole key or kit is left.
    `only_kits_stand`: the keys would be settled without their recovery kits.
    `only_lost_shares_stand`: besides any kits, all that is left are lost, stolen or refused shares, too few to sign.
    `keystore_copies_could_sign`: erased shares may survive in copies of enough keystores. The others are then False.
    """

    verdict: str
    settled: bool
    text: str = field(repr=False)
    page: str = field(repr=False)
    proof: str = field(repr=False)
    only_kits_stand: bool = False
    only_lost_shares_stand: bool = False
    keystore_copies_could_sign: bool = False
