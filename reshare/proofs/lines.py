"""The lines of a proof in the format `vertex-moves/2`. Each is a JSON object, whose field `line` names its kind.

A proof begins with a `Start` and ends with an `End`. A key comes before its reshares. Bytes are in hex.
Only `preimage`, `receipts`, `decisions`, `declarations`, `kits` and the peers' `erasures` are signed. All other fields
are claims.
"""

import re
from collections.abc import Sequence
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from keys.erasures.facts import Claim
from keys.receipts import signed as receipts
from mpc.reshare import ReshareStatement
from reshare.proofs.outcomes import DecisionRecord, Time

FORMAT = 2
MAX_RESHARES = 2_000  # of one proof that a vertex writes

Hex = Annotated[str, Meta(pattern=r"\A[0-9a-f]*\Z")]
Id = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
_Count = Annotated[int, Meta(ge=0, lt=1 << 62)]
Kind = Literal["share", "parked", "backup", "automatic", "restored", "export", "import", "stolen"]


class NewerProof(Exception):
    """The error for a file in a format that this release doesn't know. The file was not checked."""


class BadProof(ValueError):
    """The error for a file that contradicts itself, or contains an invalid signature."""


class Mismatch(BadProof):
    """The error for lines that don't belong together. A lost line has the same effect."""


class _Line(Struct, frozen=True, tag_field="line"):
    pass


class EndedCard(Struct, frozen=True):
    """A card that the writer's operators have replaced or removed. `replaced_by` has the digits of the new card.

    The card itself is left out, because an auditor must get it from another company.
    """

    name: str
    digits: str
    time: Time
    replaced_by: str | None


class KeyInPeriod(Struct, frozen=True):
    """A key that the writer has held during a period, whether or not it was reshared.

    `longest_seconds` is the greatest age that one of its shares reached in the period. The other fields are about the
    present: `threshold` is None if the writer no longer holds the key, `backups` has the name of each holder with a
    usable one, and `old_entries` counts the ledger's old shares, old backups and whole keys, and the erased shares with
    which copies of keystores could sign. `stolen` and `missing` count current shares.
    """

    public_key: Hex
    name: str
    refreshes: _Count
    longest_seconds: _Count
    threshold: _Count | None
    backups: list[str]
    has_drilled_kit: bool
    old_entries: _Count
    stolen: _Count
    missing: _Count


class Start(_Line, frozen=True, tag="start", omit_defaults=True):
    """The vertex that wrote the proof, what was asked for, and the former cards of its peers.

    Only a proof about all keys has `keys`.
    """

    format: str
    vertex: str
    time: Time
    scope: str
    former_cards: list[EndedCard] = []
    keys: list[KeyInPeriod] = []

    @property
    def is_filtered(self) -> bool:
        """True if only a move or a period was asked for."""
        return bool(re.search(r"\Athe move |, (from|until) [0-9]{4}", self.scope))


class Held(Struct, frozen=True, omit_defaults=True):
    """A share or copy that still exists according to the writer's ledger."""

    party: Id
    gid: Id
    kind: Kind
    is_old: bool
    since: Time
    lost_at: Time | None
    threshold: Annotated[int, Meta(ge=1)] | None = None
    stolen_at: Time | None = None
    refused_at: Time | None = None


class MissingShares(Struct, frozen=True):
    """The parties that report their share of the present generation as missing, with their names if these are known.

    The other fields are those of `reshare.ledger.survival.Survival`.
    """

    gid: Id
    holders: dict[Id, str]
    by_shares: int
    lost_vertices: int
    condition: str


class HolderState(Struct, frozen=True):
    """A `reshare.possession.status.ShareHolder` at the time when the proof was written."""

    party: Id
    status: str
    loss: str | None
    is_waived: bool
    proved_at: Time | None
    asked_since: Time | None
    is_unresponsive: bool
    warning: str | None


class Waiver(Struct, frozen=True):
    """The last decision of the writer's operators not to wait for a new holder with this status."""

    party: Id
    status: str
    time: Time


class HolderClaims(Struct, frozen=True):
    """An attempt's waivers. While it is open, also its new holders and the writer's step that waits for them."""

    holders: list[HolderState]
    held: str | None
    waivers: list[Waiver]


class KeyLine(_Line, frozen=True, tag="key", omit_defaults=True):
    """A key, the names of its parties, its ledger, and the `rid` of each of its attempts in this proof.

    In a line without `reshares`, the names and the ledger can be about reshares that the proof's filter leaves out.
    """

    public_key: Hex
    name: str
    names: dict[Id, str]
    declarations: list[Hex]
    held: list[Held]
    kits: list[Hex] = []  # certificates
    reshares: list[Id] | None = None
    erasures: list[Claim] | None = None
    missing: MissingShares | None = None


class GivenReason(Struct, frozen=True):
    """The reason that one of the writer's operators has given for a decision."""

    actor: str
    text: str


class ReshareLine(_Line, frozen=True, tag="reshare"):
    """An attempt. It has no `preimage` and no receipts if the writer has not seen the end of its dealing.

    `decisions` has, by party, the records whose hashes are in that party's outcomes. `unsigned` are the parties
    about whose receipts the writer has raised the alarm `unsigned_receipt`, even if its operators have ended it.
    """

    public_key: Hex
    rid: Id
    state: str
    time: Time
    preimage: Hex | None
    receipts: list[Hex]
    decisions: dict[Id, list[DecisionRecord]] = {}
    unsigned_decisions: list[DecisionRecord] = []
    unsigned: list[Id] = []
    new_holders: HolderClaims | None = None
    asked_by: str | None = None
    reasons: list[GivenReason] = []  # about the deletion

    @property
    def is_given_up(self) -> bool:
        return self.state in ("aborted", "superseded")


class MovedLine(Struct, frozen=True):
    """A key of a move, with its last attempt and the reason why it was left out."""

    public_key: Hex
    rid: Id | None
    reason: str | None


class RequestReason(Struct, frozen=True):
    """The reason that the asking vertex has given for a move."""

    given_by: str
    text: str


class MoveLine(_Line, frozen=True, tag="move", omit_defaults=True):
    """A move, and the decisions of the writer's operators about it."""

    move_id: str
    time: Time
    unsigned_decisions: list[DecisionRecord]
    keys: list[MovedLine]
    request_reason: RequestReason | None = None
    reasons: list[GivenReason] = []


class End(_Line, frozen=True, tag="end"):
    """The number of the proof's lines, with this one."""

    lines: int


Line = Start | KeyLine | ReshareLine | MoveLine | End


def encode(lines: Sequence[Line]) -> str:
    """Return the text of a proof with these lines, and its last line."""
    return msgspec.json.Encoder().encode_lines([*lines, End(len(lines) + 1)]).decode()


def is_evidence(receipt: receipts.Receipt, attempt: ReshareStatement) -> bool:
    """Return whether a receipt belongs into the proof of this attempt."""
    if (receipt.subject, receipt.gid) != (attempt.rid, attempt.old.gid):
        return False
    if receipt.kind not in (receipts.ABORTED, receipts.FAILED) and receipt.digest != attempt.digest:
        return False
    if receipt.kind in (receipts.STORED, receipts.FAILED):
        return receipt.party in attempt.new_identities
    votes = (receipts.CONFIRMED, receipts.ABORTED, receipts.DELETED)
    return receipt.kind in votes and receipt.party in attempt.old.identities
