"""/api-keys: a user's own API keys."""

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys import users
from keys.serializers.answers import ApiKeyListAnswer, IssuedKeyAnswer, RevocationAnswer
from keys.serializers.people import OwnKeySerializer, RevokeSerializer
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.admin import api_key_shown, make_api_key, revocation_shown
from keys.views.authentication import principal_in, user_in
from keys.views.base import ApiView, paged
from vertex.auth import IsUser
from vertex.openapi import IDEMPOTENCY_KEY, refuses


class ApiKeys(ApiView):
    """GET, POST /api-keys"""

    permission_classes = (IsUser,)

    @extend_schema(parameters=[PageSerializer], responses=ApiKeyListAnswer)
    def get(self, request: Request) -> Response:
        """List the caller's API keys. Revoked and expired ones are included. Only the public part of each is shown."""
        return paged(request, user_in(request).api_keys.all(), api_key_shown)

    @extend_schema(request=OwnKeySerializer, parameters=[IDEMPOTENCY_KEY], responses={200: IssuedKeyAnswer})
    def post(self, request: Request) -> Response:
        """Create another API key for the caller. It is shown only once, and expires with the calling key at the latest.
        If somebody else has seen the old key, use the new one to revoke it."""
        life = valid(OwnKeySerializer, request.data).get("expires_in")
        return make_api_key(request, "api-key", user_in(request).id, life)


class OwnApiKey(ApiView):
    """DELETE /api-keys/{api_key}"""

    permission_classes = (IsUser,)

    @refuses("api_key_not_found")
    @extend_schema(responses={200: RevocationAnswer})
    def delete(self, request: Request, api_key: str) -> Response:
        """Revoke one of the caller's API keys. Name it by its public part.

        Keys that were made with it are revoked too, except the one that makes this call. Their pending requests
        and webhooks end. But if a newer key makes this call, those of the named key go on. If that key has leaked,
        check `kept_operations` and your webhooks.
        """
        user, named = user_in(request), valid(RevokeSerializer, {"api_key": api_key})["api_key"]
        asks = principal_in(request).token_id or ""
        revocation = users.api_key_revoke(api_key=named, user_id=user.id, actor=f"user:{user.id}", caller=asks)
        return Response(revocation_shown(revocation))
