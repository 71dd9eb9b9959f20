"""The gaps that a proof reveals: reshares that it lacks, although it refers to them or to their generations.

A key's complete reshares must form one chain, and the chain must include each generation that the file names.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from mpc.kit.header import Header
from reshare.proofs.evidence import KeyEvidence
from reshare.proofs.words import ReportNames, claimed, short


@dataclass(frozen=True)
class Gap:
    """Something that a file `lacks`, in words. The vertices of `parties` know it.

    `is_out_of_scope`: it is no part of the history that the file covers, so it only causes a warning.
    """

    lacks: str
    parties: Collection[bytes] = ()
    is_out_of_scope: bool = False


def gaps_in(key: KeyEvidence, names: ReportNames) -> list[Gap]:
    """Return the gaps in the evidence about a key."""
    gaps = list(_named_reshares(key))
    if key.attempts:  # without any, the key has not moved
        gaps += [*_broken_chain(key), *_named_generations(key), *_named_parties(key, names)]
    return gaps


def advice_about(gaps: Collection[Gap], names: ReportNames) -> str:
    """Return the sentences that say what is missing, and from which vertices to get it."""
    parties = {party for gap in gaps for party in gap.parties}
    source = f"another holder's proof (one of {names.listed(parties)})" if parties else "another holder's proof"
    lacks = " ".join(f"The file lacks {gap.lacks}." for gap in gaps)
    return f"{lacks} Get {source} covering the key's full history, and concatenate the files."


def _used_generations(key: KeyEvidence) -> dict[bytes, tuple[bytes, ...]]:
    """Return the parties of each generation that has dealt, or that a complete reshare has made. The newest is last."""
    found = {}
    for attempt in sorted(key.attempts.values(), key=lambda attempt: attempt.time):
        about = attempt.statement
        found[about.old.gid] = about.old.identities
        if attempt.is_complete:
            found[about.gid_new] = about.new_identities
    return found


def _broken_chain(key: KeyEvidence) -> Iterator[Gap]:
    """Yield each generation without a complete reshare, except the present one."""
    used, replaced = _used_generations(key), {attempt.statement.old.gid for attempt in key.completed}
    called_old = {bytes.fromhex(holding.gid) for holding in key.held if holding.is_old and holding.kind != "parked"}
    remaining = [gid for gid in used if gid not in replaced]
    for gid in remaining:
        if gid != remaining[-1] or gid in called_old:
            yield Gap(f"the reshare that replaced generation {short(gid)}", used[gid])


def _named_reshares(key: KeyEvidence) -> Iterator[Gap]:
    described = {attempt.statement.rid.hex() for attempt in key.attempts.values()}
    for rid in sorted(key.named_reshares - described - key.undealt.keys()):
        yield Gap(f"the reshare {rid[:12]}, which it names")
    for rid, line in key.undealt.items():
        if rid not in described and not line.is_given_up:
            yield Gap(f"the signed description of the reshare {rid[:12]}, which is {claimed(line.state)}")


def _named_generations(key: KeyEvidence) -> Iterator[Gap]:
    """Yield the generations that only declarations, the ledger or kits name."""
    used = _used_generations(key).keys()
    dealt = used | {attempt.statement.gid_new for attempt in key.attempts.values()}
    dealt |= set(map(bytes.fromhex, key.undealt))  # the ledger has their new shares under the attempt's id
    holdings: list[tuple[bytes, str, bytes]] = [
        (declaration.gid, declaration.kind, declaration.party) for declaration in key.declarations
    ]
    holdings += [(bytes.fromhex(holding.gid), holding.kind, bytes.fromhex(holding.party)) for holding in key.held]
    named: dict[bytes, set[bytes]] = {}
    for gid, kind, party in holdings:
        if gid not in (dealt if kind in ("parked", "stolen") else used):
            named.setdefault(gid, set()).add(party)
    standing = {bytes.fromhex(holding.gid) for holding in key.held if holding.is_old or holding.lost_at}
    held = {bytes.fromhex(holding.gid) for holding in key.held}
    moves = (attempt.statement for attempt in key.completed)
    has_joined = any(key.writers.intersection(about.new_identities).difference(about.old.identities) for about in moves)
    for gid, parties in sorted(named.items()):
        # A joiner's proof without `reshares` has the declarations that it inherited, but not their reshares.
        is_inherited = not key.lists_reshares and has_joined and gid not in held
        lacks = f"the reshares of generation {short(gid)}, which its ledger names"
        yield Gap(lacks, parties, is_out_of_scope=is_inherited or (key.is_excerpt and gid not in standing))
    for kit in key.kits.values():
        if kit.gid not in used:
            lacks = f"the reshares of generation {short(kit.gid)}, which made the recovery kit {short(kit.id)}"
            yield Gap(lacks, kit.parties, is_out_of_scope=key.is_excerpt or _joined_after(key, kit))


def _joined_after(key: KeyEvidence, kit: Header) -> bool:
    """Return whether the writers joined the key after this kit was made. A reshare names the kits made before it."""
    later = [attempt.statement.old.identities for attempt in key.completed if kit.id in attempt.statement.kits]
    return bool(key.writers) and any(key.writers.isdisjoint((*kit.parties, *old)) for old in later)


def _named_parties(key: KeyEvidence, names: ReportNames) -> Iterator[Gap]:
    known = {party for attempt in key.attempts.values() for party in attempt.parties}
    known |= {party for kit in key.kits.values() for party in kit.parties}
    known |= {declaration.party for declaration in key.declarations} | {
        bytes.fromhex(holding.party) for holding in key.held
    }
    if strangers := key.named_parties - known:
        yield Gap(f"the reshares in which {names.listed(strangers)} took part")
