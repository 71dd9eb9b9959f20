"""Types of the commit rule (lifecycle.md): ballots, receipts, attempts, acceptor records, states, orders.

They are plain immutable values without signatures or keys. Build them only from verified data.
"""

from enum import StrEnum
from typing import NamedTuple


class Ballot(NamedTuple):
    """The rank of an attempt among all attempts to replace the same shares.

    `k` is compared first. Attempts that began without knowledge of each other may have the same `k`, and then `rid`
    decides.
    """

    k: int
    rid: bytes


class Kind(StrEnum):
    """Kinds of receipts, named after what they state."""

    STORED = "STORED"
    FAILED = "FAILED"
    CONFIRMED = "CONFIRMED"
    ABORTED = "ABORTED"
    PROMISED = "PROMISED"
    DELETED = "DELETED"
    COMPLETED = "COMPLETED"


VOTES = frozenset({Kind.CONFIRMED, Kind.ABORTED})
# Receipts of these kinds contain the attempt's digest. A receipt with another digest does not count.
DIGESTED = frozenset({Kind.STORED, Kind.CONFIRMED, Kind.DELETED})


class Mode(StrEnum):
    """The purpose of a PROMISED receipt: to deal a share, or to continue a committed attempt under a higher ballot."""

    DEALING = "dealing"
    CARRYING = "carrying"


class Receipt(NamedTuple):
    """The content of one verified receipt.

    `k` and `rid` are the ballot that the receipt is about. Only PROMISED has `mode` and `reported`, the last ballot
    that the signer had accepted.
    """

    kind: Kind
    party: bytes
    rid: bytes
    k: int
    digest: bytes | None = None
    mode: Mode | None = None
    reported: Ballot | None = None

    @property
    def ballot(self) -> Ballot:
        return Ballot(self.k, self.rid)


class Attempt(NamedTuple):
    """One attempt to replace the shares of one generation (`gid`).

    `digest` is the hash of the attempt's signed description, or None while this party does not know the description.
    `d` is the number of deletions that complete the attempt.
    """

    rid: bytes
    k: int
    gid: bytes
    digest: bytes | None
    old: tuple[bytes, ...]
    t: int
    new: tuple[bytes, ...]
    new_t: int
    d: int

    @property
    def ballot(self) -> Ballot:
        return Ballot(self.k, self.rid)

    @property
    def n(self) -> int:
        return len(self.old)

    @property
    def f(self) -> int:
        """The number of dishonest old parties that this attempt tolerates."""
        return self.d - (self.n - self.t + 1)

    @property
    def p(self) -> int:
        """The number of old parties that must sign PROMISED before this attempt may be proposed again."""
        return self.t + self.f


class Acceptor(NamedTuple):
    """The record of what one party has promised, voted and accepted for one generation of shares (`gid`).

    The record is in the keystore's journal before any receipt in it is sent, so that the party never contradicts
    itself. `issued` has the receipts that the party may have to send again. DELETED is not among them, because the
    party can make it again from `accepted` once the share is erased.

    `deleted` is True if the user deleted the share while it was active. `restored` is True if receipts of this party
    may be missing, because the keystore or the share was restored.
    """

    promised: Ballot | None = None
    accepted: Ballot | None = None
    certificate: tuple[Receipt, ...] = ()
    issued: frozenset[Receipt] = frozenset()
    deleted: bool = False
    restored: bool = False

    def vote(self, rid: bytes) -> Receipt | None:
        return next((r for r in self.issued if r.rid == rid and r.kind in VOTES), None)

    def has_issued(self, kind: Kind, rid: bytes) -> bool:
        return any(r.kind == kind and r.rid == rid for r in self.issued)


class Old(StrEnum):
    """States of the share that a reshare replaces."""

    ACTIVE = "active"
    RETIRING = "retiring"
    SUPERSEDED = "superseded"
    ERASED = "erased"


class New(StrEnum):
    """States of the share that a reshare makes."""

    CREATED = "created"
    QUARANTINED = "quarantined"
    ACTIVE = "active"
    PARKED = "parked"
    DISCARDED = "discarded"


class DeletionState(StrEnum):
    """States of a row in the deletion table. There is one row for each old party and attempt."""

    PENDING = "pending"
    CONFIRMED = "confirmed"
    ERASED = "erased"
    ABORTED = "aborted"


class Run(StrEnum):
    """Progress of the protocol at this party.

    HELLO: all hello messages have arrived. THROUGH: the protocol has succeeded here. FAILED: it has failed here.
    """

    HELLO = "hello"
    THROUGH = "through"
    FAILED = "failed"


class HolderStatus(StrEnum):
    """What this party knows about a holder's share. `reshare.possession.status` has the evidence for each."""

    LOST = "lost"
    PROVED = "proved"
    UNPAIRED = "pair_state_missing"  # it has proved its share, which signs once it is active and repaired
    SILENT = "silent"
    NOT_CHECKED = "not_checked"  # only in stored evidence for an erasure, whose signer did not ask this holder


class Holder(NamedTuple):
    """A party of the new quorum. `is_waived` is True if this vertex's operators go ahead despite its status."""

    status: HolderStatus
    is_waived: bool = False

    @property
    def passes(self) -> bool:
        """Whether its share counts towards the new threshold. A lost one never does."""
        if self.status == HolderStatus.SILENT:
            return self.is_waived
        return self.status in (HolderStatus.PROVED, HolderStatus.UNPAIRED)

    @property
    def holds_vote(self) -> bool:
        """Whether a confirmation waits for it."""
        return not self.is_waived and (not self.passes or self.status == HolderStatus.UNPAIRED)


class Deadline(StrEnum):
    """Time limits from the configuration. They start when this party has finished the hello round."""

    STORE_BY = "store_by"
    VOTE_BY = "vote_by"


class OrderKind(StrEnum):
    """Orders that an operator, a policy or the share's user can give."""

    CONFIRM = "confirm"
    ABORT = "abort"
    ERASE = "erase"
    SUPERSEDE = "supersede"
    CARRY = "carry"
    DROP = "drop"
    DELETE = "delete"
    AGREE = "agree"
    OVERRIDE = "override"


class Order(NamedTuple):
    """An order that is in force.

    `rid` names the attempt. For SUPERSEDE, this is the new attempt that may replace a hung one. DELETE and AGREE are
    about no single attempt, so their `rid` is empty.
    """

    kind: OrderKind
    rid: bytes = b""
