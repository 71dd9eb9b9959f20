"""Helpers for tests of the grant `callers`: peers, policies that name them, and their calls."""

from typing import Any

from django.db import transaction

from audit.models import Decision
from keys.models import KeyShare, Policy, Rule
from keys.policies import attaching, editing
from keys.policies.check import Denied, Permit, denials_recorded, policy_check, use_permits
from peers.models import Peer
from tests.keys.policed import SIGN


def new_peers(*names: str) -> None:
    for name in names:
        Peer.objects.get_or_create(name=name, identity_key=name, letter_key=name.encode().ljust(32))


def policy_for(*callers: str, rules: tuple[Rule, ...] = (), waiver: bool = False, name: str = "p") -> Policy:
    """Create these peers, and a policy that has them as callers."""
    new_peers(*callers)
    ids = [each.id for each in rules]
    return editing.policy_create(name=name, rules=ids, callers=callers, callers_sign_anything=waiver, actor="admin")


def attach(key: KeyShare, policy: Policy, *, default: bool = False) -> None:
    """Attach a policy to a key, or make it the default policy of the key's user."""
    if default:
        attaching.user_policy_set(user_id=key.user_id, policy_id=policy.id, actor="admin")
    else:
        attaching.key_policy_set(key_id=key.id, policy_id=policy.id, actor="admin")
    Decision.objects.filter(kind__startswith="policy_of_").delete()  # so that tests see only decisions about calls
    key.refresh_from_db()
    key.user.refresh_from_db()


def denial(key: KeyShare, peer: str = "", not_after: int | None = None, **changed: Any) -> Denied | None:
    """Ask for a signature, store the permit as a session does, and use it. Return the refusal, or None."""
    try:
        permit = policy_check(share=key, action="sign", fields=SIGN | changed, peer=peer, not_after=not_after)
        with denials_recorded(), transaction.atomic():
            use_permits([Permit.from_data(key, permit.to_data())])
    except Denied as denied:
        return denied
    return None


def allowed(key: KeyShare, *peers: str) -> list[str]:
    """Return those of these callers whose call passes. The empty name stands for the key's user."""
    return [peer for peer in peers if denial(key, peer) is None]
