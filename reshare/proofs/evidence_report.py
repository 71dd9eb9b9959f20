"""The part of a report that shows whether the new holders were checked before each old share was erased."""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from keys.receipts.signed import DELETED
from reshare.proofs.erasure_evidence import ErasureEvidence, stated_by
from reshare.proofs.evidence import VerifiedAttempt
from reshare.proofs.words import Block, ReportNames, short
from reshare.rule.types import Holder, HolderStatus

_PROVED = (HolderStatus.PROVED, HolderStatus.UNPAIRED)
_STATUSES = {
    HolderStatus.PROVED: "proved",
    HolderStatus.UNPAIRED: "proved, but in need of repair",
    HolderStatus.NOT_CHECKED: "UNPROVED, not checked",
    HolderStatus.SILENT: "UNPROVED, silent",
    HolderStatus.LOST: "LOST",
}


def _passing(holders: Mapping[bytes, Holder]) -> int:
    """Count the holders on which the erasing vertex relied. It counted those that it did not check."""
    return sum(1 for holder in holders.values() if holder.passes or holder.status == HolderStatus.NOT_CHECKED)


class EvidenceReport:
    """The evidence that the DELETED receipts of one attempt state, in words."""

    def __init__(self, attempt: VerifiedAttempt, names: ReportNames) -> None:
        self._about, self._names = attempt.statement, names
        # A party signs one receipt for each ballot, normally all with the same evidence.
        self._stated: list[tuple[bytes, ErasureEvidence | None]] = []
        for party in names.in_order(attempt.parties):
            for evidence in map(stated_by, attempt.parties[party].signed(DELETED)):
                if (party, evidence) not in self._stated:
                    self._stated.append((party, evidence))

    def problems(self) -> Iterator[str]:
        """Yield each erasure whose own evidence doesn't satisfy the commit rule."""
        for party, holders in self._before_completion():
            if (passing := _passing(holders)) < self._about.new_t:
                yield f"{self._erasure(party)} with TOO LITTLE EVIDENCE: {self._of_needed(passing)} passed its check."

    def remarks(self) -> Iterator[str]:
        """Yield each erasure that relied on a waiver or an unchecked holder, or on a completion that isn't shown."""
        for party, holders in self._before_completion():
            proved = sum(1 for holder in holders.values() if holder.status in _PROVED)
            if proved < self._about.new_t <= _passing(holders):
                yield f"{self._erasure(party)} with proofs from only {self._of_needed(proved)}."
        followers = [party for party, evidence in self._stated if evidence and evidence.after_completion]
        leaders = {party for party, evidence in self._stated if not (evidence and evidence.after_completion)}
        for party in followers if len(leaders) < self._about.d else ():
            yield f"{self._erasure(party)} because the reshare was complete, but the file lacks the erasures before it."

    def blocks(self) -> Iterator[Block]:
        """Yield the table of the attempt's erasures, if it has any."""
        if rows := [(self._names.of(party), self._in_words(evidence)) for party, evidence in self._stated]:
            title = f"Evidence for the erasures in {short(self._about.rid)}"
            yield Block(title, (), ("Erased by", "What it states about the new holders"), rows)

    def _before_completion(self) -> Iterator[tuple[bytes, Mapping[bytes, Holder]]]:
        for party, evidence in self._stated:
            if evidence is not None and not evidence.after_completion:
                yield party, evidence.about(self._about.new_identities)

    def _erasure(self, party: bytes) -> str:
        return f"In reshare {short(self._about.rid)}, {self._names.of(party)} erased its share"

    def _of_needed(self, number: int) -> str:
        return f"{number} of the {self._about.new_t} new holders needed to sign"

    def _in_words(self, evidence: ErasureEvidence | None) -> str:
        if evidence is None:
            return "states nothing (releases up to 0.6.0 never do)"
        if evidence.after_completion:
            return "needed no proofs, because the reshare was already complete"
        groups = defaultdict[str, list[bytes]](list)
        for party, holder in evidence.about(self._about.new_identities).items():
            waiver = ", WAIVED by its operators" if holder.is_waived else ""
            groups[_STATUSES[holder.status] + waiver].append(party)
        return "; ".join(sorted(f"{self._names.listed(parties)}: {words}" for words, parties in groups.items()))
