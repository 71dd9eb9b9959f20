"""The verified content of a proof. Several proofs add up, so those of all companies can be read together."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime

from audit import declarations
from audit.declarations import Declaration
from keys.erasures.facts import Claim
from keys.receipts import signed as receipts
from keys.receipts.signed import Receipt
from mpc.errors import Malformed
from mpc.kit.header import Header, certified
from mpc.reshare import ReshareStatement, verify_preimage
from mpc.schemes import scheme_of
from reshare.proofs import outcomes
from reshare.proofs.lines import (
    BadProof,
    Held,
    HolderClaims,
    KeyLine,
    Mismatch,
    MissingShares,
    MoveLine,
    ReshareLine,
    Start,
    is_evidence,
)
from reshare.proofs.outcomes import DecisionRecord, PublicDecision


@dataclass
class PartyStatements:
    """The statements of one party and its vertex about one attempt."""

    receipts: list[Receipt] = field(default_factory=list)
    vertices: set[str] = field(default_factory=set)  # digits
    decisions: dict[PublicDecision, DecisionRecord | None] = field(default_factory=dict)
    signs_receipts: bool = False  # an outcome says that the party's vertex signs every receipt
    has_bad_outcome: bool = False
    has_alarm: bool = False  # the writer claims that a receipt lacks the signature of this party's vertex

    def signed(self, kind: str) -> list[Receipt]:
        """Return the party's receipts of this kind."""
        return [receipt for receipt in self.receipts if receipt.kind == kind]

    def add(self, receipt: Receipt) -> None:
        """Add a verified receipt. A bad outcome raises no error, because one party could then prevent every report."""
        self.receipts.append(receipt)
        try:
            outcome = outcomes.carried_by(receipt)
        except outcomes.BadOutcome:
            self.has_bad_outcome = True
            return
        if outcome is not None:
            self.vertices.add(outcome.digits)
            self.signs_receipts |= outcome.signs_receipts
            self.decisions = dict.fromkeys(outcome.decisions) | self.decisions


@dataclass
class VerifiedAttempt:
    """A reshare whose description is verified. `time` is only claimed."""

    statement: ReshareStatement
    time: datetime
    parties: dict[bytes, PartyStatements]

    @property
    def is_complete(self) -> bool:
        """True if enough old parties have erased their shares under one ballot."""
        ballots = ({receipt.k for receipt in stated.signed(receipts.DELETED)} for stated in self.parties.values())
        return (
            max(Counter(k for party_ballots in ballots for k in party_ballots).values(), default=0) >= self.statement.d
        )

    @property
    def is_aborted(self) -> bool:
        """True if a new party has failed, or so many old ones have voted against that the others are too few."""
        against = sum(1 for stated in self.parties.values() if stated.signed(receipts.ABORTED))
        failed = any(stated.signed(receipts.FAILED) for stated in self.parties.values())
        return not self.is_complete and (failed or against > len(self.statement.old.identities) - self.statement.d)

    @property
    def is_refresh(self) -> bool:
        about = self.statement
        return (about.old.identities, about.old.t) == (about.new_identities, about.new_t)


@dataclass
class KeyEvidence:
    """The evidence about one public key. Only `attempts`, `declarations` and `kits` are verified."""

    public_key: str
    name: str
    attempts: dict[bytes, VerifiedAttempt] = field(default_factory=dict)  # by digest
    declarations: set[Declaration] = field(default_factory=set)
    names: dict[bytes, str] = field(default_factory=dict)
    held: list[Held] = field(default_factory=list)
    undealt: dict[str, ReshareLine] = field(default_factory=dict)  # attempts without a description, by rid
    unsigned_decisions: dict[DecisionRecord, str] = field(default_factory=dict)  # each with its attempt's rid
    explained: list[tuple[Start, ReshareLine]] = field(default_factory=list)  # the lines that name who asked, or why
    has_unmoved_shares: bool = False
    kits: dict[bytes, Header] = field(default_factory=dict)  # by id
    named_reshares: set[str] = field(default_factory=set)  # the rids that the file must have
    named_parties: set[bytes] = field(default_factory=set)  # those that must occur in it
    writers: set[bytes] = field(default_factory=set)  # the parties of the vertices that wrote it
    lists_reshares: bool = False  # false if none of its lines has `reshares`
    is_excerpt: bool = True  # it has only filtered proofs without `reshares`, whose ledgers name other reshares
    erasures: list[Claim] | None = None  # None if none of its lines has this field
    missing: list[tuple[Start, MissingShares]] = field(default_factory=list)  # each with its writer
    holders: list[tuple[Start, str, HolderClaims]] = field(default_factory=list)  # each with its writer and rid

    def add_kits(self, certificates: Iterable[bytes]) -> None:
        """Verify and add recovery kits. Raise BadProof."""
        try:
            headers = list(map(certified, certificates))
        except Malformed as error:
            raise BadProof(f"a recovery kit's certificate was modified ({error})") from error
        for header in headers:
            if self.public_key not in (header.public_key.hex(), header.public_key[-32:].hex()):
                raise BadProof("a recovery kit belongs to another key")
            self.kits[header.id] = header

    @property
    def completed(self) -> list[VerifiedAttempt]:
        return [attempt for attempt in self.attempts.values() if attempt.is_complete]

    def vertices(self) -> dict[bytes, set[str]]:
        """Return the digits of the vertices to which each party is bound. A restored party can have had several."""
        found = defaultdict[bytes, set[str]](set)
        for attempt in self.attempts.values():
            for party, stated in attempt.parties.items():
                found[party] |= stated.vertices
        return dict(found)


@dataclass
class Evidence:
    """The content of one or several proofs. `lacks_ledger` is true if one of them has format 1."""

    starts: list[Start] = field(default_factory=list)
    keys: dict[str, KeyEvidence] = field(default_factory=dict)
    moves: list[MoveLine] = field(default_factory=list)
    lacks_ledger: bool = False

    def add_key(self, line: KeyLine, start: Start | None = None) -> None:
        """Verify and add a key's line from the proof with this `start`. Raise ValueError."""
        key = self.keys.setdefault(line.public_key, KeyEvidence(line.public_key, line.name))
        key.names = {bytes.fromhex(party): name for party, name in line.names.items()} | key.names
        key.declarations.update(declarations.parse(bytes.fromhex(encoded)) for encoded in line.declarations)
        key.held += line.held
        if line.erasures is not None:
            key.erasures = [*(key.erasures or ()), *line.erasures]
        if start is not None and line.missing is not None:
            key.missing.append((start, line.missing))
        key.add_kits(map(bytes.fromhex, line.kits))
        key.writers.update(bytes.fromhex(party) for party, name in line.names.items() if start and name == start.vertex)
        key.is_excerpt &= line.reshares is None and start is not None and start.is_filtered
        if line.reshares is not None:
            key.lists_reshares = True
            key.named_reshares.update(line.reshares)
            key.named_parties.update(map(bytes.fromhex, line.names))

    def add_move(self, line: MoveLine) -> None:
        """Add a move's line. Raise Mismatch if it names an unknown key."""
        for moved in line.keys:
            self._key(moved.public_key).named_reshares.update([moved.rid] if moved.rid else ())
        self.moves.append(line)

    def add_reshare(self, line: ReshareLine, start: Start | None = None) -> None:
        """Verify and add an attempt's line from the proof with this `start`. Raise ValueError or ProtocolError."""
        key = self._key(line.public_key)
        key.unsigned_decisions |= dict.fromkeys(line.unsigned_decisions, line.rid)
        if start is not None and line.new_holders is not None:
            key.holders.append((start, line.rid, line.new_holders))
        if start is not None and (line.asked_by or line.reasons):
            key.explained.append((start, line))
        if line.preimage is None:
            if line.receipts or line.decisions:
                raise BadProof("the signed description of the reshare (preimage) is missing")
            if line.rid not in key.undealt or line.is_given_up:  # an earlier proof has it as still running
                key.undealt[line.rid] = line
            return
        about = _statement_in(line)
        key.add_kits(kit for kit_id, kit in about.kits.items() if kit_id not in key.kits)
        parties = {party: PartyStatements() for party in (*about.old.identities, *about.new_identities)}
        attempt = key.attempts.setdefault(about.digest, VerifiedAttempt(about, line.time, parties))
        for receipt in (receipts.parse(bytes.fromhex(encoded)) for encoded in line.receipts):
            if not is_evidence(receipt, about):
                raise BadProof(
                    "a receipt refers to a different reshare or key, or its signer is not a party to the reshare"
                )
            attempt.parties[receipt.party].add(receipt)
            if receipt.kind == receipts.DELETED:
                carried = declarations.carried_by(receipt.body).values()
                key.declarations.update(declaration for declaration in carried if declaration.signer == receipt.party)
        for flagged in attempt.parties.keys() & map(bytes.fromhex, line.unsigned):
            attempt.parties[flagged].has_alarm = True
        for party, records in line.decisions.items():
            _disclose(attempt, bytes.fromhex(party), records)

    def _key(self, public_key: str) -> KeyEvidence:
        if public_key not in self.keys:
            raise Mismatch(f"it refers to a different key, or the line for key {public_key[:66]} is missing")
        return self.keys[public_key]


def _statement_in(line: ReshareLine) -> ReshareStatement:
    about = verify_preimage(bytes.fromhex(line.preimage or ""))
    if (actual := scheme_of(about.old.scheme).external_key(about.public_key).hex()) != line.public_key:
        raise BadProof(f"the reshare refers to a different key, {actual}")
    if about.rid.hex() != line.rid:
        raise BadProof("the signed description belongs to a different reshare")
    return about


def _disclose(attempt: VerifiedAttempt, party: bytes, records: list[DecisionRecord]) -> None:
    signed = attempt.parties.get(party, PartyStatements()).decisions
    for record in records:
        if (decided := record.public(party)) not in signed:
            raise BadProof("a decision or its operators don't match what the vertex signed")
        signed[decided] = record
