"""Tests of what must wait while a release holds its policies, its API key and its peers."""

from datetime import timedelta

import pytest
from django.db import OperationalError, connection, transaction
from django.utils import timezone

from keys import retention
from keys.accounts.issued import MADE_WITH
from keys.calls.caller import guard_token_later
from keys.models import ApiKey, ApiUser, KeyShare, PartyIdentity, Policy
from keys.policies import attaching
from keys.policies.callers import remove_caller
from keys.policies.changes import lock_policy
from keys.policies.check import policy_check, use_permits
from keys.users import api_key_revoke
from peers.services.suspending import peer_suspend
from peers.signing.queries import guard_peer_later
from tests.keys.policed import SIGN, key, policy_of, rule
from tests.life import in_parallel, start_blocked
from tests.peers.made import new_keys, new_peer

__all__ = ["key"]
pytestmark = pytest.mark.django_db(transaction=True)


PARTY = b"\3" * 32
CHANGES = {
    "policy": lambda share: transaction.atomic(lock_policy)(share.policy_id),
    "API key": lambda share: api_key_revoke(api_key=share.user.api_keys.get(revoked_at=None).public_id, actor="admin"),
    "peer": lambda share: peer_suspend(name="b", actor="admin"),
    "caller": lambda share: remove_caller(name="c", actor="admin"),
    "API key's maker": lambda share: retention.delete_expired(),
}


@pytest.fixture(autouse=True)
def peer(transactional_db):
    new_peer("b", new_keys()).parties.create(party=PARTY)


def release(share):
    guard_token_later(share.user.api_keys.get(revoked_at=None).public_id)
    guard_peer_later("b", PARTY, if_barred=AssertionError())
    use_permits([policy_check(share=KeyShare.objects.get(id=share.id), action="sign", fields=SIGN)])


def waits(work):
    """Return whether another thread's transaction would have to wait for a lock."""
    errors = []

    def run():
        try:
            with transaction.atomic():
                connection.cursor().execute("SET LOCAL lock_timeout = '200ms'")
                work()
        except OperationalError as error:
            errors.append(str(error))

    in_parallel([run])
    assert all("lock timeout" in error for error in errors)
    return bool(errors)


@pytest.mark.parametrize("is_default", [False, True], ids=["of the keys", "of their user"])
def test_release_holds_up_changes_of_its_policy_and_of_its_users_default(key, is_default):
    policy = policy_of(rule("rate", calls=10, seconds=86_400))
    if is_default:
        attaching.user_policy_set(user_id=key.user_id, policy_id=policy.id, actor="admin")
    else:
        KeyShare.objects.update(policy=policy)
    assert not waits(lambda: lock_policy(policy.id))
    with transaction.atomic():
        release(key)
        assert waits(lambda: ApiUser.objects.select_for_update().get(id=key.user_id))
        assert waits(lambda: lock_policy(policy.id))


@pytest.mark.parametrize("change", CHANGES)
def test_releases_of_two_keys_run_together_but_never_pass_a_waiting_change(key, change):
    policy = policy_of(rule("rate", calls=10, seconds=86_400))
    KeyShare.objects.update(policy=policy)
    Policy.objects.update(callers=["c"])
    ApiKey.objects.update(issued_to=MADE_WITH + "maker")
    ended = {"revoked_at": timezone.now() - timedelta(days=365), "issued_to": MADE_WITH + "first"}
    ApiKey.objects.create(user=key.user, public_id="maker", digest=bytes(32), **ended)
    identity = PartyIdentity.objects.create(public=b"\4" * 32)
    other = KeyShare.objects.create(user=key.user, identity=identity, scheme="ecdsa", policy=policy)
    with transaction.atomic():
        release(key)
        assert not waits(lambda: release(other))
        changed = start_blocked(lambda: CHANGES[change](other))
        assert waits(lambda: release(other))
    changed.result()
