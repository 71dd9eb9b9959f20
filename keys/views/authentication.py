"""The authentication of requests by the token in their `Authorization` header."""

from collections.abc import Mapping
from typing import Any, cast

from rest_framework.authentication import BaseAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request

from keys.accounts.tokens import TokenPrincipal, access_denied, is_admin_token, principal_of, record_denial
from keys.models import ApiUser
from vertex import door
from vertex.errors import ApiError
from vertex.throttles import GuessThrottle


def principal_in(request: Request) -> TokenPrincipal:
    """Return the user or operator who sent an authenticated request."""
    return cast("TokenPrincipal", request.user)


def user_in(request: Request) -> ApiUser:
    """Return the API user who sent a request. The view must have the permission class `IsUser`."""
    user = principal_in(request).user
    if user is None:
        raise TypeError("this view needs the permission class IsUser")
    return user


class TokenAuthentication(BaseAuthentication):
    """Authentication by `Authorization: <token>`, with or without the prefix `Bearer `.

    After too many wrong tokens from one IP address, further wrong tokens get the error `too_many_requests` and no log
    line. Valid tokens from this address still work. Otherwise an attacker could lock out all callers behind the same
    proxy.
    """

    @classmethod
    def token_in_headers(cls, environ: Mapping[str, Any]) -> str:
        """Return the token in a request's headers, or empty text. `vertex.door` calls this too, in the event loop."""
        given: str = environ.get("HTTP_AUTHORIZATION", "")
        return (given[7:] if given[:7].lower() == "bearer " else given).strip()

    def token_in(self, request: Request) -> str:
        """Return the token that a request has, or empty text."""
        return self.token_in_headers(request.META)

    def authenticate(self, request: Request) -> tuple[TokenPrincipal, None]:
        token = self.token_in(request)
        principal = principal_of(token) or (TokenPrincipal() if is_admin_token(token) else None)
        if principal is not None:
            door.report_caller(principal.actor)
            return principal, None
        if token:
            guesses = GuessThrottle(request)
            if wait := guesses.wait():
                access_denied.inc()
                raise ApiError("too_many_requests", "too many unknown tokens from this address", retry_after=wait)
            guesses.record_wrong_token()
        record_denial(path=request.path, given=bool(token))
        raise AuthenticationFailed

    def authenticate_header(self, request: Request) -> str:
        return "Bearer"
