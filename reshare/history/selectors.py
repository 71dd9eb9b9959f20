"""The account of a reshare as this vertex knows it.

It is built from receipts, which are kept forever. So it also covers reshares whose events were never
written, or were archived.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from audit.losses import SHARES
from audit.models import Holding
from keys.erasures.facts import Claim
from keys.erasures.selectors import claims_about
from keys.models import Receipt as StoredReceipt
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED, FAILED, STORED, Receipt, parse_unverified
from keys.receipts.signers import signer_of
from mpc.identity import encode_keygen_id
from reshare.engine.queries import decisions_about_each
from reshare.engine.unsigned_receipts import expected_signers, unsigned_among
from reshare.evidence.counting import counted_receipts
from reshare.history.reasons import Reasons, reasons_for
from reshare.models import Reshare
from reshare.proofs.conduct import AGAINST, Conduct, ErasureCause, OldShare, Vote, conduct_of
from reshare.proofs.erasures import erases_original, is_about_copy
from reshare.proofs.outcomes import DecisionRecord
from reshare.proofs.shares_left import reports_absence

State = Reshare.State
ERASED = (OldShare.ERASED, OldShare.COPY_ERASED)
# The state of an old share whose holder has signed no erasure.
_UNERASED: dict[str, OldShare] = {
    State.COMMITTED: OldShare.DUE,
    State.COMPLETE: OldShare.DUE,
    State.CLEAN: OldShare.DUE,
    State.ABORTED: OldShare.KEPT,
    State.SUPERSEDED: OldShare.KEPT,
}


@dataclass(frozen=True)
class Participant:
    """A party of the old or the new quorum. `conduct` and `old_share` are None for one that joins."""

    keygen_id: str
    here: bool
    is_in_new_quorum: bool
    received: dict[str, datetime]  # the time at which each kind of its receipts first arrived here
    conduct: Conduct | None = None
    old_share: OldShare | None = None
    has_copies: bool = False  # whether the ledger lists a backup or another copy of its old share
    claim: Claim | None = None  # about memory and snapshots, once its old share is erased
    waiting: Vote | None = None  # what its operators or its policy have decided, while that has not become a vote

    @property
    def role(self) -> str:
        if self.old_share is None:
            return "joining"
        return "remaining" if self.is_in_new_quorum else "departing"

    @property
    def vote(self) -> Vote | None:
        return self.conduct.vote if self.conduct else None

    @property
    def erasure_cause(self) -> ErasureCause | None:
        return self.conduct.erasure_cause if self.conduct and self.old_share == OldShare.ERASED else None

    @property
    def new_share(self) -> str | None:
        """The state of its new share: waiting, stored or failed. None for a party that leaves."""
        if not self.is_in_new_quorum:
            return None
        return "failed" if FAILED in self.received else "stored" if STORED in self.received else "waiting"


@dataclass(frozen=True)
class ReshareAccount:
    """A reshare, its parties, and the receipts that count for it. Each list of strings has keygen ids."""

    reshare: Reshare
    participants: list[Participant]
    receipts: Sequence[Receipt] = ()
    reasons: Reasons = field(default_factory=Reasons)

    @property
    def old_holders(self) -> list[Participant]:
        return [party for party in self.participants if party.old_share is not None]

    @property
    def confirmed(self) -> list[str]:
        """The holders that have confirmed. One that only followed the others is not among them."""
        return self.voted(Vote.CONFIRMED)

    @property
    def against(self) -> list[str]:
        return self.voted(*AGAINST)

    @property
    def erased(self) -> list[str]:
        return [party.keygen_id for party in self.participants if party.old_share == OldShare.ERASED]

    @property
    def stored(self) -> list[str]:
        return [party.keygen_id for party in self.participants if party.new_share == "stored"]

    @property
    def unstored(self) -> list[str]:
        """The parties whose new shares are missing. A holder confirms only after it has seen that all are stored."""
        if self.confirmed or self.reshare.state not in (State.RUNNING, State.VOTING):
            return []
        return [party.keygen_id for party in self.participants if party.new_share not in (None, "stored")]

    def voted(self, *votes: Vote) -> list[str]:
        """Return the holders with one of these votes."""
        return [party.keygen_id for party in self.participants if party.vote in votes]


@dataclass
class _Evidence:
    """The stored evidence about one generation of shares."""

    arrivals: list[tuple[Receipt, datetime]] = field(default_factory=list)
    making: list[Receipt] = field(default_factory=list)  # the STORED receipts of the reshare that made it
    holdings: list[Holding] = field(default_factory=list)
    claims: list[Claim] = field(default_factory=list)


def account_of(row: Reshare) -> ReshareAccount:
    """Return the account of a reshare."""
    return accounts_of([row])[0]


def accounts_of(rows: Sequence[Reshare], *, with_new_shares: bool = True) -> list[ReshareAccount]:
    """Return the account of each reshare. Load the rows with their `identity`.

    Without `with_new_shares`, the accounts lack the STORED receipts, which take a query and milliseconds to verify. The
    number of queries is then fixed.
    """
    if not rows:
        return []
    evidence, records = _evidence([row for row in rows if row.rid]), decisions_about_each([row.id for row in rows])
    return [
        ReshareAccount(row, *_participants(row, evidence[bytes(row.gid or b"")], found, with_new_shares), reasons)
        for row, found, reasons in zip(rows, records, reasons_for(rows, records), strict=True)
    ]


def destroyed_new_shares(account: ReshareAccount) -> set[str]:
    """Return the holders that have destroyed the new shares of an aborted or superseded reshare."""
    row = account.reshare
    if row.state not in (State.ABORTED, State.SUPERSEDED):
        return set()
    parked = Holding.objects.filter(key_id=row.identity_id, gid=row.new_gid, kind=Holding.Kind.PARKED)
    return {holding.keygen_id for holding in parked.exclude(ended_at=None)}.intersection(account.stored)


def _evidence(rows: Sequence[Reshare]) -> defaultdict[bytes, _Evidence]:
    found: defaultdict[bytes, _Evidence] = defaultdict(_Evidence)
    gids = {bytes(row.gid or b"") for row in rows}
    stored = StoredReceipt.objects.order_by("id")
    for gid, encoded, time in stored.filter(gid__in=gids).values_list("gid", "encoded", "received_at"):
        found[bytes(gid)].arrivals.append((parse_unverified(bytes(encoded)), time))
    earlier = Reshare.objects.filter(new_gid__in=gids).values_list("rid", "new_gid")
    made = {bytes(rid or b""): bytes(gid or b"") for rid, gid in earlier}
    for rid, encoded in stored.filter(subject__in=made, kind=STORED).values_list("subject", "encoded"):
        found[made[bytes(rid)]].making.append(parse_unverified(bytes(encoded)))
    for holding in Holding.objects.filter(key_id__in={row.identity_id for row in rows}, gid__in=gids):
        found[bytes(holding.gid)].holdings.append(holding)
    for claim in claims_about(gids):
        found[bytes.fromhex(claim.gid)].claims.append(claim)
    return found


def _participants(
    row: Reshare, evidence: _Evidence, records: Sequence[DecisionRecord], with_new_shares: bool
) -> tuple[list[Participant], list[Receipt]]:
    """Return the parties of a reshare, and the receipts that count for it."""
    signed = [receipt for receipt, _ in evidence.arrivals]
    receipts = counted_receipts(row, (receipt for receipt in signed if with_new_shares or receipt.kind != STORED))
    rids = {bytes(row.rid or b""), *(receipt.subject for receipt in signed if receipt.k > 0)}
    expected = expected_signers(row, signed, rids=rids, old_share_id=row.old_share_id, making=evidence.making)
    unsigned = doubtful_among(receipts, expected)
    received: defaultdict[bytes, dict[str, datetime]] = defaultdict(dict)
    times = {id(receipt): time for receipt, time in evidence.arrivals}
    for receipt in receipts:
        received[receipt.party].setdefault(receipt.kind, times[id(receipt)])
    holdings = [holding for holding in evidence.holdings if holding.key_id == row.identity_id]
    suspect = set(map(id, unsigned))
    deletions = [receipt for receipt in receipts if receipt.kind == DELETED and id(receipt) not in suspect]
    claims = _claims(evidence.claims, deletions)

    participants = []
    old_parties = row.old_parties or (row.old_share.parties if row.old_share_id and row.old_share else [])
    for party in map(bytes.fromhex, sorted({*old_parties, *row.new_parties})):
        here = party == bytes(row.identity.public)
        common = encode_keygen_id(party), here, party.hex() in row.new_parties, received[party]
        if party.hex() not in old_parties:
            participants.append(Participant(*common))
            continue
        conduct = conduct_of(party, receipts, records=records if here else (), unsigned=unsigned)
        waiting = None
        if conduct.vote != Vote.NONE and not received[party].keys() & {CONFIRMED, ABORTED, DELETED}:
            waiting, conduct = conduct.vote if row.state in Reshare.OPEN else None, replace(conduct, vote=Vote.NONE)
        held = [holding for holding in holdings if bytes(holding.party) == party]
        has_copies = any(holding.kind != Holding.Kind.SHARE and holding.ended_at is None for holding in held)
        old_share = _old_share(row, conduct, held)
        claim = claims.get(party.hex()) if old_share in ERASED else None
        participants.append(Participant(*common, conduct, old_share, has_copies, claim, waiting))
    return participants, receipts


def _claims(found: Sequence[Claim], deletions: Sequence[Receipt]) -> dict[str, Claim]:
    """Return the newest claim by party (hex). A peer's claim counts only if the same vertex has signed the erasure."""
    signers = {(receipt.party.hex(), signer) for receipt in deletions if (signer := signer_of(receipt))}
    return {claim.party: claim for claim in found if not claim.signature or (claim.party, claim.signer()) in signers}


def doubtful_among(receipts: Sequence[Receipt], expected: Mapping[bytes, str]) -> list[Receipt]:
    """Return the receipts that may be forged. Like the ledger, accept a new vertex's erasure only for its copy."""
    deletions = (receipt for receipt in receipts if receipt.kind == DELETED)
    erasures = (receipt for receipt in deletions if not is_about_copy(receipt) and not reports_absence(receipt))
    unproven = [receipt for receipt in erasures if not erases_original(receipt, expected.get(receipt.party))]
    return [*unsigned_among(receipts, expected), *unproven]


def _old_share(row: Reshare, conduct: Conduct, held: Sequence[Holding]) -> OldShare:
    """Return the state of an old share. `held` are the ledger's entries about it, which overrule a receipt."""
    shares = [holding for holding in held if holding.kind in SHARES]
    standing = [holding for holding in shares if holding.ended_at is None]
    if any(holding.lost_at for holding in standing):
        return OldShare.LOST
    if any(holding.stolen_at for holding in standing):
        return OldShare.STOLEN
    if any(holding.refused_at for holding in standing):
        return OldShare.REFUSED
    if conduct.erasure is None:
        return _UNERASED.get(row.state, OldShare.PENDING)
    if any(holding.dispute for holding in standing):
        return OldShare.DISPUTED
    has_ended = not standing and any(holding.kind == Holding.Kind.SHARE for holding in shares)
    return OldShare.ERASED if has_ended else conduct.erasure
