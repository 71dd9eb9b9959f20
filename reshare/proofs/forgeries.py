"""The receipts in a proof that lack the signature of their party's vertex, although that vertex has signed before."""

from collections.abc import Mapping

from audit.declarations import Declaration
from keys.receipts.file_signers import file_signer
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED, STORED, Receipt
from keys.receipts.signers import first_signers, signer_of
from reshare.proofs import outcomes
from reshare.proofs.evidence import KeyEvidence, VerifiedAttempt


class Signers:
    """The vertices that must sign each attempt's receipts.

    Only earlier signatures count, so that an upgrade looks like no forgery. The order follows from the signed
    generations, because the file's times are only claimed. `cards` has the names on the reader's cards, by digits.
    """

    def __init__(self, key: KeyEvidence, cards: Mapping[str, str]) -> None:
        self._cards = cards
        self._making = {attempt.statement.gid_new: attempt for attempt in key.completed}
        self._attempts, self._vertices = key.attempts.values(), key.vertices()
        self._declarations = key.declarations

    def expected(self, attempt: VerifiedAttempt, party: bytes) -> str | None:
        """Return the digits of the vertex that stored the party's old share, or else first signed in this attempt."""
        making, stated = self._making.get(attempt.statement.old.gid), attempt.parties[party]
        stored = making.parties[party].signed(STORED) if making and party in making.parties else []
        first = stated.signed(STORED) or [receipt for receipt in stated.receipts if receipt.kind != DELETED]
        return (first_signers(first) | first_signers(stored)).get(party)

    def vertices_of(self, attempt: VerifiedAttempt, party: bytes) -> set[str]:
        """Return the vertices that may sign for a party. It has several after a restore or a renewal.

        Another holder's vertex is none of them, because that company may only have read the party's backup.
        """
        own = self._vertices[party]
        holders = (other for other in attempt.parties if not self._succeeds(attempt, other, party))
        return own.difference(*(self._vertices[other] for other in holders if self._vertices[other] != own))

    def erasers_of(self, attempt: VerifiedAttempt, party: bytes) -> set[str]:
        """Return the vertices whose signature can end a party's share or file, or cast its vote.

        An exporter that has read the party's backup can make any vertex the `expected` one. So that vertex must have
        an outcome, because only those are matched with the reader's cards. It may be another holder's vertex only if
        no other company has signed for the party.
        """
        expected, with_outcomes = self.expected(attempt, party), self._vertices[party]
        companies = {self._cards[vertex] for vertex in with_outcomes if vertex in self._cards}
        is_checked = not with_outcomes or (expected in with_outcomes and len(companies) <= 1)
        return self.vertices_of(attempt, party) | ({expected} if expected and is_checked else set())

    def _succeeds(self, attempt: VerifiedAttempt, joining: bytes, party: bytes) -> bool:
        """Return whether a party joins in the place of another, and the reader's cards give both the same name."""
        about = attempt.statement
        names = {self._cards.get(vertex) for vertex in self._vertices[joining] | self._vertices[party]}
        has_one_name = len(names) == 1 and None not in names
        return has_one_name and joining not in about.old.identities and party not in about.new_identities

    def is_unsigned(self, attempt: VerifiedAttempt, receipt: Receipt) -> bool:
        """Return whether a receipt may be forged. A new vertex with an outcome is checked against the cards instead."""
        party = receipt.party
        expected, signer = self.expected(attempt, party), signer_of(receipt)
        if receipt.kind == DELETED and (expected is not None or self._signs_receipts(attempt, party)):
            return signer not in self.erasers_of(attempt, party)
        if expected is not None and receipt.kind in (ABORTED, CONFIRMED):
            return signer not in self.erasers_of(attempt, party)
        if expected is not None:
            return signer != expected and signer not in self.vertices_of(attempt, party)
        needs_outcome = outcomes.belongs_in(receipt.kind, joins=party not in attempt.statement.old.identities)
        return needs_outcome and outcomes.FIELD not in receipt.body and self._has_earlier_outcome(attempt, receipt)

    def is_unsigned_deletion(self, declared: Declaration) -> bool:
        """Return whether the deletion of an automatic backup lacks the signature of its party's vertex."""
        if declared.file is None or declared.destroyed_at is None:
            return False
        party, known = declared.party, set[str]()
        for attempt in (attempt for attempt in self._attempts if party in attempt.parties):
            known |= self.erasers_of(attempt, party)
        signer = file_signer(declared)
        if known or signer is None:
            return signer not in known
        # The party has signed no receipt, so only the vertex that has declared the file can end it.
        files = (other for other in self._declarations if other.file is not None and other.destroyed_at is None)
        return any(file_signer(file) != signer for file in files if (file.party, file.gid) == (party, declared.gid))

    def _signs_receipts(self, attempt: VerifiedAttempt, party: bytes) -> bool:
        """Return whether an outcome about this generation or an earlier one says that the party's vertex signs."""
        gids, unseen = {attempt.statement.old.gid}, dict(self._making)
        while earlier := unseen.pop(attempt.statement.old.gid, None):
            attempt = earlier
            gids.add(attempt.statement.old.gid)
        stated = (other.parties.get(party) for other in self._attempts if other.statement.old.gid in gids)
        return any(each.signs_receipts for each in stated if each is not None)

    def _has_earlier_outcome(self, attempt: VerifiedAttempt, receipt: Receipt) -> bool:
        """Return whether the party has signed an outcome before. Its vertex may sign those but not its receipts."""
        stated = attempt.parties[receipt.party]
        votes = [vote for vote in stated.receipts if vote.kind != DELETED]
        if receipt.kind == DELETED and any(outcomes.FIELD in vote.body for vote in votes):
            return True
        unseen = dict(self._making)
        while (earlier := unseen.pop(attempt.statement.old.gid, None)) and receipt.party in earlier.parties:
            if earlier.parties[receipt.party].vertices:
                return True
            attempt = earlier
        return False
