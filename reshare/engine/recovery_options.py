"""Recovery options that operators see when an attempt hangs: start another reshare, or propose the attempt again.

The commit rule does not use them. It decides itself which steps are allowed.
"""

from dataclasses import asdict, dataclass
from typing import Any

from reshare.evidence.counting import attempt_of, held_rule_receipts
from reshare.models import Reshare
from reshare.possession.old_quorum import old_quorum_now
from reshare.rule import facts as reading
from reshare.rule.facts import Facts
from reshare.rule.types import Attempt, Kind, Mode, Receipt


@dataclass(frozen=True, slots=True)
class SupersedeOption:
    """The option to start another reshare that supersedes a hung attempt.

    `open` means that operators can choose this option now, `ordered` that they have chosen it. `holding` is the number
    of old parties that still have their old shares, as far as this vertex knows. `needed` is the minimum for another
    reshare.
    """

    open: bool
    ordered: bool
    holding: int
    needed: int


@dataclass(frozen=True, slots=True)
class CarryOption:
    """The option to propose a committed attempt again, under a higher ballot.

    `open` and `ordered` are as in SupersedeOption. The latest proposal has the number `k`. `promised` parties have
    agreed to it, and `needed` must agree. If the parties have accepted a newer attempt, that one must be proposed
    instead. Its `rid` (hex) is in `instead`.
    """

    open: bool
    ordered: bool
    k: int | None
    promised: int
    needed: int
    instead: str | None


@dataclass(frozen=True, slots=True)
class RecoveryOptions:
    """The two ways in which operators can continue after one hung attempt."""

    supersede: SupersedeOption
    carry: CarryOption

    def to_data(self) -> dict[str, Any]:
        """Return the options as a dict for the API."""
        return asdict(self)


def options_for(row: Reshare) -> RecoveryOptions | None:
    """Return the recovery options of an attempt whose outcome is open. Return None for any other attempt."""
    if row.rid is None or row.state not in Reshare.OPEN:
        return None
    rows = Reshare.objects.filter(identity_id=row.identity_id, gid=row.gid, rid__isnull=False).select_related(
        "identity"
    )
    attempts = {bytes(attempt_row.rid or b""): attempt_of(attempt_row) for attempt_row in rows}
    receipts = [
        receipt for attempt_row in rows for receipt in held_rule_receipts(bytes(attempt_row.rid or b""), attempt_row)
    ]
    lost = old_quorum_now(row).lost
    return options_from_receipts(attempts[bytes(row.rid)], tuple(attempts.values()), receipts, set(row.orders), lost)


def options_from_receipts(
    attempt: Attempt,
    attempts: tuple[Attempt, ...],
    receipts: list[Receipt],
    orders: set[str],
    lost: frozenset[bytes] = frozenset(),
) -> RecoveryOptions:
    """Return the recovery options of `attempt`, given all attempts to replace the same shares and their receipts.

    `lost` are the old parties whose shares are known to be gone.
    """
    facts = reading.count(attempts, receipts)
    gone = lost | {receipt.party for receipt in receipts if receipt.kind == Kind.DELETED}
    needed = reading.promises_needed(attempts)
    holding = len(set(attempt.old) - gone)
    supersede = SupersedeOption(not facts.complete and holding >= needed, "supersede" in orders, holding, needed)
    return RecoveryOptions(supersede, _carry_option(attempt, attempts, receipts, facts, "carry" in orders))


def _carry_option(
    attempt: Attempt, attempts: tuple[Attempt, ...], receipts: list[Receipt], facts: Facts, ordered: bool
) -> CarryOption:
    carrying = [receipt for receipt in receipts if receipt.mode == Mode.CARRYING and receipt.party in attempt.old]
    ballot = max((receipt.ballot for receipt in carrying if receipt.rid == attempt.rid), default=None)
    promises = [receipt for receipt in carrying if receipt.ballot == ballot]
    counted = reading.highest_reported(promises, reading.reports_needed(attempts))
    other = counted is not None and counted.rid != attempt.rid
    return CarryOption(
        open=attempt.rid in facts.committed and not facts.complete and not other,
        ordered=ordered,
        k=ballot.k if ballot is not None else None,
        promised=len({receipt.party for receipt in promises}),
        needed=reading.promises_needed(attempts),
        instead=counted.rid.hex() if counted is not None and other else None,
    )
