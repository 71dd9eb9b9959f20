"""/wallets/transit: the part of Vault's API with which programs sign, such as those for Solana."""

from http import HTTPStatus
from typing import Any

from django.http import HttpRequest, HttpResponse, JsonResponse
from drf_spectacular.utils import extend_schema
from rest_framework.exceptions import AuthenticationFailed, NotAuthenticated
from rest_framework.parsers import BaseParser
from rest_framework.request import Request
from rest_framework.response import Response

from keys.shares.permissions import possible_errors
from keys.validation.requests import valid
from keys.views.authentication import TokenAuthentication, principal_in, user_in
from keys.views.base import UserView, perform_call
from keys.views.protocols import SIGN_REFUSALS
from peers.signing.cancelling import end_overdue_call, unfinished_error
from vertex.door import waiting_places
from vertex.errors import ApiError, with_err_type
from vertex.http import OneRendererNegotiation
from vertex.openapi import IDEMPOTENCY_KEY, refuses
from vertex.requests import request_id
from wallets.signing import Asker
from wallets.transit import keys, signatures
from wallets.views.authentication import AppRoleAuthentication, VaultAuthentication
from wallets.views.transit_serializers import (
    HASHES,
    TransitKeyAnswer,
    TransitLoginAnswer,
    TransitLoginSerializer,
    TransitSignAnswer,
    TransitSignSerializer,
)

_signs = extend_schema(request=TransitSignSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: TransitSignAnswer})
_logs_in = extend_schema(request=TransitLoginSerializer, responses={200: TransitLoginAnswer})
_NO_LEASE = {"lease_duration": 0, "renewable": False}


def _answer(**content: dict[str, Any]) -> Response:
    """Return `data` or `auth` with the fields that each answer of Vault has, because typed clients demand them."""
    return Response({"request_id": request_id(), "lease_id": "", **_NO_LEASE, **content})


def _with_errors(body: dict[str, Any]) -> dict[str, Any]:
    return body | {"errors": ["{err_type}: {err_msg}".format_map(body)]}


class AnyContentType(OneRendererNegotiation):
    """Negotiation that reads every body as JSON, as Vault does. Its examples with curl declare a form."""

    def select_parser(self, request: Request, parsers: list[BaseParser]) -> BaseParser:  # type: ignore[override]
        return parsers[0]


class TransitView(UserView):
    """A call of Vault's API. Vault takes POST and PUT alike, and its client for Go sends PUT."""

    authentication_classes: tuple[type[TokenAuthentication], ...] = (VaultAuthentication,)
    content_negotiation_class = AnyContentType
    http_method_names = ["get", "post", "put"]
    path_schemas = {
        "key": {"type": "string", "description": "The Ed25519 key's name, or its public key in base58 or hex."},
        "hash": {"type": "string", "description": "A value of `hash_algorithm`, such as `sha2-256`. It has no effect."},
    }
    place_of_token = "the X-Vault-Token header"  # noqa: S105

    def handle_exception(self, exc: Exception) -> Response:
        """Add `errors` to the API's error, because Vault's clients show only that."""
        if isinstance(exc, AuthenticationFailed | NotAuthenticated):
            exc = ApiError("access_denied", f"no valid API key was given: send it as {self.place_of_token}")
        response = super().handle_exception(exc)
        response.data = _with_errors(response.data)
        return response

    def with_retry_advice(self, body: Any) -> Any:
        """Put the advice into `errors` too."""
        return _with_errors(super().with_retry_advice(body)) if "errors" in body else body

    @staticmethod
    def busy_answer(request: HttpRequest, error: ApiError) -> HttpResponse:
        """Return the door's refusal, with `errors`."""
        answer = JsonResponse(_with_errors(error.body), status=error.status, headers=error.headers)
        return with_err_type(answer, error.err_type)


class TransitKeyView(TransitView):
    """GET /wallets/transit/v1/transit/keys/{key}"""

    @refuses("key_id_not_exists", *possible_errors("derive"))
    @extend_schema(responses=TransitKeyAnswer)
    def get(self, request: Request, key: str) -> Response:
        """Get an Ed25519 key in Vault Transit's format."""
        return _answer(data=keys.described(keys.key_named(user_in(request), key), key))


class TransitSignView(TransitView):
    """POST, PUT /wallets/transit/v1/transit/sign/{key}"""

    @refuses(*SIGN_REFUSALS)
    @_signs
    def post(self, request: Request, key: str, hash: str = "sha2-256") -> Response:
        """Sign with an Ed25519 key through the Vault Transit API."""
        message = valid(TransitSignSerializer, request.data)["input"]
        if hash not in HASHES:
            raise ApiError("bad_request_params", f"the path segment after the key must be one of {', '.join(HASHES)}")
        principal = principal_in(request)
        asker = Asker(user_in(request), principal.token_id or "", principal.time)
        with waiting_places.take(principal.actor):  # so that the door refuses a burst before any query
            share = keys.key_named(asker.user, key)
        asker.check_time()
        response = perform_call(
            request,
            action=f"{share.scheme}.sign",
            start=asker.call(share, {"msg": message.hex()}).start,
            cancel=end_overdue_call,
            unfinished=unfinished_error,
            preference=asker.preference,
        )
        if response.status_code == HTTPStatus.OK:
            return _answer(data=signatures.described(response.data))
        response.data = _with_errors(response.data)
        return response

    @refuses(*SIGN_REFUSALS)
    @_signs
    def put(self, request: Request, **path: Any) -> Response:
        """Sign with Vault Transit (alias of POST)."""
        return self.post(request, **path)


class Login(TransitView):
    """POST, PUT /wallets/transit/v1/auth/approle/login"""

    authentication_classes = (AppRoleAuthentication,)
    place_of_token = "secret_id"  # noqa: S105

    @_logs_in
    def post(self, request: Request) -> Response:
        """Log in with Vault AppRole. The vertex validates the API key, and returns it as the token."""
        token = valid(TransitLoginSerializer, request.data)["secret_id"]
        auth = {
            "client_token": token,
            "accessor": "",
            "entity_id": str(user_in(request).id),
            "token_type": "service",
            "orphan": True,
            "policies": [],
            "token_policies": [],
            "metadata": {},
        }
        return _answer(auth=auth | _NO_LEASE)

    @_logs_in
    def put(self, request: Request) -> Response:
        """Log in with Vault AppRole (alias of POST)."""
        return self.post(request)
