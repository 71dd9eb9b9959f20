"""The console's form to confirm or reject a change.

The form contains the hash of the facts that the page shows. The operator confirms the form with a passkey, or with the
password if the operator has no passkey.
"""

import json
from typing import Any, cast
from urllib.parse import urlsplit

from django import forms
from django.conf import settings
from django.contrib import messages
from django.contrib.auth import logout
from django.db import transaction
from django.http import HttpRequest
from unfold.widgets import UnfoldAdminPasswordWidget, UnfoldAdminTextareaWidget, UnfoldBooleanWidget

from audit import passkey_proofs, passkeys
from audit.services import OperatorAnswer, Question, record, statement_hash
from audit.services.decisions import KIT_RISK
from console.toolkit.forms.fresh import fresh_number, use_number
from vertex.throttles import TooManyPasswords, password_attempt

MAX_WRONG = 5
_WRONG = "vertex_wrong_answers"
_MISSING = {"reason": "Enter a reason.", "password": "Enter your password.", "passkey": "Confirm with your passkey."}


class _Lines(forms.CharField):
    """A text of several lines. A browser counts a line break as one character, but sends two."""

    def to_python(self, value: Any) -> str:
        return str(super().to_python(value)).replace("\r\n", "\n")


class DecisionForm(forms.Form):
    """The operator's answer. The checkbox `acknowledged` appears only if there is a condition to confirm."""

    statement_hash = forms.RegexField(r"\A[0-9a-f]{64}\Z", widget=forms.HiddenInput)
    proposal_hash = forms.RegexField(r"\A[0-9a-f]{64}\Z", required=False, widget=forms.HiddenInput)  # see `shown`
    reason = _Lines(max_length=1000, widget=UnfoldAdminTextareaWidget(attrs={"rows": 1}))
    password = forms.CharField(
        max_length=4096,
        strip=False,
        label="Your password",
        widget=UnfoldAdminPasswordWidget(attrs={"autocomplete": "current-password"}),
    )
    passkey = forms.CharField(max_length=8192, widget=forms.HiddenInput)  # the passkey's signature, as JSON
    nonce = forms.CharField(max_length=100, widget=forms.HiddenInput)
    decision = forms.ChoiceField(choices=[("confirm", "Confirm"), ("reject", "Reject")])
    acknowledged = forms.BooleanField(required=False, widget=UnfoldBooleanWidget)
    accept_kit_risk = forms.BooleanField(
        required=False,
        widget=UnfoldBooleanWidget,
        label="Accept that former holders, or fewer companies than the new threshold, can recover a key from its kit",
    )
    exports_destroyed = forms.BooleanField(
        required=False,
        widget=UnfoldBooleanWidget,
        label="Optional: the first operator has stated that the exported copies are destroyed already, and I agree",
    )

    def __init__(self, request: HttpRequest, *, kind: str, subject: str, question: Question | None) -> None:
        super().__init__(request.POST if request.method == "POST" else None)
        self._request, self._kind, self._subject = request, kind, subject
        self._proof: passkey_proofs.Proof | None = None
        self.confirms_with: str = cast("Any", request.user).confirms_with
        if self.confirms_with != "password":
            del self.fields["password"]
        if self.confirms_with != "passkey":
            del self.fields["passkey"], self.fields["nonce"]
        # If there are no facts to approve, operators can only reject. They need no valid hash, so hash an empty dict.
        self.initial["statement_hash"] = statement_hash(question.statement if question is not None else {}).hex()
        if question is None or KIT_RISK not in question.statement:
            del self.fields["accept_kit_risk"]
        if question is None or not question.condition:
            del self.fields["acknowledged"]
        else:
            self.fields["acknowledged"].label = question.condition[0].upper() + question.condition[1:]

    def questions(self) -> dict[str, str]:
        """Return the requests to the operator's passkey (JSON), and the number that makes a signature valid only once.

        There is one request for each answer: `confirm` and `reject`. Return an empty dict if the operator does not
        confirm with a passkey.
        """
        if self.confirms_with != "passkey":
            return {}
        nonce, statement = fresh_number(), self.initial["statement_hash"]
        origin, known = origin_of(self._request), cast("Any", self._request.user).credentials()
        asked = {
            answer: passkeys.question(origin, known, self._challenge(answer, statement, nonce))
            for answer in ("confirm", "reject")
        }
        return {"nonce": nonce, "json": json.dumps(asked)}

    def faults(self) -> str:
        """Return in sentences why this form is invalid."""
        found = []
        for name, errors in self.errors.items():
            if name in _MISSING and self.has_error(name, "required"):
                found.append(_MISSING[name])
            elif name in ("reason", "password"):
                found.append(f"{name.capitalize()}: {errors[0]}")
            else:
                found.append("The form is incomplete. Review the page and submit it again.")
        return " ".join(dict.fromkeys(found))

    def is_confirmed(self) -> bool:
        """Return whether the operator's passkey or password confirms this valid form.

        Sign the operator out after `MAX_WRONG` wrong passwords or signatures.
        """
        request = self._request
        try:
            confirmed = self._is_signed() if self.confirms_with == "passkey" else self._has_password()
        except TooManyPasswords as error:  # the password was not checked, so it is not recorded as wrong
            self.add_error("password", str(error))
            messages.error(request, f"Nothing was decided. {error}")
            return False
        if confirmed:
            request.session.pop(_WRONG, None)
            return True
        about: dict[str, Any] = {"actor": actor_of(request), "subject": self._subject, "data": {"page": "console"}}
        with transaction.atomic():
            if self.confirms_with == "passkey":
                record(action="decision.passkey_refused", **about)
            else:
                record(action="decision.password_refused", **about)
        wrong = request.session.get(_WRONG, 0) + 1
        request.session[_WRONG] = wrong
        if wrong >= MAX_WRONG:
            logout(request)
            messages.error(request, f"You were signed out after too many failed {self.confirms_with} attempts.")
        else:
            text = (
                "The password is incorrect." if self.confirms_with == "password" else "Your passkey didn't sign this."
            )
            self.add_error(self.confirms_with, text)
            messages.error(request, f"Nothing was decided. {text}")
        return False

    def answer(self) -> OperatorAnswer:
        """Return the operator's answer from this form. Call this only after `is_confirmed` has returned True."""
        fields = self.cleaned_data
        return OperatorAnswer(
            actor_of(self._request),
            fields["reason"],
            bytes.fromhex(fields["statement_hash"]),
            in_person=True,
            acknowledged=fields.get("acknowledged", False),
            proof=self._proof,
            accepts_kit_risk=fields.get("accept_kit_risk", False),
            exports_destroyed=fields.get("exports_destroyed", False),
        )

    def shown(self) -> list[bytes]:
        """Return the hashes of the facts that the page has shown, and of those that its proposal was about."""
        return [bytes.fromhex(self.cleaned_data[name]) for name in ("statement_hash", "proposal_hash")]

    def _has_password(self) -> bool:
        operator = self._request.user
        with password_attempt(self._request, operator.get_username()) as attempt:
            attempt.is_wrong = not operator.check_password(self.cleaned_data["password"])
        return not attempt.is_wrong

    def _is_signed(self) -> bool:
        """Return whether the operator's passkey has signed the answer and the facts. A signature is valid only once."""
        fields = self.cleaned_data
        origin, known = origin_of(self._request), cast("Any", self._request.user).credentials()
        challenge = self._challenge(fields["decision"], fields["statement_hash"], fields["nonce"])
        try:
            self._proof = passkeys.answered(origin, known, challenge, fields["passkey"], fields["nonce"])
        except passkeys.Refused:
            return False
        return use_number(fields["nonce"])

    def _challenge(self, answer: str, statement: str, nonce: str) -> bytes:
        return passkey_proofs.challenge_of(
            answer=answer, kind=self._kind, subject=self._subject, statement=statement, nonce=nonce
        )


def actor_of(request: HttpRequest) -> str:
    """Return the signed-in operator's name as the event log records it, such as ``operator:alice``."""
    return f"operator:{request.user.get_username()}"


def origin_of(request: HttpRequest) -> str:
    """Return the console's origin as the browser sees it, such as ``https://vertex.example.org``."""
    public = [origin for origin in settings.CSRF_TRUSTED_ORIGINS if urlsplit(origin).netloc == request.get_host()]
    return public[0] if public else f"{request.scheme}://{request.get_host()}"
