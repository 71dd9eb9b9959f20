"""The parts of a report that are about one key."""

from collections import Counter, defaultdict
from collections.abc import Iterator

from audit.declarations import WHOLE_KEY
from audit.exposure import as_listed
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED, FAILED, STORED
from reshare.proofs import outcomes
from reshare.proofs.conduct import Vote, conduct_of
from reshare.proofs.evidence import KeyEvidence, VerifiedAttempt
from reshare.proofs.evidence_report import EvidenceReport
from reshare.proofs.findings import Remnant, open_quorums, remnants_of
from reshare.proofs.forgeries import Signers
from reshare.proofs.gaps import advice_about, gaps_in
from reshare.proofs.keystore_copies import Coverage
from reshare.proofs.words import Block, Cards, ReportNames, Section, claimed, decision_text, short, when
from vertex.kits.custodians import fingerprint

_KINDS = {
    "share": "old share",
    "parked": "parked share",
    "backup": "backup of a share",
    "automatic": "automatic backup",
    "restored": "share restored from a backup",
    "export": "exported whole key",
    "import": "imported whole key",
    "stolen": "thief's copy of a share",
}
_WRITE_OFFS = {"lost": "as lost", "stolen": "as stolen", "refused": "as refused by its holder"}
_DOUBTS = {
    "absent": "its data key was missing when it had to be erased",
    "new_card": "the vertex that stored it has not signed the erasure, and its new card has not vouched for that",
    "restored": "a copy restored from a backup was erased, but the original was not",
    "unsigned": "the vertex that stored it has not signed the erasure",
}
_ENDS = {
    "absent": "missing at its erasure, stated as destroyed",
    "restored": "restored copy erased, original stated as destroyed",
}
_VOTES = {
    Vote.REJECTED: "voted against",
    Vote.ABORTED: "voted against",
    Vote.FOLLOWED: "did not vote, but accepted the result",
    Vote.DISPUTED: "DISPUTED VOTE",
}


class KeyReport:
    """The findings about one key, in words."""

    def __init__(self, key: KeyEvidence, cards: Cards) -> None:
        self.key, self.names = key, ReportNames(key, cards)
        self.title = f"{claimed(key.name)} {key.public_key[:12]}"
        self._signers = Signers(key, cards)
        self._remnants = remnants_of(key, self._signers)
        self._in_order = sorted(
            self._remnants.values(), key=lambda remnant: (self.names.of(remnant.party), remnant.place)
        )
        self.standing = [remnant for remnant in self._in_order if remnant.exists]
        self.coverage = Coverage(key, self._signers)
        self.in_copies = self.coverage.quorums(self._in_order)  # the erased shares that could still help to sign
        self._replaced = Counter(attempt.statement.old.gid for attempt in key.completed)
        self._gaps = gaps_in(key, self.names)
        # The shares and copies that are written off. A whole key signs alone, so its loss ends nothing.
        lost = [
            remnant
            for remnant in self.standing
            if remnant.write_off and not remnant.is_current and remnant.kind not in WHOLE_KEY
        ]
        self._lost = [remnant for remnant in lost if remnant.kind != "share" or remnant.gid in self._replaced]

    @property
    def lost_shares(self) -> int:
        """The number of shares that are written off. A share and its copies count once."""
        return len({(remnant.party, remnant.gid) for remnant in self._lost})

    @property
    def write_offs(self) -> set[str]:
        """The causes for which these shares are written off."""
        return {remnant.write_off.cause for remnant in self._lost if remnant.write_off}

    def problems(self) -> Iterator[str]:
        """Yield the reasons why the key is not settled. Written-off shares are one only if they could sign."""
        if not self._replaced or self.key.has_unmoved_shares:
            yield "It has not been reshared, so its shares are still in use."
        if robbed := {remnant.party for remnant in self.standing if remnant.kind == "stolen" and remnant.is_current}:
            yield f"The current share of {self.names.listed(robbed)} is recorded as STOLEN."
        holders = defaultdict(set)
        for remnant in self.standing:
            if not remnant.is_current and remnant not in self._lost:
                holders[remnant.kind].add(remnant.party)
        for kind, parties in holders.items():
            where = "at one of" if kind == "import" and len(parties) > 1 else "at"
            yield f"May still exist: {_KINDS[kind]} {where} {self.names.listed(parties)}."
        if holders.keys() & set(WHOLE_KEY):
            yield "A whole key can sign without a quorum."
        for gid in open_quorums(self.key, self.standing):
            yield f"Enough shares of generation {short(gid)} may still exist to sign."
        for gid in (gid for gid, count in self._replaced.items() if count > 1):
            yield f"Several reshares of generation {short(gid)} are complete, so several quorums can sign."
        for attempt in self.key.attempts.values():
            yield from self._faults(attempt)
            yield from EvidenceReport(attempt, self.names).problems()
        if gaps := [gap for gap in self._gaps if not gap.is_out_of_scope]:
            yield advice_about(gaps, self.names)

    def remarks(self) -> Iterator[str]:
        """Yield what the reader must know even if the key has no problem."""
        written_off = defaultdict(set)
        for remnant in self._lost:
            written_off[_recorded(remnant), remnant.kind].add(remnant.party)
        for (recorded, kind), parties in written_off.items():
            where = "of" if kind == "stolen" else "at"
            yield f"{recorded.capitalize()}, and NOT erased: {_KINDS[kind]} {where} {self.names.listed(parties)}."
        erased = [remnant for quorum in self.in_copies for remnant in quorum.holdings]
        if parties := {remnant.party for remnant in erased if remnant.kind != "automatic"}:
            holders = self.names.listed(parties)
            yield f"Erased shares may survive in copies of the keystores of {holders}, and could then sign."
        if parties := {remnant.party for remnant in erased if remnant.kind == "automatic"}:
            holders = self.names.listed(parties)
            yield (
                f"Deleted backups may survive in copies of the backup directories of {holders}, and could then sign. "
                "A holder rules that out with VERTEX_BACKUP_DIRECTORY_UNCOPIED."
            )
        for share in self.standing:
            if share.doubt is not None:
                yield f"Old share {short(share.gid)} at {self.names.of(share.party)}: {_DOUBTS[share.doubt]}."
        for attempt in self.key.attempts.values():
            yield from EvidenceReport(attempt, self.names).remarks()
            for party in self.names.in_order(attempt.parties):
                if cause := self._unsigned(attempt, party):
                    who = f"In reshare {short(attempt.statement.rid)}, a receipt in the name of {self.names.of(party)}"
                    yield f"{who} MAY BE FORGED by someone with access to a backup: {cause}."
        if gaps := [gap for gap in self._gaps if gap.is_out_of_scope]:
            yield f"The verdict covers only part of this key's history. {advice_about(gaps, self.names)}"

    def _unsigned(self, attempt: VerifiedAttempt, party: bytes) -> str:
        """Return why one of a party's receipts may be forged, or empty text."""
        stated = attempt.parties[party]
        if any(self._signers.is_unsigned(attempt, receipt) for receipt in stated.receipts):
            return "its vertex has signed earlier statements, but not this one"
        return claimed("the writer raised the unsigned_receipt alarm") if stated.has_alarm else ""

    def _faults(self, attempt: VerifiedAttempt) -> Iterator[str]:
        for party, stated in attempt.parties.items():
            who = f"In reshare {short(attempt.statement.rid)}, {self.names.of(party)}"
            kinds = {receipt.kind for receipt in stated.receipts}
            if stated.has_bad_outcome:
                yield f"{who} sent a forged outcome, which no vertex has signed for this party."
            if kinds >= {CONFIRMED, ABORTED} or kinds >= {STORED, FAILED}:
                yield f"{who} signed receipts that contradict each other."

    def unproven(self) -> set[bytes]:
        """Return the parties of complete reshares that no card names.

        A party that was lost before it signed an outcome or an erasure is none of them, unless it holds a present
        share. No card could name it, and the verdict relies on no statement of it.
        """
        parties = {party for attempt in self.key.completed for party in attempt.parties}
        statements = (pair for attempt in self.key.attempts.values() for pair in attempt.parties.items())
        signers = {party for party, stated in statements if stated.vertices or stated.signed(DELETED)}
        last = (attempt.statement for attempt in self.key.completed if attempt.statement.gid_new not in self._replaced)
        holders = {party for about in last for party in about.new_identities}
        silent = {remnant.party for remnant in self._lost if remnant.kind == "share"} - signers - holders
        return {party for party in parties - silent if not self.names.is_proven(party)}

    def standing_block(self) -> Block:
        """Return the table of the shares and copies that may still exist."""
        rows = []
        for entry in as_listed(self.standing):
            holders, first = " or ".join(self.names.of(remnant.party) for remnant in entry), entry[0]
            rows.append((holders, _what(first), short(first.gid), _since(first), _basis(first)))
        for erased in (remnant for quorum in self.in_copies for remnant in quorum.holdings):
            place = "backup directory" if erased.kind == "automatic" else "keystore"
            about = self.names.of(erased.party), f"erased share in a copy of its {place}", short(erased.gid)
            rows.append((*about, f"erased {when(erased.ended_at)}", "its holder has not ruled out such copies"))
        return Block(f"Key {self.title}", (), ("Holder", "What", "Generation", "Since", "Basis"), rows)

    def kit_blocks(self) -> Iterator[Block]:
        """Yield a table of custodians for each recovery kit."""
        moves = [attempt.statement for attempt in self.key.completed]
        changes = [({*move.old.identities}, {*move.new_identities}) for move in moves]
        left = {party for old, new in changes if not self._only_renews(old - new, new - old) for party in old - new}
        for kit_id, header in sorted(self.key.kits.items()):
            owners = {
                party: self.names.of(party) + (", which has left" if party in left else "") for party in header.parties
            }
            rows = [
                (fingerprint(custodian.key), owners.get(custodian.owner, "outside")) for custodian in header.custodians
            ]
            text = f"Any {header.threshold} of these custodians can recover the key and bypass all policies."
            signed = f"All holders of generation {short(header.gid)} have signed a statement to that effect."
            yield Block(
                f"Key {self.title}: recovery kit {short(kit_id)}", (text, signed), ("Custodian", "Declared owner"), rows
            )

    def proven(self) -> Section:
        """Return what signatures prove about the key."""
        blocks = []
        for attempt in sorted(self.key.attempts.values(), key=lambda attempt: attempt.time):
            blocks += [self._attempt(attempt), *EvidenceReport(attempt, self.names).blocks()]
        # The statement about an original has the kind `restored`, also without a copy. Its reshare's table shows it.
        stated = {(each.party, each.gid, "restored") for each in self._in_order if each.doubt in ("absent", "new_card")}
        ended = [each for each in self._in_order if not (each.exists or each.kind == "share" or each.place in stated)]
        if rows := [
            (self.names.of(remnant.party), _what(remnant), short(remnant.gid), when(remnant.ended_at))
            for remnant in ended
        ]:
            blocks.append(Block("Declared as destroyed", (), ("Holder", "What", "Generation", "Destroyed"), rows))
        sentence = f"Public key {self.key.public_key}" if self.key.attempts else "The file has no reshare of this key."
        return Section(f"What signatures prove: key {claimed(self.key.name)}", [sentence], blocks)

    def _attempt(self, attempt: VerifiedAttempt) -> Block:
        about, listed = attempt.statement, self.names.listed
        old, new = set(about.old.identities), set(about.new_identities)
        state = "superseded" if about.old.gid in self._replaced else "not complete"
        state = "complete" if attempt.is_complete else "aborted" if attempt.is_aborted else state
        change = f"From {about.old.t} of {listed(old)} to {about.new_t} of {listed(new)}."
        if attempt.is_refresh:
            change = f"The quorum stays {about.new_t} of {listed(new)}."
        elif attempt.is_complete and self._only_renews(old - new, new - old):
            change += f" No company left or joined, but {listed(new - old)} got a new party."
        elif attempt.is_complete:
            change += f" Left: {listed(old - new)}. Joined: {listed(new - old)}."
        else:
            change += " This reshare has not taken effect."
        generations = f"Generation {short(about.old.gid)} to {short(about.gid_new)}, {claimed(when(attempt.time))}."
        rows = [
            (
                self.names.of(party),
                _part(attempt, party, self._signers),
                _decisions(attempt, party, is_unsigned=bool(self._unsigned(attempt, party))),
                self._old_share(attempt, party),
            )
            for party in self.names.in_order(attempt.parties)
        ]
        title = f"{'Refresh' if attempt.is_refresh else 'Reshare'} {short(about.rid)}: {state}"
        return Block(title, [change, generations], ("Vertex", "Part", "Decision", "Old share"), rows)

    def _only_renews(self, leaving: set[bytes], joining: set[bytes]) -> bool:
        """Return whether cards show that the same companies have these parties."""
        is_proven = all(map(self.names.is_proven, leaving | joining))
        return bool(joining) and is_proven and self.names.listed(leaving) == self.names.listed(joining)

    def _old_share(self, attempt: VerifiedAttempt, party: bytes) -> str:
        old = attempt.statement.old
        if party not in old.identities:
            return "had none"
        share = self._remnants.get((party, old.gid, "share"))
        if share is None or not (attempt.is_complete or attempt.parties[party].signed(DELETED)):
            return "not replaced by this attempt"
        if share.exists:
            return "MAY STILL EXIST" + (f" {claimed(_recorded(share))}" if share.write_off else "")
        copied = any((remnant.party, remnant.gid) == (party, old.gid) for remnant in self.standing)
        ended = _ENDS.get(share.doubt or "", "erased")
        return f"{ended} {when(share.ended_at)}" + (", but A COPY MAY EXIST" if copied else "")


def _part(attempt: VerifiedAttempt, party: bytes, signers: Signers) -> str:
    about, stated = attempt.statement, attempt.parties[party]
    words = ["joins" if party not in about.old.identities else "stays" if party in about.new_identities else "leaves"]
    if party not in (*about.dealers, *about.new_identities):
        words.append("absent from the dealing")
    unsigned = [receipt for receipt in stated.receipts if signers.is_unsigned(attempt, receipt)]
    if (vote := conduct_of(party, stated.receipts, unsigned=unsigned).vote) in _VOTES:
        words.append(_VOTES[vote])
    return ", ".join(words)


def _decisions(attempt: VerifiedAttempt, party: bytes, *, is_unsigned: bool) -> str:
    stated, joins = attempt.parties[party], party not in attempt.statement.old.identities
    if stated.decisions:
        return "; ".join(
            decision_text(*pair) for pair in sorted(stated.decisions.items(), key=lambda pair: pair[0].time)
        )
    if stated.vertices:
        return "none was taken there, according to its signed statement"
    if stated.has_bad_outcome:
        return "FORGED OUTCOME"
    if is_unsigned:
        return "NOT SIGNED BY ITS VERTEX"
    if any(outcomes.belongs_in(receipt.kind, joins=joins) for receipt in stated.receipts):
        return "signed no outcome (releases up to 0.2.0 never do)"
    return "no outcome has arrived"


def _what(remnant: Remnant) -> str:
    copy = "thief's copy" if remnant.kind == "stolen" else "backup"
    what = f"{copy} of a {claimed('current')} share" if remnant.is_current else _KINDS[remnant.kind]
    return what if remnant.count == 1 else f"{what}, {remnant.count} copies"


def _since(remnant: Remnant) -> str:
    return claimed(when(remnant.since)) if remnant.since else "unknown"


def _basis(remnant: Remnant) -> str:
    basis = claimed("the writer's ledger") if remnant.is_claimed else "its holder has not signed that it was destroyed"
    basis = _DOUBTS[remnant.doubt] if remnant.doubt else basis
    return f"{basis} {claimed(f'{_recorded(remnant)} {when(remnant.write_off.at)}')}" if remnant.write_off else basis


def _recorded(remnant: Remnant) -> str:
    return f"recorded {_WRITE_OFFS[remnant.write_off.cause]}" if remnant.write_off else ""
