"""API tokens and the callers to which they belong. A given token is compared with the stored hashes."""

import hashlib
import hmac
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog
from django.conf import settings

from keys import clock
from keys.accounts import queries
from keys.models import ApiKey, ApiUser, Operator
from vertex.auth import Kind
from vertex.metrics import access_denied

logger = structlog.get_logger(__name__)

MAX_TOKEN = 256
PUBLIC_ID = 16  # number of hex digits in a token's public part, which ends before the `_`
USED_EVERY = timedelta(minutes=1)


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
    expires_at: datetime | None = None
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


def record_denial(*, path: str, given: bool) -> None:
    """Count and log a request without a valid token. ``given``: whether it had any token."""
    access_denied.inc()
    logger.warning("access_denied", path=path, given=given)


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
    found = queries.find_valid_token(public_id)
    if found is None or not hmac.compare_digest(token_digest(token), bytes(found[0].digest)):
        return None
    row, user, time = found
    if row.operator is not None and not row.operator.may_sign_in:
        return None
    if row.last_used_at is None or time - row.last_used_at >= USED_EVERY:
        queries.record_use(row.public_id, every=USED_EVERY)
    return TokenPrincipal(
        user=user, operator=row.operator, token_id=row.public_id, scope=row.scope, time=time, expires_at=row.expires_at
    )


def _well_formed(token: str) -> bool:
    return 0 < len(token) <= MAX_TOKEN and token.isascii() and token.isprintable()
