"""Changes of API users and their API keys. A new token is returned once, and only its hash is stored."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Coalesce, Collate, Now
from django.utils import timezone
from vertex_input.characters import name_fault, plain_spaces

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from keys import clock
from keys.accounts.issued import MADE_WITH
from keys.accounts.queries import lock_api_keys_of
from keys.accounts.tokens import token_digest
from keys.models import ApiKey, ApiUser, KeyShare, Operation, Operator, WebhookEndpoint
from keys.notifications.webhooks.endpoints import endpoints_disable
from keys.policies.waiting import end_sessions_of_token
from keys.signals import user_retired
from keys.validation.fields import MAX_NAME
from keys.validation.name_forms import insert_named, shortened
from vertex.errors import ApiError, get_or_refuse
from vertex.locks import locked_fairly

MAX_OWN_KEYS = 1000  # maximum number of API keys that a user has made, including revoked ones until they are deleted
_GONE = (KeyShare.State.ERASED, KeyShare.State.DISCARDED)


@transaction.atomic
def user_create(*, name: str | None, owner: Operator | None, actor: str) -> tuple[ApiUser, str]:
    """Create an API user with a first API key.

    Return (user, token). If `name` is empty, the user's id becomes its name.
    """
    name = plain_spaces(name or "")
    if fault := name_fault(name):
        raise ApiError("bad_request_params", f"the name {fault}")
    user = ApiUser(owner=owner)
    user.name = name or str(user.id)
    if not insert_named(user):
        raise ApiError("user_name_already_exists", "another user has this name")
    key, token = _issue(user=user, issued_to=actor)
    data = {"name": user.name, "owner": user.owner_name, "api_key": key.public_id}
    audit.record(action="user.created", actor=actor, subject=str(user.id), data=data)
    return user, token


def user_without_key(*, name: str, actor: str) -> ApiUser:
    """Create an API user that only owns keys, in the caller's transaction. Nobody gets an API key for it."""
    user, created = ApiUser.objects.get_or_create(name=name)
    if not created:
        raise ApiError("bad_request_params", "a user with the owner's name was just created: review the details again")
    data = {"name": user.name, "owner": None, "api_key": None}
    audit.record(action="user.created", actor=actor, subject=str(user.id), data=data)
    return user


class NewApiKey(DecisionKind):
    """The decision to make another API key for a user.

    Two people decide even if the user has no shares yet, because the API key also signs with those that it gets later.
    """

    name = "api_key"
    is_used_by_a_call = True
    title = "Make an API key for this user"
    meaning = "The requester is shown the API key once, and can then sign with all keys that this user has or gets."
    done = "The requester can now create the API key by repeating the same request or console action."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        user, caller = _locked(UUID(subject)), arguments.get("caller")
        shares = user.shares.exclude(state__in=_GONE).count()
        where = f"to the holder of API key {caller}" if caller else "at the console"
        statement = {"user": user.name, "keys": shares, "shown": where}
        return Question(statement, user.id, audit.owner_actors(user.owner_name))


def api_key_propose(*, user_id: UUID, actor: str, caller: str = "") -> None:
    """Propose an API key. Raise ApiError until a second operator has approved it.

    Call this before `api_key_create`, in a transaction of its own, so that a roll-back can't delete the proposal.
    `caller` is the public part of the token that makes the call, or empty at the console.
    """
    with transaction.atomic():
        _locked(user_id)
        if _valid_decision(user_id, actor, caller) is not None:
            return
        waiting = audit.open_proposal(kind=NewApiKey.name, subject=str(user_id))
        if waiting is None or (waiting.asked_by, waiting.arguments.get("caller", "")) != (actor, caller):
            waiting = _decide(user_id, actor, caller)
    if waiting.state == Decision.State.PROPOSED:
        text = f"another operator must approve decision {waiting.id}; then retry the request"
        raise ApiError("policy_validation_failed", text, decision_id=waiting.id)


@transaction.atomic
def api_key_create(
    *, user_id: UUID, actor: str, caller: str = "", expires_at: datetime | None = None
) -> tuple[ApiKey, str]:
    """Make another API key for a user. Return (key, token).

    If the user makes the call with an API key (`caller`), the new key expires no later than that key. Anybody else
    needs a decision of two people.
    """
    lock_api_keys_of(user_id)  # so that `caller` can't be revoked meanwhile
    user, issued_to = _locked(user_id), actor
    if actor == f"user:{user_id}":
        if user.api_keys.filter(issued_to__startswith=MADE_WITH).count() >= MAX_OWN_KEYS:
            text = (
                f"you have already created {MAX_OWN_KEYS} API keys: use one of them. Revoked keys count until they "
                "are deleted automatically"
            )
            raise ApiError("bad_request_params", text)
        valid = user.api_keys.filter(revoked_at=None)
        maker = get_or_refuse(valid, "access_denied", "the API key used for this request was revoked", public_id=caller)
        expires_at = min((end for end in (expires_at, maker.expires_at) if end is not None), default=None)
        issued_to = MADE_WITH + caller
    else:
        decision = _valid_decision(user_id, actor, caller) or _decide(user_id, actor, caller)
        if not audit.use_decision(decision, actor=actor):
            raise ApiError("policy_validation_failed", "another operator must approve this API key")
    key, token = _issue(user=user, expires_at=expires_at, issued_to=issued_to)
    data = {"api_key": key.public_id, "expires_at": expires_at.isoformat() if expires_at else None}
    audit.record(action="api_key.created", actor=actor, subject=str(user.id), data=data)
    return key, token


def _locked(user_id: UUID) -> ApiUser:
    users = ApiUser.objects.select_for_update(of=("self",)).select_related("owner").filter(retired_at=None)
    return get_or_refuse(users, "user_id_not_exists", "there is no such user, or it is retired", id=user_id)


def _decide(user_id: UUID, actor: str, caller: str) -> Decision:
    arguments = {"caller": caller}
    return audit.decide(kind=NewApiKey.name, subject=str(user_id), answer=OperatorAnswer(actor), arguments=arguments)


def _valid_decision(user_id: UUID, actor: str, caller: str) -> Decision | None:
    """Return the decision that allows `actor` to make an API key now, or None if there is none.

    The decision is valid only for the token (`caller`) with which the API key was proposed.
    """
    last = audit.last_decision(kind=NewApiKey.name, subject=str(user_id))
    life = timedelta(seconds=settings.VERTEX_APPROVAL_LIFE)
    if last is None or last.state != Decision.State.TAKEN or last.asked_by != actor:
        return None
    if last.arguments.get("caller", "") != caller:
        return None
    return last if last.decided_at is not None and clock.now() < last.decided_at + life else None


@transaction.atomic
def operator_token_create(
    *, operator: Operator, actor: str, scope: str = ApiKey.Scope.ACT, expires_at: datetime | None = None
) -> str:
    """Make a token for an operator's own automation, and return it."""
    key, token = _issue(operator=operator, issued_to=actor, scope=scope, expires_at=expires_at)
    data = {"api_key": key.public_id, "scope": scope, "expires_at": expires_at.isoformat() if expires_at else None}
    audit.record(action="operator_token.created", actor=actor, subject=f"operator:{operator.username}", data=data)
    return token


def _issue(
    *,
    user: ApiUser | None = None,
    operator: Operator | None = None,
    expires_at: datetime | None = None,
    scope: str = ApiKey.Scope.ACT,
    issued_to: str,
) -> tuple[ApiKey, str]:
    public_id = secrets.token_hex(8)
    token = f"{public_id}_{secrets.token_urlsafe(32)}"
    key = ApiKey(
        public_id=public_id, digest=token_digest(token), expires_at=expires_at, issued_to=issued_to, scope=scope
    )
    key.user, key.operator = user, operator
    key.save(force_insert=True)
    return key, token


@dataclass(frozen=True)
class Revocation:
    """The pending operations that a revocation ends, unless they have already taken effect, and those that it keeps."""

    ended_operations: list[UUID]
    kept_operations: list[UUID]


@transaction.atomic
def api_key_revoke(*, api_key: str, user_id: UUID | None = None, actor: str, caller: str = "") -> Revocation:
    """Revoke a token and all tokens that were made with it. `api_key`: the token, or its public part (before the `_`).

    The token that makes this call (`caller`) stays valid even if it was made with the revoked one. So a user can
    make a new token with the old one, then revoke the old one with the new one. Such a rotation keeps the old token's
    pending requests and webhooks until the new one is revoked. Any other revocation ends them.
    """
    key = _revocable(api_key, user_id)
    if key.user_id is not None:  # an operator's token makes no further ones
        lock_api_keys_of(key.user_id)
    owner = f"operator:{key.operator.username}" if key.operator is not None else str(key.user_id)
    family = _with_descendants([key.public_id], sparing=caller)
    lock_against_releases(Q(public_id__in=family) | Q(replaced_by__in=family))
    revoked = list(ApiKey.objects.filter(public_id__in=family, revoked_at=None).values_list("public_id", flat=True))
    is_rotation = ApiKey.objects.filter(public_id=caller, revoked_at=None, created_at__gt=key.created_at).exists()
    kept = _with_replaced([key.public_id]) if is_rotation and key.public_id in revoked else []
    ended = [public_id for public_id in _with_replaced(revoked) if public_id not in kept]
    ApiKey.objects.filter(public_id__in=revoked).update(revoked_at=timezone.now())
    ApiKey.objects.filter(public_id__in=kept).update(replaced_by=caller)
    ApiKey.objects.filter(public_id__in=ended).update(replaced_by="")
    WebhookEndpoint.objects.filter(token__in=kept).update(token=caller)  # a webhook outlives a revoked token's row
    with audit.recorded_last():  # write events last, as signing does, to avoid deadlocks
        for public_id in sorted(revoked, key=family.index):
            audit.record(action="api_key.revoked", actor=actor, subject=public_id, data={"owner": owner})
        for public_id in ended:
            end_sessions_of_token(public_id)
        endpoints_disable(WebhookEndpoint.objects.filter(token__in=ended), actor=actor)
    return Revocation(ended_operations=_pending_operations(ended), kept_operations=_pending_operations(kept))


def operations_ended_by_revoking(public_ids: list[str]) -> list[UUID]:
    """Return the pending operations that would end if an operator revoked these tokens now, the oldest first."""
    valid = ApiKey.objects.filter(revoked_at=None).values_list("public_id", flat=True)
    family = _with_descendants(list(valid.filter(public_id__in=public_ids)))
    return _pending_operations(_with_replaced(list(valid.filter(public_id__in=family))))


def _revocable(api_key: str, user_id: UUID | None) -> ApiKey:
    """Return the token that `api_key_revoke` is asked to revoke. Raise ApiError if it is unknown or revoked."""
    public_id, _, secret = api_key.partition("_")
    keys = ApiKey.objects.filter(public_id=public_id)
    if secret:
        keys = keys.filter(digest=token_digest(api_key))
    if user_id is not None:
        keys = keys.filter(user_id=user_id)
    key = get_or_refuse(keys, "api_key_not_found", "there is no such API key")
    if key.revoked_at is not None:
        text = f"this API key was already revoked at {key.revoked_at:%Y-%m-%d %H:%M} UTC"
        if key.replaced_by:
            text += f", and replaced by {key.replaced_by}. Its requests and webhooks go on until that key is revoked"
        raise ApiError("api_key_not_found", text)
    return key


def _with_descendants(public_ids: list[str], *, sparing: str = "") -> list[str]:
    """Return these tokens, and all that were made with them, except `sparing` and those that were made with it."""
    family = list(public_ids)
    for member_id in family:  # the loop also visits the ids that it appends
        made = ApiKey.objects.filter(issued_to=MADE_WITH + member_id).exclude(public_id=sparing)
        family += made.values_list("public_id", flat=True)
    return family


def _with_replaced(public_ids: list[str]) -> list[str]:
    """Return these tokens, and the tokens that they have replaced in rotations."""
    return [*public_ids, *ApiKey.objects.filter(replaced_by__in=public_ids).values_list("public_id", flat=True)]


def _pending_operations(public_ids: list[str]) -> list[UUID]:
    pending = Operation.objects.filter(token__in=public_ids, state=Operation.State.PENDING, parent=None)
    return list(pending.order_by("created_at").values_list("id", flat=True))


def lock_against_releases(condition: Q) -> None:
    """Lock some API keys of one user for a change, in the order in which a release locks those of its calls."""
    list(locked_fairly(ApiKey, no_key=True).filter(condition).order_by(Collate("public_id", "C")))


@transaction.atomic
def user_delete(*, user_id: UUID, actor: str) -> None:
    """Delete a user and its API keys, or retire it if it has had keys. Raise ApiError if it still has a share."""
    lock_api_keys_of(user_id)
    user = _locked(user_id)
    if user.shares.exclude(state__in=_GONE).exists():
        text = "this user still owns key shares: delete them, or have two operators change their owner"
        raise ApiError("user_has_associated_keys", text)
    if user.gave_up_keys or user.shares.exists():
        _retire(user, actor)
        return
    user.delete()
    audit.record(action="user.deleted", actor=actor, subject=str(user_id), data={"name": user.name})


@audit.recorded_last()
def _retire(user: ApiUser, actor: str) -> None:
    """End all access of a locked user, and free its name. Its shares, reshares and payments stay in the history."""
    audit.record(action="user.retired", actor=actor, subject=str(user.id), data={"name": user.name})
    suffix = f" (retired {user.id.hex[:8]})"
    user.name, user.retired_at = shortened(user.name, MAX_NAME - len(suffix)) + suffix, timezone.now()
    user.save(update_fields=["name", "retired_at"])
    user.api_keys.update(revoked_at=Coalesce("revoked_at", Now()), replaced_by="")
    user.api_keys.update(replaced_by="")
    endpoints_disable(user.webhooks.all(), actor=actor)
    user_retired.send(sender=ApiUser, user=user, actor=actor)
