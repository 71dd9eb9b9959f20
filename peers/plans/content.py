"""The content of a plan, and the checks that need nothing else."""

from collections.abc import Collection
from datetime import timedelta
from functools import lru_cache
from typing import Annotated, Literal
from uuid import UUID

import msgspec
from django.conf import settings
from msgspec import Meta, Struct
from vertex_input.characters import is_printable

from keys.validation.fields import MAX_NAME
from mpc.hashing import TH
from mpc.kit.header import MAX_CUSTODIANS, fewest_owners
from mpc.schemes import scheme_of
from mpc.sealing import is_public_key
from peers.letters.fields import Hex32, Time
from peers.letters.plan_kinds import MAX_KEYS, Vertices
from peers.selectors import NAME
from reshare.quorum_risks import old_needed

LIFE = timedelta(days=7)  # the longest time in which operators can decide and attempts can begin
MAX_PROOFS = 1_000  # keys times vertices of one plan, so that all party proofs fit into a letter
MAX_BROUGHT_NAME = 31  # characters. A longer name could show operators the fingerprint that they must type
MAX_REQUEST_REASON = 200  # characters
Kind = Literal["key", "move", "refresh", "kit"]
RESHARE_KINDS: tuple[Kind, ...] = ("move", "refresh")


class KeyInPlan(Struct, frozen=True, omit_defaults=True):
    """A key of a plan. A new key has only a scheme and a name."""

    scheme: Literal["ecdsa", "ed25519", "bip340"]
    name: Annotated[str, Meta(max_length=MAX_NAME)] = ""
    public_key: Annotated[str, Meta(pattern=r"\A([0-9a-f]{2})*\Z", max_length=66)] = ""
    gid: Hex32 | None = None
    parties: Vertices = []  # the identities of the old quorum, sorted


class KitCustodian(Struct, frozen=True, omit_defaults=True):
    """A custodian's public key, and the vertex whose company has the private one. None stands for outside.

    With a `name`, the plan brings the custodian: a vertex that lacks it enrols it by the plan's decision.
    """

    key: Hex32
    owner: Hex32 | None
    name: str = ""


class PlanContent(Struct, frozen=True, omit_defaults=True):
    """The initiator's request. All keys go from the vertices `old` to the vertices `new`.

    `old` lacks the vertices that the initiator doesn't know. These take no part. `callers` are the vertices of the new
    quorum that the initiator proposes as callers. `scheduled` is true if the initiator's schedule asks for a refresh.

    Any `kit_threshold` of the `custodians` can open a plan's kits. `few_owners` states that these can belong to fewer
    companies than must sign.

    With `renews`, the quorum stays as it is, but the initiator replaces its party in each key. `was_stolen` is its
    statement that somebody may have copied that party's share.

    `reason` and the names of absent vertices are the initiator's words for operators. They decide nothing.
    """

    id: UUID
    kind: Kind
    initiator: Hex32
    old: Vertices
    old_threshold: int
    new: Vertices
    new_threshold: int
    keys: Annotated[list[KeyInPlan], Meta(min_length=1, max_length=MAX_KEYS)]
    not_after: Time
    callers: Vertices | None = None
    scheduled: bool = False
    certificates: Annotated[list[bytes], Meta(max_length=MAX_PROOFS)] = []  # of the kits that a move's keys have
    restored: Annotated[list[Hex32], Meta(max_length=MAX_KEYS)] = []  # each `gid` with a share from a backup
    custodians: Annotated[list[KitCustodian], Meta(max_length=MAX_CUSTODIANS)] = []
    kit_threshold: int = 0
    few_owners: bool = False
    reason: str = ""
    absent_names: dict[str, str] = {}
    renews: bool = False
    was_stolen: bool = False

    @property
    def fewest_owners(self) -> int:
        """The least number of companies whose custodians can open the plan's kits."""
        return fewest_owners(self.kit_threshold, [custodian.owner or "" for custodian in self.custodians])

    @property
    def brings_custodians(self) -> bool:
        """True if operators may have to type fingerprints. They must not find them in the initiator's free text."""
        return self.kind == "kit" and any(custodian.name for custodian in self.custodians)

    @property
    def members(self) -> list[str]:
        """All vertices that hold a share before or afterwards."""
        return sorted({*self.old, *self.new})

    @property
    def joining(self) -> list[str]:
        """The vertices that get their first share."""
        return [vertex for vertex in self.new if vertex not in self.old]

    @property
    def leaving(self) -> list[str]:
        """The vertices that have no share afterwards."""
        return [vertex for vertex in self.old if vertex not in self.new]

    @property
    def unnamed(self) -> int:
        """The number of each key's old parties whose vertex is not in `old`."""
        return len(self.keys[0].parties) - len(self.old)

    @property
    def replaces_one(self) -> bool:
        """True if exactly one vertex leaves, and exactly one joins."""
        return len(self.joining) == len(self.leaving) + self.unnamed == 1

    @property
    def second_seat(self) -> str | None:
        """The seat of a renewing initiator's new party. Every other seat has the fingerprint of its vertex."""
        return TH("second seat", self.initiator.encode()).hex() if self.renews else None

    @property
    def new_seats(self) -> list[str]:
        """The seats of the new quorum's parties."""
        return [(self.second_seat or vertex) if vertex == self.initiator else vertex for vertex in self.new]

    @property
    def joining_seats(self) -> list[str]:
        """The seats of the parties that have no old share."""
        return [seat for seat in self.new_seats if seat not in self.old]

    def vertex_in(self, seat: str) -> str:
        """Return the vertex that takes a seat."""
        return self.initiator if seat == self.second_seat else seat

    def may_drive(self, vertex: str) -> bool:
        """Return whether this vertex may ask the others."""
        return vertex == self.initiator or (self.kind == "move" and not self.renews and vertex in self.old)

    def may_dismiss(self, vertex: str) -> bool:
        """Return whether this vertex may declare leaving ones absent. Otherwise one leaver could silence the others."""
        return vertex == self.initiator or vertex in self.new

    def passes_rules(self, vertex: str) -> bool:
        """Return whether this vertex passes its rules on to the joining ones."""
        return bool(self.joining) and (vertex == self.initiator or vertex in self.old)

    def encode(self) -> str:
        """Return the text that the initiator signs."""
        return msgspec.json.encode(self).decode()


@lru_cache(maxsize=64)
def parse(text: str) -> PlanContent:
    """Return the content of a plan. Raise msgspec.MsgspecError if it is malformed."""
    return msgspec.json.decode(text, type=PlanContent)


@lru_cache(maxsize=64)
def digest_of(text: str) -> bytes:
    """Return the hash to which all signatures about a plan refer."""
    return TH("plan", text.encode())


def most_keys(vertices: int) -> int:
    """Return the number of keys that a plan with so many vertices can have."""
    return max(1, min(MAX_KEYS, MAX_PROOFS // vertices))


def is_sound(plan: PlanContent) -> bool:
    """Return whether a plan names each vertex and each key once, and has possible quorums."""
    old, new, keys = plan.old, plan.new, plan.keys
    if len(set(old)) < len(old) or len(set(new)) < len(new) or not all(is_printable(key.name) for key in keys):
        return False
    if len(plan.reason) > MAX_REQUEST_REASON or not is_printable(plan.reason):
        return False
    if not 2 <= plan.new_threshold <= len(new) <= settings.VERTEX_MAX_PARTIES or not {*(plan.callers or ())} <= {*new}:
        return False
    if (plan.renews and plan.kind != "move") or (plan.was_stolen and not plan.renews):
        return False
    if plan.kind == "key":
        return not old and plan.initiator in new and keys == [KeyInPlan(keys[0].scheme, keys[0].name)]
    if plan.initiator not in old or len({key.gid for key in keys}) < len(keys):
        return False
    if len(keys) > most_keys(len(plan.members)) or not all(_is_old_key(key, plan) for key in keys):
        return False
    same = (set(old), plan.old_threshold, plan.unnamed) == (set(new), plan.new_threshold, 0)
    if plan.kind == "move":
        return not plan.renews or (same and plan.callers is None)
    return same and (_is_sound_kit(plan) if plan.kind == "kit" else len(keys) == 1)


def _is_sound_kit(plan: PlanContent) -> bool:
    brought = [custodian for custodian in plan.custodians if custodian.name]
    return (
        1 <= plan.kit_threshold <= len({custodian.key for custodian in plan.custodians}) == len(plan.custodians)
        and all(custodian.owner in (None, *plan.old) for custodian in plan.custodians)
        and len({custodian.name.lower() for custodian in brought}) == len(brought)
        and all(NAME.fullmatch(custodian.name) and len(custodian.name) <= MAX_BROUGHT_NAME for custodian in brought)
        and all(is_public_key(bytes.fromhex(custodian.key)) for custodian in brought)
        and plan.few_owners == (plan.fewest_owners < plan.old_threshold)
    )


def _is_old_key(key: KeyInPlan, plan: PlanContent) -> bool:
    size = len(key.parties)
    has_public_key = len(key.public_key) // 2 in scheme_of(key.scheme).key_lengths
    fits = len(set(key.parties)) == size == len(plan.keys[0].parties) >= len(plan.old)
    return key.gid is not None and has_public_key and fits and 2 <= plan.old_threshold <= size


def works_without(plan: PlanContent, absent: Collection[str]) -> bool:
    """Return whether a plan can complete without these vertices, which must all leave."""
    if not set(absent) <= set(plan.leaving):
        return False
    present = len(plan.old) - len(set(absent))
    return plan.kind == "key" or present >= old_needed(len(plan.keys[0].parties), plan.old_threshold)
