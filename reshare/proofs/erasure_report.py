"""The part of a report about memory and snapshots. It has only claims, so it never affects the verdict."""

from collections import defaultdict
from collections.abc import Iterator

from keys.erasures.facts import NO_STATEMENT, Claim, Fact
from keys.receipts.signed import DELETED, STORED
from keys.receipts.signers import signer_of
from reshare.proofs.evidence import KeyEvidence
from reshare.proofs.forgeries import Signers
from reshare.proofs.key_report import KeyReport
from reshare.proofs.words import Block, claimed, short

_COLUMNS = ("Holder", "Generation", "Gone from memory", "Gone from disk snapshots", "Basis")
_EXPLANATION = (
    "An erased share can remain in a worker's memory, and in snapshots of the keystore that were made earlier."
)
_WITHOUT_TIME = {"pending": "not yet", "not_covered": "not guaranteed"}
_Share = tuple[bytes, bytes]  # a generation and a party


def erasure_blocks(report: KeyReport) -> Iterator[Block]:
    """Yield the table of a key's erased shares, unless the proof has no `erasures`."""
    if report.key.erasures is None:
        return
    vertices, erased = _signers(report.key)
    newest = defaultdict[_Share, dict[str, Claim]](dict, {share: {} for share in erased})
    for claim in sorted(report.key.erasures, key=lambda claim: claim.at):
        share = bytes.fromhex(claim.gid), bytes.fromhex(claim.party)
        if claim.signature is None:
            newest[share][claimed("the writer's own record")] = claim
        elif claim.signer() in vertices[share]:
            newest[share]["the holder's claim, signed by its vertex"] = claim
    rows = []
    for (gid, party), claims in newest.items():
        about = report.names.of(party), short(gid)
        for basis, claim in claims.items():
            rows.append((*about, _since(claim.facts.memory), _since(claim.facts.snapshots), basis))
        if not claims:
            rows.append((*about, "unknown", "unknown", NO_STATEMENT))
    if rows:
        yield Block(f"Key {report.title}: memory and snapshots", (_EXPLANATION,), _COLUMNS, tuple(rows))


def _since(fact: Fact) -> str:
    return claimed(_WITHOUT_TIME.get(fact.state, str(fact)))


def _signers(key: KeyEvidence) -> tuple[defaultdict[_Share, set[str]], list[_Share]]:
    """Return the digits of the vertices that stored or erased each share, and the shares that have a DELETED."""
    signers, vertices, erased = Signers(key), defaultdict[_Share, set[str]](set), []
    for attempt in key.attempts.values():
        gids = {DELETED: attempt.statement.old.gid, STORED: attempt.statement.gid_new}
        for party, stated in attempt.parties.items():
            for receipt in (*stated.signed(DELETED), *stated.signed(STORED)):
                if not signers.is_unsigned(attempt, receipt) and (signer := signer_of(receipt)):
                    vertices[gids[receipt.kind], party].add(signer)
            if stated.signed(DELETED):
                erased.append((gids[DELETED], party))
    return vertices, erased
