"""Answers about the ledger of old shares and copies."""

from dataclasses import dataclass, field
from datetime import datetime


@dataclass(frozen=True)
class Holding:
    """A party's old `share`, `parked` share or `backup`, or the whole key after an `export` or `import` (`kind`).

    The kind `stolen` is a thief's copy of the party's share. With `lost_at`, `stolen_at` or `refused_at`, operators
    have written the entry off: it still counts, but its erasure is no longer awaited.
    `holder` is None if the party's vertex is not verified. `reported_holder` is then only the claim of the peer
    `reported_by`. `here` is True if it is the vertex that answers.
    `disputed` is True if a statement about it was signed, but not by its vertex.
    `key_absent` is True if its data key was missing when it had to be erased, so that a copy may still exist.
    `possible_holders` has the name for each keygen id that may have an imported key, if its importer is unknown."""

    holding_id: str
    keygen_id: str
    holder: str | None
    here: bool
    kind: str
    count: int
    since: datetime
    lost_at: datetime | None
    disputed: bool = False
    reported_holder: str | None = None
    reported_by: str | None = None
    possible_holders: dict[str, str | None] | None = field(default=None, kw_only=True)
    key_absent: bool = field(default=False, kw_only=True)
    stolen_at: datetime | None = field(default=None, kw_only=True)
    refused_at: datetime | None = field(default=None, kw_only=True)


@dataclass(frozen=True)
class Remains:
    """The holdings of an `old`, `parked`, `waiting` or `present` generation. `threshold` of its `parties` can sign."""

    gid: str
    generation: int | None
    state: str
    threshold: int
    parties: int
    holdings: tuple[Holding, ...]


@dataclass(frozen=True)
class LedgerCustodian:
    """A custodian of a kit. `keygen_id` is the party that is declared as its owner, or None for one outside."""

    fingerprint: str
    keygen_id: str | None
    holder: str | None
    has_left: bool
    drilled: bool
    drilled_on: str | None = field(default=None, kw_only=True)  # the day of the newest drill, such as 2026-01-31
    drill_age: int | None = field(default=None, kw_only=True)  # in days


@dataclass(frozen=True)
class LedgerKit:
    """A recovery kit that may exist. It `protects` the key while `threshold` custodians have drilled within a year."""

    kit_id: str
    since: datetime
    threshold: int
    protects: bool
    custodians: tuple[LedgerCustodian, ...]
    lapses_on: str | None = field(default=None, kw_only=True)  # the day on which it stops protecting
    is_lapsing: bool = field(default=False, kw_only=True)  # whether that has come, or comes within 30 days


@dataclass(frozen=True)
class Survival:
    """The number of further `lost_vertices` that a key survives. `backups` counts the present shares with a backup.

    `condition` is `works`, `needs_reshare`, `signs_only`, `needs_recovery` or `lost`.
    `after_next_loss` is the worst condition after the loss of one more vertex. `missing` counts the vertices that
    report their share as missing, besides those in `recorded_lost`.
    """

    parties: int
    by_shares: int
    backups: int
    by_kit: bool
    lost_vertices: int
    recorded_lost: int = 0
    condition: str | None = None
    after_next_loss: str | None = None
    missing: int = field(default=0, kw_only=True)


@dataclass(frozen=True)
class ErasureFact:
    """The `state` of a protection: `pending`, `not_covered`, or with a `time`, `done` or `reported` (unchecked)."""

    state: str
    time: datetime | None


@dataclass(frozen=True)
class Erasure:
    """The facts that an erased share has left `memory` and disk `snapshots`. `is_claim` is True for a peer's share."""

    gid: str
    keygen_id: str
    is_claim: bool
    memory: ErasureFact
    snapshots: ErasureFact


@dataclass(frozen=True)
class KeystoreCopies:
    """A holder whose erased `shares` may survive in copies of its keystore, and could help to sign."""

    keygen_id: str
    holder: str | None
    here: bool
    shares: int
    last_erased_at: datetime


@dataclass(frozen=True)
class KeyLedger:
    """All that remains of a key besides its present shares. `could_sign` is True if that gives the private key."""

    key_id: str
    name: str
    public_key: str | None
    could_sign: bool
    old_quorum: bool
    whole_key: bool
    since: datetime | None
    generations: tuple[Remains, ...]
    kits: tuple[LedgerKit, ...] = ()
    survives: Survival | None = None
    keystore_copies: tuple[KeystoreCopies, ...] = field(default=(), kw_only=True)
    erasures: tuple[Erasure, ...] = field(default=(), kw_only=True)  # only from `key_ledger`
    erasures_truncated: bool = field(default=False, kw_only=True)  # whether older generations are left out
