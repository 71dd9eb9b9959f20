"""The ways in which wallets send an API key."""

from base64 import b64decode
from collections.abc import Mapping
from typing import Any, cast

from rest_framework.request import Request

from keys.views.authentication import TokenAuthentication


class WalletAuthentication(TokenAuthentication):
    """Authentication that also takes the token as the password of Basic, with any user name, as in a wallet's URL."""

    @classmethod
    def token_in_headers(cls, environ: Mapping[str, Any]) -> str:
        token = super().token_in_headers(environ)
        if token[:6].lower() != "basic ":
            return token
        try:
            return b64decode(token[6:].strip(), validate=True).decode().partition(":")[2] or token
        except ValueError:
            return token


class VaultAuthentication(TokenAuthentication):
    """Authentication that also takes the token from `X-Vault-Token`. As in Vault, that header has precedence."""

    @classmethod
    def token_in_headers(cls, environ: Mapping[str, Any]) -> str:
        return str(environ.get("HTTP_X_VAULT_TOKEN", "")).strip() or super().token_in_headers(environ)


class AppRoleAuthentication(TokenAuthentication):
    """Authentication by `secret_id` in the body. Headers are ignored, because a client may still send an old token."""

    @classmethod
    def token_in_headers(cls, environ: Mapping[str, Any]) -> str:
        return ""

    def token_in(self, request: Request) -> str:
        secret = cast("dict[str, object]", request.data).get("secret_id")
        return secret.strip() if isinstance(secret, str) else ""
