"""The risks of stored reshares. This finds out which vertex holds each party, and who took part in the room."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from audit.names import TypedName
from audit.peer_names import suspended_peers
from audit.statement import DeletionStatement
from keys.models import Receipt as StoredReceipt
from keys.receipts.signed import FAILED, PROMISED, STORED, parse_unverified
from keys.receipts.signers import signer_of
from mpc.identity import encode_keygen_id
from reshare.models import Reshare
from reshare.quorum_risks import Holder, Quorum, QuorumRisk, Standing, assess
from reshare.rule.types import Mode

ROLES = {"existing": "stays", "joining": "joins", "departing": "leaves"}  # by `Reshare.role`


class PartyChange(NamedTuple):
    """The two quorums of a reshare, by keygen id. `old` is empty if it is unknown."""

    old: Sequence[str]
    old_threshold: int
    new: Sequence[str]
    new_threshold: int
    deletions_required: int = 0

    @classmethod
    def of_row(cls, row: Reshare) -> Self:
        old, new = ([encode_keygen_id(bytes.fromhex(p)) for p in side] for side in (row.old_parties, row.new_parties))
        return cls(old, row.old_threshold or 0, new, row.new_threshold, row.deletions_required or 0)

    @classmethod
    def of_statement(cls, statement: DeletionStatement) -> Self:
        old, new = statement.old, statement.new
        return cls(old.parties, old.threshold, new.parties, new.threshold, statement.deletions_required)


@dataclass
class Attendance:
    """What the receipts of one attempt show about its parties, by keygen id, and the names of suspended peers."""

    suspended: Collection[str] = ()
    signers: dict[str, str] = field(default_factory=dict)  # the digits of each party's vertex
    present: set[str] = field(default_factory=set)
    stored: set[str] = field(default_factory=set)


def attendances(attempts: Collection[str]) -> defaultdict[str, Attendance]:
    """Return the attendance of each attempt, by its `rid` in hex. Make two queries."""
    suspended = suspended_peers()
    found = defaultdict[str, Attendance](lambda: Attendance(suspended))
    rows = StoredReceipt.objects.filter(subject__in=list(map(bytes.fromhex, attempts)))
    encodings = rows.filter(kind__in=(PROMISED, STORED, FAILED)).order_by("id").values_list("encoded", flat=True)
    for receipt in (parse_unverified(bytes(encoded)) for encoded in encodings):
        attendance, party = found[receipt.subject.hex()], encode_keygen_id(receipt.party)
        if party not in attendance.signers and (signer := signer_of(receipt)):
            attendance.signers[party] = signer
        if receipt.kind != PROMISED or receipt.body.get("mode") == Mode.DEALING:
            attendance.present.add(party)
        if receipt.kind == STORED:
            attendance.stored.add(party)
    return found


def risks_of(
    change: PartyChange, attendance: Attendance, names: Mapping[str, str], stored: Collection[str] = ()
) -> list[QuorumRisk]:
    """Assess a reshare. `names` are by keygen id, and `stored` has further parties whose STORED receipts arrived."""
    verified = {party: name for party, name in names.items() if not isinstance(name, TypedName)}
    digits = {verified[party]: signer for party, signer in attendance.signers.items() if party in verified}

    def holder(party: str) -> Holder:
        # Nobody stores a share before all dealers have promised, so until then no old holder counts as absent.
        is_absent = bool(attendance.stored) and party not in attendance.present and party not in change.new
        if (name := verified.get(party)) is not None:
            standing = Standing.SUSPENDED if name in attendance.suspended else Standing.TRUSTED
            return Holder(party, digits.get(name, name), standing, is_absent)
        standing = Standing.STRANGER if party in attendance.stored or party in stored else Standing.UNIDENTIFIED
        return Holder(party, attendance.signers.get(party, party), standing, is_absent)

    def quorum(parties: Iterable[str], threshold: int) -> Quorum:
        return Quorum(list(map(holder, parties)), threshold)

    old, new = quorum(change.old, change.old_threshold), quorum(change.new, change.new_threshold)
    return assess(old, new, change.deletions_required)


def risks_of_reshare(row: Reshare, names: Mapping[str, str]) -> list[QuorumRisk]:
    """Assess one reshare. `names` has at least the verified names of its parties."""
    return risks_of(PartyChange.of_row(row), attendances([row.attempt])[row.attempt], names)
