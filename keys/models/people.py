"""Operators (people who log in to the console), API users (software), and their API keys."""

import uuid
from importlib import import_module

from django.conf import settings
from django.contrib.auth.models import AbstractUser
from django.contrib.sessions.backends.base import SessionBase
from django.contrib.sessions.base_session import AbstractBaseSession
from django.db import connection, models
from django.db.models import Q
from fido2.utils import websafe_encode

from keys.models.policies import Policy

EMERGENCY = "emergency"  # the group of the account that is for emergencies only


class Operator(AbstractUser):
    """A person who uses the console. Permissions come only from groups (`keys.accounts.operators.GROUPS`).

    `provider_id` names the person's account at the OpenID provider, as issuer and subject.
    """

    provider_id = models.CharField(max_length=512, null=True, blank=True, unique=True, editable=False)

    class Meta(AbstractUser.Meta):
        verbose_name = "operator"
        verbose_name_plural = "operators"

    def credentials(self) -> list[bytes]:
        """Return the operator's passkeys, as `audit.passkeys` needs them."""
        return [bytes(passkey.credential) for passkey in self.passkeys.all()]

    @property
    def confirms_with(self) -> str:
        """The way to confirm decisions: `passkey`, `password`, or empty if the operator must first add a passkey."""
        if self.passkeys.exists():
            return "passkey"
        return "password" if self.may_use_password and not settings.VERTEX_PASSKEYS else ""

    @property
    def may_use_password(self) -> bool:
        """True if the operator can sign in with a password. An emergency account always can."""
        return self.has_usable_password() and (settings.VERTEX_PASSWORDS or self.is_emergency)

    @property
    def may_sign_in(self) -> bool:
        """False if the operator is disabled, or has only a password although the settings forbid passwords.

        An emergency account may use its password in any case.
        """
        return self.is_active and (settings.VERTEX_PASSWORDS or self.provider_id is not None or self.is_emergency)

    def check_password(self, raw_password: str | None) -> bool:
        """Return the database connection to the pool, then check a password. The check takes long."""
        if not connection.in_atomic_block:
            connection.close()
        return super().check_password(raw_password)

    @property
    def is_emergency(self) -> bool:
        """True for the account that is for emergencies only."""
        return self.groups.filter(name=EMERGENCY).exists()


class Passkey(models.Model):
    """A passkey (WebAuthn) with which an operator signs in and confirms decisions.

    `credential`: its id and public key, as WebAuthn encodes them (attested credential data).
    """

    operator = models.ForeignKey(Operator, on_delete=models.CASCADE, related_name="passkeys")
    name = models.CharField(max_length=100)
    credential = models.BinaryField(unique=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)

    def __str__(self) -> str:
        return self.name

    @property
    def text(self) -> str:
        """The credential in base64url, as the event log shows it."""
        return websafe_encode(bytes(self.credential))


class ConsoleSession(AbstractBaseSession):
    """A session at the console. `session_key` is a hash of the cookie's value.

    `operator` is None while nobody has signed in.
    """

    operator = models.ForeignKey(Operator, null=True, on_delete=models.CASCADE, related_name="sessions")
    began_at = models.DateTimeField(null=True)
    address = models.CharField(max_length=64, default="")
    browser = models.CharField(max_length=200, default="")

    class Meta:
        verbose_name = "session at the console"
        verbose_name_plural = "sessions at the console"
        default_permissions = ("view",)

    def __str__(self) -> str:
        return f"{self.operator}, since {self.began_at:%Y-%m-%d %H:%M}" if self.began_at else str(self.operator)

    @classmethod
    def get_session_store_class(cls) -> type[SessionBase]:
        store: type[SessionBase] = import_module(settings.SESSION_ENGINE).SessionStore
        return store


class ApiUser(models.Model):
    """Software that calls this vertex. `owner` is the operator who created it, and can't approve its calls.

    A retired user has no API keys and gets no shares. Its row stays because the history of its former keys names it.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=200, unique=True)
    owner = models.ForeignKey(Operator, null=True, blank=True, on_delete=models.PROTECT, related_name="api_users")
    default_policy = models.ForeignKey(Policy, null=True, blank=True, on_delete=models.PROTECT)
    created_at = models.DateTimeField(auto_now_add=True)
    gave_up_keys = models.BooleanField(default=False, db_default=False, editable=False)  # to another user
    retired_at = models.DateTimeField(null=True, editable=False)

    class Meta:
        verbose_name = "API user"

    def __str__(self) -> str:
        return self.name

    @property
    def owner_name(self) -> str | None:
        """The owner's username."""
        return self.owner.username if self.owner else None


class ApiKey(models.Model):
    """A token of an API user or an operator. It is shown once, and only its hash is stored.

    The token is ``<public_id>_<secret>``, and ``digest`` is the SHA-256 of the whole token. ``scope`` limits an
    operator's token.
    """

    class Scope(models.TextChoices):
        READ = "read", "read only"
        PROTECT = "protect", "read, stop the vertex, reject and revoke"
        ACT = "act", "do all that I may do with a token"

    public_id = models.CharField(primary_key=True, max_length=16)
    digest = models.BinaryField(max_length=32)
    user = models.ForeignKey(ApiUser, null=True, blank=True, on_delete=models.CASCADE, related_name="api_keys")
    operator = models.ForeignKey(Operator, null=True, blank=True, on_delete=models.CASCADE, related_name="tokens")
    # The actor who made this token, or `key:<public id>` if it was made with another API key.
    issued_to = models.CharField(max_length=200, default="", blank=True)
    scope = models.CharField(max_length=7, choices=Scope.choices, default=Scope.ACT, db_default=Scope.ACT)
    created_at = models.DateTimeField(auto_now_add=True)
    revoked_at = models.DateTimeField(null=True, blank=True)
    # The unrevoked token to which its user has rotated this one. While set, this token's requests and webhooks go on.
    replaced_by = models.CharField(max_length=16, default="", db_default="", blank=True)
    expires_at = models.DateTimeField(null=True, blank=True)
    last_used_at = models.DateTimeField(null=True, blank=True)  # updated at most once a minute

    class Meta:
        verbose_name = "API key"
        constraints = [
            models.CheckConstraint(
                name="api_key_has_one_bearer",
                condition=Q(user__isnull=False, operator__isnull=True) | Q(user__isnull=True, operator__isnull=False),
            )
        ]

    def __str__(self) -> str:
        return self.public_id
