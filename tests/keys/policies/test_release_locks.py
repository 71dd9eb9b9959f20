"""Tests of what must wait while a release holds a policy."""

import pytest
from django.db import OperationalError, connection, transaction

from keys.models import ApiUser, KeyShare
from keys.policies import attaching
from keys.policies.changes import lock_policy
from keys.policies.check import policy_check, use_permits
from tests.keys.policed import SIGN, key, policy_of, rule
from tests.life import in_parallel

__all__ = ["key"]
pytestmark = pytest.mark.django_db(transaction=True)


def release(share):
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
