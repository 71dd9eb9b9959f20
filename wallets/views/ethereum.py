"""/wallets/ethereum: JSON-RPC for Ethereum's wallets and libraries."""

import re
from functools import cached_property
from typing import Any

from django.http import HttpRequest, HttpResponse, JsonResponse
from drf_spectacular.utils import OpenApiResponse, extend_schema
from rest_framework.exceptions import AuthenticationFailed, NotAuthenticated, ParseError
from rest_framework.request import Request
from rest_framework.response import Response

from keys.views.authentication import principal_in, user_in
from keys.views.base import UserView
from keys.views.preferences import preference_in
from vertex.door import waiting_places
from vertex.errors import NO_CHAIN_ID, ApiError, with_err_type
from vertex.http import parse_strictly
from vertex.openapi import IDEMPOTENCY_KEY
from wallets import json_rpc
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.methods import Methods
from wallets.ethereum.payments.finding import Payer
from wallets.signing import Asker
from wallets.views.authentication import WalletAuthentication

_CHAIN_ID = "[1-9][0-9]{0,17}"
_CALL = {
    "type": "object",
    "properties": {
        "jsonrpc": {"type": "string", "description": "The protocol version, `2.0`."},
        "id": {"type": ["number", "string"], "description": "Your ID for the call. It must be present."},
        "method": {"type": "string", "description": "A method of docs/reference/wallets.md, such as `eth_accounts`."},
        "params": {"type": ["array", "null"], "items": {}, "description": "The method's positional parameters."},
    },
}
_REPLY = {
    "type": "object",
    "properties": {
        "jsonrpc": {"type": "string", "description": "Always `2.0`."},
        "id": {"type": ["number", "string", "null"], "description": "The call's ID, or null if it had no valid one."},
        "result": {"description": "The method's result, if it succeeded."},
        "error": {
            "type": "object",
            "additionalProperties": {},
            "description": "`code` and `message`, if the call failed. The vertex's own errors have `data.err_type`.",
        },
    },
    "required": ["jsonrpc", "id"],
}


def _one_or_batch(message: dict[str, Any]) -> dict[str, Any]:
    return {"oneOf": [message, {"type": "array", "items": message}]}


_described = extend_schema(
    request={"application/json": _one_or_batch(_CALL)},
    parameters=[IDEMPOTENCY_KEY],
    responses={200: OpenApiResponse(_one_or_batch(_REPLY), description="The result or error of each call")},
)


def _response(answers: json_rpc.Json | list[json_rpc.Json]) -> Response:
    return with_err_type(Response(answers), json_rpc.first_err_type(answers))


def _parsed(body: bytes) -> Any:
    try:
        return parse_strictly(body)
    except ParseError as error:
        return json_rpc.invalid(str(error.detail), json_rpc.PARSE_ERROR)


class JsonRpcView(UserView):
    """POST /wallets/ethereum/{chain_id}"""

    authentication_classes = (WalletAuthentication,)
    path_schemas = {
        "chain_id": {"type": "string", "pattern": f"^{_CHAIN_ID}$", "description": "Ethereum chain ID, in decimal."}
    }
    challenges = False  # whether a 401 has WWW-Authenticate
    geth = False
    _is_authenticated = False

    @_described
    def post(self, request: Request, chain_id: str) -> Response:
        """Call an Ethereum JSON-RPC method. You can also send the API key as the Basic authentication password."""
        if not re.fullmatch(_CHAIN_ID, chain_id):
            raise ApiError("bad_request_params", NO_CHAIN_ID)
        if isinstance(self._body, Exception):
            raise self._body
        principal = principal_in(request)
        asker = Asker(user_in(request), principal.token_id or "", principal.time)
        key = request.META.get("HTTP_IDEMPOTENCY_KEY")
        paying = asker if key is None else asker.outlasting(preference_in(request).wait)
        methods = Methods(ChainClient(int(chain_id), asker), Payer(paying, key), geth=self.geth)
        with waiting_places.take(principal.actor):
            return _response(json_rpc.answer(self._body, methods.call))

    @cached_property
    def _body(self) -> Any:
        """The request's JSON, or the error for a body that is none."""
        if self.request.content_type.partition(";")[0].strip().lower() not in ("", "application/json"):
            return json_rpc.invalid("send the header Content-Type: application/json")
        return _parsed(self.request.body)

    @staticmethod
    def busy_answer(request: HttpRequest, error: ApiError) -> HttpResponse:
        """Return the door's refusal as the error of each call."""
        answers = json_rpc.refuse(_parsed(request.body), error)
        if "HTTP_IDEMPOTENCY_KEY" in request.META:
            answers = json_rpc.with_retry_advice(answers)
        return with_err_type(JsonResponse(answers, safe=False, headers=error.headers), error.err_type)

    def with_retry_advice(self, body: Any) -> Any:
        """Handle both forms of errors, because those before authentication are not JSON-RPC."""
        return json_rpc.with_retry_advice(body) if self._is_authenticated else super().with_retry_advice(body)

    def perform_authentication(self, request: Request) -> None:
        super().perform_authentication(request)
        self._is_authenticated = True

    def handle_exception(self, exc: Exception) -> Response:
        """Answer with HTTP 200 after authentication, because some libraries would show only the status."""
        if self._is_authenticated and self.request.method == "POST":
            return _response(json_rpc.refuse(self._body, exc))
        if isinstance(exc, AuthenticationFailed | NotAuthenticated):
            exc = ApiError("access_denied", "no valid API key was given: write the URL as https://any:<API key>@host/…")
        response = super().handle_exception(exc)
        del response["WWW-Authenticate"]  # a browser would ask for a password, and then send it for any page
        return response


class EthereumAsGeth(JsonRpcView):
    """POST /wallets/ethereum/{chain_id}/geth"""

    geth = True

    @_described
    def post(self, request: Request, chain_id: str) -> Response:
        """Call an Ethereum JSON-RPC method in Geth's dialect.

        `eth_signTransaction` returns `{raw, tx}`, as web3.py expects.
        """
        return super().post(request, chain_id)
