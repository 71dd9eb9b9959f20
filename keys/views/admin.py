"""/admin: API users, their API keys, and lists of all keys.

For existing clients, `revoke-api-key` accepts a whole token in the query and `list-all-system-keys` isn't paginated. A
proxy may log that token, but it is revoked by then.
"""

from collections import defaultdict
from dataclasses import asdict
from datetime import timedelta
from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys import clock, users
from keys.models import ApiKey, ApiUser, KeyShare
from keys.selectors import fields_of, public_key_hex, users_with_counts
from keys.serializers.answers import (
    ApiKeyListAnswer,
    IssuedKeyAnswer,
    KeysByUserAnswer,
    NewUserAnswer,
    RevocationAnswer,
    UserKeysAnswer,
    UserListAnswer,
)
from keys.serializers.people import (
    ApiKeysSerializer,
    CreateUserSerializer,
    GenerateKeySerializer,
    RevokeSerializer,
    UserSerializer,
)
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import AdminView, ReaderView, body_or_query, paged, run_call_now
from vertex.errors import get_or_refuse
from vertex.openapi import IDEMPOTENCY_KEY, Empty, refuses

# The names of the schemes in answers, as existing clients expect them.
_TYPES = {"ecdsa": "Ecdsa", "ed25519": "Ed25519", "bip340": "BIP340"}


class CreateUser(AdminView):
    """GET /admin/create-user"""

    @refuses("user_name_already_exists")
    @extend_schema(parameters=[CreateUserSerializer, IDEMPOTENCY_KEY], responses=NewUserAnswer)
    def get(self, request: Request) -> Response:
        """Create a user with a first API key. The key is shown only once. If an operator calls, that operator becomes
        the user's owner."""
        name = valid(CreateUserSerializer, request.query_params.dict())["name"]

        def make() -> tuple[dict[str, Any], dict[str, Any]]:
            user, token = users.user_create(
                name=name, owner=principal_in(request).operator, actor=principal_in(request).actor
            )
            return {"api_key": token, "user_id": str(user.id)}, {"user_id": str(user.id)}

        return run_call_now(request, action="create-user", make=make)


class GenerateApiKey(AdminView):
    """GET /admin/generate-api-key"""

    @refuses("user_id_not_exists", "policy_validation_failed")
    @extend_schema(parameters=[GenerateKeySerializer, IDEMPOTENCY_KEY], responses=IssuedKeyAnswer)
    def get(self, request: Request) -> Response:
        """Create another API key for a user. It is shown only once. Another operator must approve. Then retry with the
        same `Idempotency-Key`."""
        fields = valid(GenerateKeySerializer, request.query_params.dict())
        user_id, life = fields["user_id"], fields.get("expires_in")
        caller = principal_in(request)
        users.api_key_propose(user_id=user_id, actor=caller.actor, caller=caller.token_id or "")
        return make_api_key(request, "generate-api-key", user_id, life)


def make_api_key(request: Request, action: str, user_id: UUID, life: int | None) -> Response:
    """Make an API key that expires after `life` seconds, and answer with it.

    If a client repeats the call with the same Idempotency-Key, the answer doesn't contain the API key.
    """

    def make() -> tuple[dict[str, Any], dict[str, Any]]:
        ends = clock.now() + timedelta(seconds=life) if life is not None else None
        asks = principal_in(request)
        key, token = users.api_key_create(
            user_id=user_id, actor=asks.actor, caller=asks.token_id or "", expires_at=ends
        )
        public = {"user_id": str(user_id)} | ({"expires_at": key.expires_at.isoformat()} if key.expires_at else {})
        return {"api_key": token, **public}, public

    return run_call_now(request, action=action, make=make)


class ListUsers(ReaderView):
    """GET /admin/list-users"""

    @extend_schema(parameters=[PageSerializer], responses=UserListAnswer)
    def get(self, request: Request) -> Response:
        """List all users, oldest first."""
        return paged(request, users_with_counts(), _user)


class ListApiKeys(ReaderView):
    """GET /admin/list-api-keys"""

    @refuses("user_id_not_exists")
    @extend_schema(parameters=[ApiKeysSerializer], responses=ApiKeyListAnswer)
    def get(self, request: Request) -> Response:
        """List a user's API keys. Revoked and expired ones are included. Only the public part of each key is shown."""
        user = _user_named(valid(ApiKeysSerializer, request.query_params.dict())["user_id"])
        return paged(request, user.api_keys.all(), api_key_shown, serializer=ApiKeysSerializer, user_id=str(user.id))


def _user_named(user_id: UUID) -> ApiUser:
    return get_or_refuse(ApiUser.objects.all(), "user_id_not_exists", "there is no such user", id=user_id)


def _user(user: ApiUser) -> dict[str, Any]:
    return {
        "user_id": str(user.id),
        "name": user.name,
        "owner": user.owner_name,
        "keys": user.key_count,  # type: ignore[attr-defined]  # see users_counted
        "api_keys": user.api_key_count,  # type: ignore[attr-defined]
        "created_at": user.created_at,
        "retired_at": user.retired_at,
    }


def api_key_shown(key: ApiKey) -> dict[str, Any]:
    return {
        "api_key": key.public_id,
        "user_id": str(key.user_id),
        **fields_of(key, "created_at", "last_used_at", "expires_at", "revoked_at"),
    }


def revocation_shown(revocation: users.Revocation) -> dict[str, list[str]]:
    """Return a revocation as JSON, which is empty if no operation was pending."""
    return {name: list(map(str, ids)) for name, ids in asdict(revocation).items() if ids}


class RevokeApiKey(AdminView):
    """DELETE /admin/revoke-api-key"""

    @refuses("api_key_not_found")
    @extend_schema(parameters=[RevokeSerializer], request=RevokeSerializer, responses={200: RevocationAnswer})
    def delete(self, request: Request) -> Response:
        """Revoke an API key. The keys made with it are revoked too. Their pending requests and webhooks end.

        Fields may be in the body or the query. Name the key by its public part, because a whole token in a
        query can reach logs.
        """
        fields = valid(RevokeSerializer, body_or_query(request))
        revocation = users.api_key_revoke(
            api_key=fields["api_key"], user_id=fields.get("user_id"), actor=principal_in(request).actor
        )
        return Response(revocation_shown(revocation))


class DeleteUser(AdminView):
    """DELETE /admin/delete-user"""

    @refuses("user_id_not_exists", "user_has_associated_keys")
    @extend_schema(parameters=[UserSerializer], request=UserSerializer, responses={200: Empty})
    def delete(self, request: Request) -> Response:
        """Delete a user that has no key shares. Fields may be in the body or the query.

        A user that has had keys is retired instead, once its shares are erased or belong to other users. It loses its
        API keys, webhooks and name, but stays in the history of those keys.
        """
        users.user_delete(
            user_id=valid(UserSerializer, body_or_query(request))["user_id"], actor=principal_in(request).actor
        )
        return Response({})


_LISTED = ("scheme", "state", "public_key")  # the columns that `_line` needs; the sealed shares are not read


def _line(share: KeyShare) -> dict[str, Any]:
    return {
        "key_id": str(share.id),
        "key_type": "NotInititalizedYet" if share.state == KeyShare.State.CREATED else _TYPES[share.scheme],
        "state": share.state,
        "public_key": public_key_hex(share.scheme, share.public_key),
    }


class ListSystemKeys(ReaderView):
    """GET /admin/list-all-system-keys"""

    @extend_schema(responses=KeysByUserAnswer)
    def get(self, request: Request) -> Response:
        """List all keys, grouped by user. The response is not paginated."""
        by_user: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for share in KeyShare.objects.only("user_id", *_LISTED).order_by("created_at", "id").iterator():
            by_user[str(share.user_id)].append(_line(share))
        return Response({"keys_by_user": by_user})


class ListUserKeys(ReaderView):
    """GET /admin/list-all-user-keys"""

    @refuses("user_id_not_exists")
    @extend_schema(parameters=[UserSerializer], responses=UserKeysAnswer)
    def get(self, request: Request) -> Response:
        """List all keys of one user."""
        user = _user_named(valid(UserSerializer, request.query_params.dict())["user_id"])
        return Response({"keys": [_line(key) for key in user.shares.only(*_LISTED).order_by("created_at", "id")]})
