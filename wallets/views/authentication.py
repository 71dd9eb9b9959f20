"""The ways in which wallets send an API key."""

from base64 import b64decode

from rest_framework.request import Request

from keys.views.authentication import TokenAuthentication


class WalletAuthentication(TokenAuthentication):
    """Authentication that also takes the token as the password of Basic, with any user name, as in a wallet's URL."""

    def token_in(self, request: Request) -> str:
        token = super().token_in(request)
        if token[:6].lower() != "basic ":
            return token
        try:
            return b64decode(token[6:].strip(), validate=True).decode().partition(":")[2] or token
        except ValueError:
            return token
