"""The console page on which operators manage their passkeys, tokens, password, OpenID account and mail address."""

import json
import re
from datetime import timedelta
from typing import Any, cast

from django import forms
from django.conf import settings
from django.contrib import admin, messages
from django.contrib.auth.views import PasswordChangeView
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils import timezone
from fido2.utils import websafe_decode, websafe_encode
from unfold.forms import AdminOwnPasswordChangeForm

from audit import passkey_proofs, passkeys
from console.pages.people import token_page
from console.toolkit.forms.decision import actor_of, origin_of
from console.toolkit.forms.fresh import fresh_number, use_number
from keys import users
from keys.accounts.operators import passkey_add, passkey_remove, password_changed
from keys.accounts.sessions import signed_in_recently, stored_key
from keys.models import ApiKey, Operator, Passkey, Recipient
from keys.notifications.messages.recipients import address_set, recipient_test
from vertex.errors import ApiError
from vertex.throttles import TooManyPasswords, password_attempt

MAX_DAYS = 90
REMOVED = "passkey.removed"
_STATE, _ADDED = "vertex_new_passkey", "vertex_added_passkey"


class TokenForm(forms.Form):
    """The form for a new token: what the token allows, and for how many days."""

    scope = forms.ChoiceField(choices=ApiKey.Scope.choices, initial=ApiKey.Scope.READ)
    days = forms.IntegerField(min_value=1, max_value=MAX_DAYS, initial=30)


class PasskeyForm(forms.Form):
    """A new passkey: its name, and the browser's answer as JSON."""

    name = forms.CharField(max_length=100)
    passkey = forms.CharField(max_length=65_536)


def account_page(request: HttpRequest) -> HttpResponse:
    """Show how this operator signs in, and handle changes.

    Changes are possible only shortly after signing in. So nobody can make a token or a passkey with a stolen session.
    """
    operator = cast("Operator", request.user)
    recent = signed_in_recently(request)
    if request.method == "POST":
        if not recent:
            messages.error(request, "Nothing was changed. Sign in again, then make the change within five minutes.")
            return HttpResponseRedirect(_sign_in_again())
        if "email" in request.POST:
            return _change_address(request, operator)
        if "scope" in request.POST:
            return _make_token(request, operator)
        try:
            return _change_passkeys(request, operator) or HttpResponseRedirect(request.path)
        except passkeys.Refused as error:
            messages.error(request, f"Your passkeys were not changed: {error}.")
            return HttpResponseRedirect(request.path)
    context = {
        **admin.site.each_context(request),
        "title": "Your account",
        "operator": operator,
        "recent": recent,
        "sign_in_again": _sign_in_again(),
        "provider": settings.VERTEX_OIDC_URL,
        "mailbox": Recipient.objects.filter(operator=operator).first(),
        "token_form": TokenForm(),
        "passkeys": [
            (passkey, _question(request, operator, REMOVED, passkey.text)) for passkey in operator.passkeys.all()
        ],
        "registration": _registration(request, operator) if recent else "",
    }
    return TemplateResponse(request, "console/account.html", context)


def _sign_in_again() -> str:
    return f"{reverse('admin:login')}?next={reverse('account')}"


def _change_address(request: HttpRequest, operator: Operator) -> HttpResponse:
    try:
        address_set(operator, request.POST["email"])
        mailbox = Recipient.objects.filter(operator=operator).first()
        messages.success(
            request,
            "Your email address was saved." if mailbox else "You have no email address set, so you won't get any mail.",
        )
        if mailbox is not None and "test" in request.POST:
            recipient_test(mailbox)
            messages.success(request, "A test message is queued. Reload this page to see the result.")
    except ApiError as error:
        messages.error(request, f"No test was sent: {error}.")
    except ValueError as error:
        messages.error(request, f"Your email address was not changed: {error}.")
    return HttpResponseRedirect(request.path)


def _make_token(request: HttpRequest, operator: Operator) -> HttpResponse:
    form = TokenForm(request.POST)
    if not form.is_valid():
        messages.error(request, f"No token was created: choose what it may do and a lifetime of 1 to {MAX_DAYS} days.")
        return HttpResponseRedirect(request.path)
    token = users.operator_token_create(
        operator=operator,
        actor=actor_of(request),
        scope=form.cleaned_data["scope"],
        expires_at=timezone.now() + timedelta(days=form.cleaned_data["days"]),
    )
    return token_page(request, token, operator.username, request.path)


def _registration(request: HttpRequest, operator: Operator) -> str:
    """Return the WebAuthn options with which the browser creates a passkey, as JSON."""
    options, request.session[_STATE] = passkeys.registration(
        origin_of(request), operator.username, operator.credentials()
    )
    return json.dumps(options)


def _question(request: HttpRequest, operator: Operator, change: str, passkey: str) -> dict[str, str]:
    """Return the request (`json`) that an existing passkey must sign to allow a change of passkeys, and its `nonce`."""
    nonce = fresh_number()
    challenge = passkey_proofs.change_challenge(change=change, passkey=passkey, nonce=nonce)
    asked = passkeys.question(origin_of(request), operator.credentials(), challenge)
    return {"nonce": nonce, "json": json.dumps(asked)}


def _proof(request: HttpRequest, operator: Operator, change: str, passkey: str) -> passkey_proofs.Proof:
    """Return the signature with which one of the operator's passkeys confirms this change.

    Raise Refused if there is no valid signature.
    """
    nonce = request.POST.get("nonce", "")
    challenge = passkey_proofs.change_challenge(change=change, passkey=passkey, nonce=nonce)
    answer = request.POST.get("passkey", "")
    proof = passkeys.answered(origin_of(request), operator.credentials(), challenge, answer, nonce)
    if not use_number(nonce):
        raise passkeys.Refused("this page has expired or was already submitted; open it again")
    return proof


def _change_passkeys(request: HttpRequest, operator: Operator) -> HttpResponse | None:
    """Add or remove a passkey. If an older passkey must sign the new one, return the page that asks for the signature.

    Raise Refused if the answer of a passkey is missing or wrong.
    """
    if "remove" in request.POST:
        if not re.fullmatch(r"[0-9]{1,18}", request.POST["remove"]):
            raise Http404
        passkey = get_object_or_404(Passkey, operator=operator, pk=request.POST["remove"])
        proof = _proof(request, operator, REMOVED, passkey.text)
        passkey_remove(passkey, actor=actor_of(request), proof=proof)
        return None
    added = request.session.pop(_ADDED, None)
    if added and "confirm" in request.POST:
        name, text = added
        proof = _proof(request, operator, passkey_proofs.REGISTERED, text)
        passkey_add(operator, name=name, credential=websafe_decode(text), proof=proof)
        return None
    form, state = PasskeyForm(request.POST), request.session.pop(_STATE, None)
    if not form.is_valid() or state is None:
        raise passkeys.Refused("the name must have 1 to 100 characters, or this page has expired; open it again")
    name, credential = (
        form.cleaned_data["name"],
        passkeys.registered(origin_of(request), state, form.cleaned_data["passkey"]),
    )
    if operator.passkeys.exists():
        text = websafe_encode(credential)
        request.session[_ADDED] = [name, text]
        question = _question(request, operator, passkey_proofs.REGISTERED, text)
        context = {**admin.site.each_context(request), "title": "Your account", "name": name, "question": question}
        return TemplateResponse(request, "console/confirm_passkey.html", context)
    passkey_add(operator, name=name, credential=credential)
    messages.success(request, "From now on, use this passkey to sign in and confirm decisions.")
    return None


class PasswordPage(PasswordChangeView):
    """The page to change one's own password. A new password ends the operator's tokens and other sessions.

    Guesses of the old password are limited as at the sign-in.
    """

    form_class = AdminOwnPasswordChangeForm
    template_name = "registration/password_change_form.html"

    def get_success_url(self) -> str:
        return reverse("admin:password_change_done")

    def post(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
        operator = cast("Operator", request.user)
        if not operator.may_use_password:
            raise PermissionDenied
        form = self.get_form()
        try:
            with password_attempt(request, operator.username) as attempt:
                attempt.is_wrong = form.has_error("old_password", "password_incorrect")
        except TooManyPasswords as error:
            messages.error(request, str(error))
            return HttpResponseRedirect(request.path)
        return self.form_valid(form) if form.is_valid() else self.form_invalid(form)

    def get_context_data(self, **kwargs: Any) -> dict[str, Any]:
        return admin.site.each_context(self.request) | super().get_context_data(**kwargs)

    def form_valid(self, form: Any) -> HttpResponse:
        answer = super().form_valid(form)
        password_changed(cast("Operator", self.request.user), session_key=stored_key(self.request.session.session_key))
        return answer
