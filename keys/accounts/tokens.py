"""Authentication by API tokens. The token in the `Authorization` header is compared with the stored hashes."""

import hashlib
import hmac
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import cast

import structlog
from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now
from prometheus_client import Counter
from rest_framework.authentication import BaseAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request

from keys import clock
from keys.models import ApiKey, ApiUser, Operator
from vertex.auth import Kind
from vertex.errors import ApiError
from vertex.postgres.rows import fetch
from vertex.throttles import GuessThrottle

logger = structlog.get_logger(__name__)
access_denied = Counter("vertex_access_denied", "Requests with an unknown, revoked or missing token")

MAX_TOKEN = 256
PUBLIC_ID = 16  # number of hex digits in a token's public part, which ends before the `_`
USED_EVERY = timedelta(minutes=1)
# The condition in SQL under which a token is valid.
VALID = "revoked_at IS NULL AND (expires_at IS NULL OR expires_at > statement_timestamp())"
_TOKEN = f"""
    SELECT {{token}}, {{owner}}, clock_timestamp() FROM keys_apikey AS token
      LEFT JOIN keys_apiuser AS owner ON owner.id = token.user_id
     WHERE public_id = %s AND {VALID}
"""  # noqa: S608 - both parts are constants


@dataclass(frozen=True)
class TokenPrincipal:
    """The API user or operator who sent an accepted token.

    Both `user` and `operator` are None if the token is the admin token from the settings.
    """

    user: ApiUser | None = None
    operator: Operator | None = None
    token_id: str | None = None  # public part of the token
    scope: str = ApiKey.Scope.ACT
    time: datetime = field(default_factory=clock.now)  # the database's time at which the token was accepted
    is_authenticated = True

    @property
    def kind(self) -> Kind:
        """The kind of caller: `user`, `operator` or `admin`."""
        return "user" if self.user else "operator" if self.operator else "admin"

    @property
    def actor(self) -> str:
        """The name of the caller in the audit log, such as `user:<id>`."""
        if self.user:
            return f"user:{self.user.id}"
        return f"operator:{self.operator.username}" if self.operator else "admin"

    @property
    def pk(self) -> str:
        """The name of the caller in log lines. `ContractMiddleware` reads it from this attribute."""
        return self.actor

    def in_groups(self, names: frozenset[str]) -> bool:
        """Return whether the caller is an operator in one of these groups.

        The admin token counts as a member of every group. An API user is in no group.
        """
        if self.operator is None:
            return self.user is None
        return self.operator.groups.filter(name__in=names).exists()


def token_digest(token: str) -> bytes:
    """Return the stored hash of a token. SHA-256 suffices, because the secret part has 256 random bits."""
    return hashlib.sha256(token.encode()).digest()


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

    def authenticate(self, request: Request) -> tuple[TokenPrincipal, None]:
        given = request.META.get("HTTP_AUTHORIZATION", "")
        token = (given[7:] if given[:7].lower() == "bearer " else given).strip()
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
        access_denied.inc()
        logger.warning("access_denied", path=request.path, given=bool(token))
        raise AuthenticationFailed

    def authenticate_header(self, request: Request) -> str:
        return "Bearer"


def is_admin_token(token: str) -> bool:
    """Return whether a token is the admin token from the settings."""
    admin: str = settings.VERTEX_ADMIN_TOKEN
    return _well_formed(token) and bool(admin) and hmac.compare_digest(token_digest(token), token_digest(admin))


def principal_of(token: str) -> TokenPrincipal | None:
    """Return the user or operator to whom a token belongs, or None if the token is not valid now.

    Hashes are compared in constant time.
    """
    public_id = token.partition("_")[0]
    if not _well_formed(token) or len(public_id) != PUBLIC_ID:
        return None
    found = fetch(_TOKEN, [public_id], token=ApiKey, owner=ApiUser)
    if not found or not hmac.compare_digest(token_digest(token), bytes(found[0][0].digest)):
        return None
    [(row, user, time)] = found
    if row.operator is not None and not row.operator.may_sign_in:
        return None
    if row.last_used_at is None or time - row.last_used_at >= USED_EVERY:
        _record_use(row)
    return TokenPrincipal(user=user, operator=row.operator, token_id=row.public_id, scope=row.scope, time=time)


def _well_formed(token: str) -> bool:
    return 0 < len(token) <= MAX_TOKEN and token.isascii() and token.isprintable()


def _record_use(row: ApiKey) -> None:
    """Record when a token was used, at most once a minute even if many calls use it at the same time."""
    due = Q(last_used_at=None) | Q(last_used_at__lte=Now() - USED_EVERY)
    ApiKey.objects.filter(due, public_id=row.public_id).update(last_used_at=Now())
