"""The erased shares that may survive in copies of their holders' keystores, according to a proof.

Only the vertex that has erased a share can rule that out, in its DELETED receipt or in a signed claim. So a proof that
has no such statement, or omits one, gives no all-clear.
"""

from collections import defaultdict
from collections.abc import Iterable

from audit.declarations import UNCOPIED
from audit.exposure import Remains, quorums_in_copies
from keys.erasures.facts import Claim
from keys.receipts.signed import DELETED, STORED
from keys.receipts.signers import signer_of
from reshare.proofs.evidence import KeyEvidence
from reshare.proofs.findings import Remnant
from reshare.proofs.forgeries import Signers

Share = tuple[bytes, bytes]  # a generation and a party


class Coverage:
    """The statements of a key's holders about copies of their keystores.

    `erased` are the shares with a DELETED receipt, and `claims` has each share's newest valid claim by its signer.
    """

    def __init__(self, key: KeyEvidence, signers: Signers) -> None:
        self.erased: list[Share] = []
        self._storers = defaultdict[Share, set[str]](set)
        self._erasers = defaultdict[Share, set[str]](set)
        self._declarers = defaultdict[Share, set[str | None]](set)
        self._origins = {attempt.statement.gid_new: attempt.statement.old.gid for attempt in key.attempts.values()}
        self._replaced = {attempt.statement.old.gid for attempt in key.completed}
        self._read_receipts(key, signers)
        self.claims = defaultdict[Share, dict[str, Claim]](dict)
        bound = key.vertices()
        for claim in sorted(key.erasures or (), key=lambda claim: claim.at):
            share = _, party = bytes.fromhex(claim.gid), bytes.fromhex(claim.party)
            # Receipts without a vertex signature leave only the party's outcomes.
            vertices = self._storers[share] | self._erasers[share] or bound.get(party, set())
            if (signer := claim.signer()) is not None and signer in vertices:
                self.claims[share][signer] = claim

    def _read_receipts(self, key: KeyEvidence, signers: Signers) -> None:
        for attempt in key.attempts.values():
            for party, stated in attempt.parties.items():
                old, new = (attempt.statement.old.gid, party), (attempt.statement.gid_new, party)
                if stated.signed(DELETED):
                    self.erased.append(old)
                for receipt in (*stated.signed(DELETED), *stated.signed(STORED)):
                    if signers.is_unsigned(attempt, receipt):
                        continue
                    if (signer := signer_of(receipt)) is not None:
                        (self._erasers[old] if receipt.kind == DELETED else self._storers[new]).add(signer)
                    if receipt.kind == DELETED and receipt.body.get(UNCOPIED) is True:
                        self._declarers[old].add(signer)

    def is_declared(self, share: Share) -> bool:
        """Return whether a share's DELETED receipt says that the keystore is never copied."""
        return bool(self._declarers[share])

    def quorums(self, remnants: Iterable[Remnant]) -> list[Remains[Remnant]]:
        """Return the uncovered erasures of each generation that they could help to sign."""
        remnants = list(remnants)
        erased = (remnant for remnant in remnants if not remnant.exists and self._is_uncovered(remnant))
        return quorums_in_copies(erased, (remnant for remnant in remnants if remnant.exists))

    def _is_uncovered(self, remnant: Remnant) -> bool:
        """A party's receipt for its old share also covers its unused new shares of attempts to replace that one."""
        if remnant.kind == "automatic":
            return remnant.gid in self._replaced and not remnant.uncopied
        if remnant.kind == "parked":
            origin = self._origins.get(remnant.gid, remnant.gid)
        elif remnant.kind == "share" and remnant.gid in self._replaced:
            origin = remnant.gid
        else:
            return False
        share = remnant.gid, remnant.party
        claiming = {signer for signer, claim in self.claims[share].items() if claim.facts.snapshots.time}
        covering = self._declarers[origin, remnant.party] | claiming
        return not (covering and self._erasers[share] <= covering)
