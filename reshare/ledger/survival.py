"""The losses that a key survives, and what it can still do after those that were recorded or reported."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import dataclass
from enum import StrEnum
from itertools import accumulate
from typing import NamedTuple

from audit.losses import lost_among
from audit.models import Holding
from keys.models import KeyShare, Scheme
from mpc.identity import encode_keygen_id


class Condition(StrEnum):
    """The things that the remaining parties can do with a key, from the best case to the worst."""

    WORKS = "works"
    NEEDS_RESHARE = "needs_reshare"  # a restored ECDSA share signs only after a reshare
    SIGNS_ONLY = "signs_only"
    NEEDS_RECOVERY = "needs_recovery"
    LOST = "lost"


class Survival(NamedTuple):
    """The number of further vertices that a key may lose, whichever they are: `by_shares`, and `lost_vertices` in all.

    `backups` counts the parties whose present share has a backup. Fewer than t of them help only their own vertices.
    In `parties`, `recorded_lost` and `missing`, the parties that are known to be at one vertex count once. `missing`
    counts the vertices that report a share as missing, unless they are in `recorded_lost`.
    """

    parties: int
    by_shares: int
    backups: int
    by_kit: bool
    lost_vertices: int
    recorded_lost: int
    condition: Condition
    after_next_loss: Condition
    missing: int = 0


@dataclass(frozen=True)
class _Quorum:
    """A key's present quorum. `backed_up` are the parties with a backup, and `unpaired` those that can't sign yet."""

    size: int
    threshold: int
    backed_up: Set[bytes]
    unpaired: Set[bytes]
    by_kit: bool

    def condition(self, left: Set[bytes]) -> Condition:
        """Return the key's condition if only these parties have their shares."""
        signs = len(left - self.unpaired) >= self.threshold
        if len(left) >= max(self.threshold, self.size - self.threshold + 1):
            return Condition.WORKS if signs else Condition.NEEDS_RESHARE
        if signs:
            return Condition.SIGNS_ONLY
        is_recoverable = self.by_kit or len(left | self.backed_up) >= self.threshold
        return Condition.NEEDS_RECOVERY if is_recoverable else Condition.LOST


def survival_of(
    share: KeyShare,
    rows: Collection[Holding],
    names: Mapping[str, str],
    *,
    by_kit: bool,
    missing: Set[bytes] = frozenset(),
) -> Survival:
    """Return the survival of a present share's key.

    `rows` are the holdings of the share's generation, and `names` the verified names by keygen id. `missing` are
    the parties that report their share as missing.
    """
    parties, threshold = set(map(bytes.fromhex, share.parties)), share.threshold or 0
    usable = [row for row in rows if not row.is_written_off and row.stated_at is None and not row.dispute]
    backed_up = {bytes(row.party) for row in rows if row.is_usable_backup}
    restored = {bytes(row.party) for row in usable if row.kind == Holding.Kind.RESTORED}
    quorum = _Quorum(len(parties), threshold, backed_up, restored if share.scheme == Scheme.ECDSA else set(), by_kit)
    left, vertices = parties - lost_among(rows), defaultdict[str | bytes, set[bytes]](set)
    for party in parties:
        vertices[names.get(encode_keygen_id(party), party)] |= {party} & left
    not_lost = [held for held in vertices.values() if held]
    left, remaining = left - missing, [held - missing for held in not_lost if held - missing]
    with_backups = _tolerated((held - backed_up for held in remaining), len(left | backed_up) - threshold)
    after = (quorum.condition(left - held) for held in remaining)
    return Survival(
        parties=len(vertices),
        by_shares=_tolerated(remaining, len(left) - threshold),
        backups=len(backed_up),
        by_kit=by_kit,
        lost_vertices=len(remaining) if by_kit else with_backups,
        recorded_lost=len(vertices) - len(not_lost),
        condition=quorum.condition(left),
        after_next_loss=max(after, key=list(Condition).index, default=quorum.condition(left)),
        missing=sum(1 for held in not_lost if held & missing),
    )


def _tolerated(vertices: Iterable[Set[bytes]], spare: int) -> int:
    """Return how many of these vertices have at most `spare` parties together, whichever they are."""
    return sum(1 for lost in accumulate(sorted(map(len, vertices), reverse=True)) if lost <= spare)
