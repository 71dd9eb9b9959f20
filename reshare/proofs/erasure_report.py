"""The table of a report that shows when each erased share left memory and copies of its keystore."""

from collections import defaultdict
from collections.abc import Iterator

from keys.erasures.facts import NO_STATEMENT, ErasureFacts, Fact
from reshare.proofs.key_report import KeyReport
from reshare.proofs.keystore_copies import Share
from reshare.proofs.words import Block, claimed, short

_COLUMNS = ("Holder", "Generation", "Gone from memory", "Gone from disk snapshots", "Basis")
_EXPLANATION = (
    "An erased share can remain in a worker's memory, and in snapshots of the keystore that were made earlier."
)
_WITHOUT_TIME = {"pending": "not yet", "not_covered": "not guaranteed"}


def erasure_blocks(report: KeyReport) -> Iterator[Block]:
    """Yield the table of a key's erased shares, unless the proof has no `erasures`."""
    if report.key.erasures is None:
        return
    coverage = report.coverage
    records = defaultdict[Share, list[ErasureFacts]](list, {share: [] for share in coverage.erased})
    for claim in sorted(report.key.erasures, key=lambda claim: claim.at):
        share = bytes.fromhex(claim.gid), bytes.fromhex(claim.party)
        if claim.signature is None:
            records[share] = [claim.facts]
        elif coverage.claims[share]:
            records.setdefault(share, [])
    rows = []
    for share, unsigned in records.items():
        about = report.names.of(share[1]), short(share[0])
        signed = [claim.facts for claim in coverage.claims[share].values()]
        found = [(facts, "the holder's claim, signed by its vertex") for facts in signed]
        found += [(facts, claimed("the writer's own record")) for facts in unsigned if facts not in signed]
        rows += [(*about, _since(facts.memory), _since(facts.snapshots), basis) for facts, basis in found]
        if not found and coverage.is_declared(share):
            rows.append((*about, "unknown", claimed("never copied"), "the holder's receipt for the erasure"))
        elif not found:
            rows.append((*about, "unknown", "unknown", NO_STATEMENT))
    if rows:
        yield Block(f"Key {report.title}: memory and snapshots", (_EXPLANATION,), _COLUMNS, tuple(rows))


def _since(fact: Fact) -> str:
    return claimed(_WITHOUT_TIME.get(fact.state, str(fact)))
