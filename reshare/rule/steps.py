"""Steps that make up the transitions of the commit rule. Each is durable and can safely be repeated.

If the executor dies between two steps, the transition table later finds those that are left.
"""

from typing import NamedTuple

from reshare.rule.types import Acceptor, DeletionState, New, Old, Receipt


class Journal(NamedTuple):
    """The step that replaces the acceptor record in the keystore's journal.

    It fails if the record has changed since the View was read.
    """

    record: Acceptor


class Database(NamedTuple):
    """The step that changes this party's database rows and records an audit event, in one transaction.

    Each field has the new state of one row, or None if that row stays as it is. A row is changed only if its present
    state permits that.
    """

    old: Old | None = None
    new: tuple[bytes, New] | None = None
    deletion: tuple[bytes, DeletionState] | None = None


class Seal(NamedTuple):
    """The step that stores a new share in the keystore: its data key and the sealed share.

    If the share is stored already, it is kept.
    """

    rid: bytes


class Prove(NamedTuple):
    """The step that reads the new share back from the keystore and proves that this party has it.

    The STORED receipt contains the proof.
    """

    rid: bytes


class Erase(NamedTuple):
    """The step that erases the old share of generation `gid`.

    Its data key is destroyed and its ciphertext set to null.
    """

    gid: bytes


class Verify(NamedTuple):
    """The step that checks that the erased share of generation `gid` can't be opened any more.

    A failure stops the transition before the share's state becomes `erased`.
    """

    gid: bytes


class Drop(NamedTuple):
    """The step that deletes the new share of attempt `rid`, and checks that its data key and ciphertext are gone."""

    rid: bytes


class Send(NamedTuple):
    """The step that signs a receipt, stores it and sends it to the other parties. It can safely be repeated."""

    receipt: Receipt


Step = Journal | Database | Seal | Prove | Erase | Verify | Drop | Send

# The states from which each new state may be reached. A guarded UPDATE changes nothing if the row is in another state.
OLD_FROM = {
    Old.ACTIVE: (Old.RETIRING,),
    Old.RETIRING: (Old.ACTIVE,),
    Old.SUPERSEDED: (Old.ACTIVE, Old.RETIRING),
    Old.ERASED: (Old.ACTIVE, Old.RETIRING, Old.SUPERSEDED),
}
NEW_FROM = {
    New.QUARANTINED: (New.CREATED,),
    New.ACTIVE: (New.QUARANTINED, New.PARKED),
    New.PARKED: (New.QUARANTINED,),
    New.DISCARDED: (New.CREATED, New.QUARANTINED, New.PARKED, New.ACTIVE),
}
