"""The authentication of requests by the token in their `Authorization` header."""

from typing import cast

from rest_framework.authentication import BaseAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request

from keys.accounts.tokens import TokenPrincipal, access_denied, is_admin_token, principal_of, record_denial
from keys.models import ApiUser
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

    def token_in(self, request: Request) -> str:
        """Return the token that a request has, or empty text."""
        given: str = request.META.get("HTTP_AUTHORIZATION", "")
        return (given[7:] if given[:7].lower() == "bearer " else given).strip()

    def authenticate(self, request: Request) -> tuple[TokenPrincipal, None]:
        token = self.token_in(request)
        if token and (principal := principal_of(token)) is not None:
            return principal, None
        if is_admin_token(token):
            return TokenPrincipal(), None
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
