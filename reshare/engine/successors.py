"""The new party with which a vertex replaces its own old one in a move.

To the protocol it is a joining party. But the company stays, so the new share gets the owner, name and policy of the
old one, and ignores the rules that other holders pass on. Spending counts belong to the policy's rules and the public
key, so they continue.
"""

from keys.models import KeyShare
from reshare.models import Reshare


def successor_of(old: KeyShare) -> KeyShare:
    """Return the unsaved key of the new party. It has no name yet, because programs find keys by their names."""
    return KeyShare(user_id=old.user_id, policy_id=old.policy_id, scheme=old.scheme, generation=old.generation + 1)


def replaced_share(row: Reshare, *, lock: bool = False) -> KeyShare | None:
    """Return the old share whose place this attempt's party takes, or None if it is no such party.

    With `lock`, a change of the old share either precedes `store_inherited`, or changes the new share too.
    """
    new = row.new_share
    if row.role != Reshare.Role.JOINING or row.moved_id is None or new is None or new.generation == 1:
        return None
    shares = KeyShare.objects.filter(moves=row.moved_id).exclude(id=new.id).defer("sealed_share")
    return (shares.select_for_update(of=("self",), no_key=True) if lock else shares).first()


def inherit(new: KeyShare, old: KeyShare) -> None:
    """Give a new share what it keeps of the old one, without saving it."""
    new.user_id, new.policy_id, new.name = old.user_id, old.policy_id, old.title
    new.received_policies = old.received_policies


def store_inherited(new: KeyShare, old: KeyShare) -> None:
    """Do `inherit` for a share that has just been stored. The old one may have changed since it was sealed."""
    inherit(new, old)
    new.save(update_fields=["user", "policy", "name", "received_policies"])
