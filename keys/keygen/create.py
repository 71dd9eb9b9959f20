"""The calls that create, rename and discard keys. Each new key gets a party identity of its own.

A worker creates the key, because the web process never opens the keystore.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from audit import services as audit
from keys.calls import operations
from keys.keygen import queries
from keys.models import KeyShare, ProtocolSession
from keys.selectors import keygen_id
from keys.shares.identities import identity_create
from keystore import keystore
from vertex.errors import ApiError
from vertex.requests import bound_request_id


@transaction.atomic
def key_create(*, operation_id: UUID) -> KeyShare | None:
    """Create a key and its party identity, and answer the pending call. The key gets its share later, from a protocol.

    Return None if the call has ended. If the user has too many keys without a share, fail the call and return None.
    """
    # The user is locked, so that simultaneous calls can't exceed the limit.
    found = queries.lock_pending_call_and_user(operation_id)
    if found is None:
        return None
    operation, user = found
    most = settings.VERTEX_MAX_UNUSED_KEYS
    if KeyShare.objects.filter(user=user, gid=None).count() >= most:
        text = f"this user already has {most} keys without a share: use one of them to generate or join a key"
        operations.finish(operation_id=operation.id, error=ApiError("too_many_unused_keys", text))
        return None
    arguments = operation.arguments or {"scheme": operation.action.partition(".")[0]}  # a stored call may have none
    share = KeyShare(
        user=user, scheme=arguments["scheme"], name=arguments.get("name", ""), policy_id=user.default_policy_id
    )
    with bound_request_id(operation.request_id), _with_identity(share):
        queries.insert_key_later(share)
        operations.finish(operation_id=operation.id, result={"key_id": str(share.id), "keygen_id": keygen_id(share)})
        _record_creation(share, operation.caller)
    return share


def key_store(share: KeyShare, *, actor: str) -> None:
    """Give an unsaved key a party identity, and store it in the caller's transaction. Called by workers."""
    with _with_identity(share):
        share.save(force_insert=True)
        _record_creation(share, actor)


@contextmanager
def _with_identity(share: KeyShare) -> Iterator[None]:
    share.identity = identity_create()
    try:
        yield
    except BaseException:  # the identity's row is rolled back, so destroy the data key that encrypted the identity
        keystore().keys.destroy(share.identity.data_key or "")
        raise


def _record_creation(share: KeyShare, actor: str) -> None:
    data = {"scheme": share.scheme, "name": share.name, "keygen_id": keygen_id(share)}
    audit.record(action="key.created", actor=actor, subject=str(share.id), data=data)


@transaction.atomic(savepoint=False)
def discard_unused(keys: QuerySet[KeyShare]) -> None:
    """Discard those of these keys that have neither a share nor a session. One that begins now waits for the locks."""
    unused = keys.filter(state=KeyShare.State.CREATED)
    ids = set(unused.select_for_update(of=("self",)).values_list("id", flat=True))
    ids -= set(ProtocolSession.objects.filter(share__in=ids, finished_at=None).values_list("share_id", flat=True))
    KeyShare.objects.filter(id__in=ids).update(state=KeyShare.State.DISCARDED, erased_at=Now())
    for share_id in sorted(ids):
        audit.record(action="key.expired", actor="system", subject=str(share_id), data={})


@transaction.atomic
def key_rename(*, share: KeyShare, name: str, actor: str) -> None:
    """Rename a key. Each reshare makes a new share of the same public key, and all these shares get the name."""
    same = KeyShare.objects.filter(user_id=share.user_id, scheme=share.scheme, public_key=share.public_key)
    rows = KeyShare.objects.filter(id=share.id) if share.public_key is None else same
    rows.update(name=name)
    audit.record(action="key.renamed", actor=actor, subject=str(share.id), data={"name": name, "before": share.title})
