"""Signing in to the console: with a password or the OpenID provider, and then with a passkey if the operator has one.

Wrong passwords are limited by address and by name. A browser in which the operator has signed in before has a
limit of its own. So an attacker's guesses can't lock the operator out.
"""

import secrets
from threading import BoundedSemaphore
from typing import Any

from django.conf import settings
from django.contrib.auth import login
from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from unfold.forms import AuthenticationForm

from audit import passkeys
from keys.accounts.sessions import IDLE
from keys.models import Operator
from vertex.throttles import KNOWN, KNOWN_FOR, TooManyPasswords, password_attempt

PASSKEY_URL = "/console/login/passkey/"
BACKEND = "django.contrib.auth.backends.ModelBackend"
_hashing = BoundedSemaphore(4)  # limits simultaneous password checks, because each takes half a second of CPU
_WAITING = "vertex_waiting"  # session entry for an operator who must still use a passkey


class SignInForm(AuthenticationForm):
    """The form with name and password."""

    def clean(self) -> dict[str, Any]:
        if not _hashing.acquire(blocking=False):
            raise ValidationError("Too many people are signing in right now. Try again.")
        try:
            with password_attempt(self.request, self.cleaned_data.get("username", "")) as attempt:
                cleaned = super().clean()  # raises ValidationError for a wrong password
                attempt.is_wrong = False
                return cleaned
        except TooManyPasswords as error:
            raise ValidationError(str(error)) from error
        finally:
            _hashing.release()

    def confirm_login_allowed(self, user: Operator) -> None:
        super().confirm_login_allowed(user)
        if not user.may_use_password:
            raise ValidationError("You can't sign in with a password here. Use your organisation's account.")


def sign_in(request: HttpRequest, operator: Operator, *, next_url: str) -> HttpResponse:
    """Begin the operator's session. If the operator has a passkey, ask for it first."""
    if operator.passkeys.exists():
        request.session[_WAITING] = [operator.pk, secrets.token_hex(32), next_url]
        request.session.set_expiry(IDLE)
        return HttpResponseRedirect(PASSKEY_URL)
    return _begin(request, operator, next_url)


def waiting_operator(request: HttpRequest) -> Operator | None:
    """Return the operator who must still use a passkey to complete this sign-in, or None."""
    waiting = request.session.get(_WAITING)
    return Operator.objects.filter(pk=waiting[0], is_active=True).first() if waiting else None


def passkey_question(request: HttpRequest, operator: Operator, origin: str) -> dict[str, Any]:
    """Return the WebAuthn request that the operator's passkey must sign to complete the sign-in."""
    return passkeys.question(origin, operator.credentials(), bytes.fromhex(request.session[_WAITING][1]))


def sign_in_with_passkey(request: HttpRequest, operator: Operator, origin: str, answer: str) -> HttpResponse:
    """Begin the operator's session if `answer` has a passkey's signature. Otherwise raise `audit.passkeys.Refused`."""
    _, challenge, next_url = request.session[_WAITING]
    passkeys.answered(origin, operator.credentials(), bytes.fromhex(challenge), answer)
    del request.session[_WAITING]
    return _begin(request, operator, next_url)


def _begin(request: HttpRequest, operator: Operator, next_url: str) -> HttpResponse:
    login(request, operator, backend=BACKEND)
    response = HttpResponseRedirect(next_url)
    response.set_signed_cookie(
        KNOWN,
        f"{secrets.token_hex(8)}/{operator.username}",
        salt=KNOWN,
        max_age=KNOWN_FOR,
        secure=settings.SESSION_COOKIE_SECURE,
        httponly=True,
        samesite="Lax",
    )
    return response
