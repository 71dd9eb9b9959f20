"""The letters about plans. They name vertices by the fingerprints of their identity keys, and keys by their index."""

from typing import Annotated, Any, Literal
from uuid import UUID

from msgspec import Meta, Struct, field

from peers.letters.fields import Hex32, Hex64, Letter

MAX_KEYS = 250  # of one plan
MAX_VERTICES = 1_000
MAX_TURN = 1 << 30
Index = Annotated[int, Meta(ge=0, lt=MAX_KEYS)]
Indexes = Annotated[list[Index], Meta(max_length=MAX_KEYS)]
Vertices = Annotated[list[Hex32], Meta(max_length=MAX_VERTICES)]
Turn = Annotated[int, Meta(ge=0, le=MAX_TURN)]
Signature = Annotated[str, Meta(pattern=r"\A([0-9a-f]{2}){8,72}\Z")]  # ECDSA, DER
Stage = Literal["unknown", "checked", "approval", "ready", "paused", "refused", "rejected"]


class PartyProof(Struct, frozen=True):
    """A vertex's party in one key of a plan. The party signs `membership`, and the vertex's identity key the rest."""

    party: Hex32
    membership: Hex64
    signature: Signature


class PassedRule(Struct, frozen=True):
    name: Annotated[str, Meta(max_length=200)]
    kind: Annotated[str, Meta(max_length=20)]
    parameters: dict[str, Any]


class PassedPolicy(Struct, frozen=True):
    name: Annotated[str, Meta(max_length=200)]
    rules: list[PassedRule]


class Rules(Struct, frozen=True):
    """The policies that a vertex passes on, signed by its identity key. `by_key` has positions in `policies`."""

    policies: list[PassedPolicy]
    by_key: Annotated[list[Annotated[list[int], Meta(max_length=2)]], Meta(max_length=MAX_KEYS)]
    signature: Signature


class Callers(Struct, frozen=True):
    """A vertex's statement for whom it signs with a plan's keys (`peers.plans.grants`), signed by its identity key."""

    text: Annotated[str, Meta(max_length=100_000)]
    signature: Signature


class Cause(Struct, frozen=True, omit_defaults=True):
    """The reason why `vertex` doesn't go on. It never contains rules or amounts.

    `about` is a further vertex, or a custodian's key.
    """

    vertex: Hex32
    code: Annotated[str, Meta(pattern=r"\A[a-z_]{1,32}\Z")]
    about: Hex32 | None = None


class Ask(Letter, frozen=True, tag="plan"):
    """The driver's question where the recipient stands. `text` and `signature` are the plan, until it has answered.

    With `open`, all vertices have checked the plan, and `proofs`, `rules` and `callers` have their answers.
    `stages` are those of all vertices, for people. With `wants_proofs`, the answer must have the recipient's party
    proofs. `request_id` comes with `text`. It is the caller's X-Request-Id, which the recipient must validate.
    With `queued`, the plan waits for the driver's other plans, so the next question may take minutes.
    """

    plan: UUID
    turn: Turn
    text: str = ""
    signature: Signature | None = None
    absent: Vertices = []
    open: bool = False
    proofs: dict[Hex32, dict[Index, PartyProof]] = field(default={}, name="seats")
    rules: dict[Hex32, Rules] = {}
    left_out: dict[Index, Cause] = {}
    stages: Annotated[dict[Hex32, Stage], Meta(max_length=MAX_VERTICES)] = {}
    wants_proofs: bool = field(default=False, name="wants_seats")
    request_id: str = ""
    callers: dict[Hex32, Callers] = {}
    queued: bool = False


class Position(Letter, frozen=True, tag="position"):
    """The answer to `Ask`, which a vertex also sends when it changes. `decision` waits for its operators.

    With the stage `ready`, it is about their old backups, and ends at `until` (Unix seconds).
    `busy` are the keys that can't begin an attempt now, and `done` the finished ones. `driver` has this `turn`.
    With `no_grant`, the sender joins on terms under which the initiator can't ask it to sign with some key.
    """

    plan: UUID
    stage: Stage
    turn: Turn = 0
    driver: Hex32 | None = None
    cause: Cause | None = None
    decision: UUID | None = None
    proofs: dict[Index, PartyProof] = field(default={}, name="seats")
    rules: Rules | None = None
    left_out: dict[Index, Cause] = {}
    busy: Indexes = []
    done: Indexes = []
    no_grant: bool = False
    callers: Callers | None = None
    until: Annotated[int, Meta(ge=0, lt=1 << 36)] | None = None


class AttemptRoom(Struct, frozen=True):
    """The room for one key, and the party proof of each seat that has no old share."""

    index: Index
    room: UUID
    proofs: Annotated[dict[Hex32, PartyProof], Meta(max_length=MAX_VERTICES)] = field(name="seats")


class Start(Letter, frozen=True, tag="start"):
    """The call to join these rooms. It has no answer."""

    plan: UUID
    turn: Turn
    attempts: Annotated[list[AttemptRoom], Meta(max_length=MAX_KEYS)]
    absent: Vertices = []


class End(Letter, frozen=True, tag="end"):
    """The news that the driver starts no further attempt."""

    plan: UUID
    turn: Turn
    cause: Cause
