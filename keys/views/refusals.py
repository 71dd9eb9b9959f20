"""The event about an operator's or the admin's token that makes a call for which it lacks the authority."""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, cast

from django.urls import ResolverMatch
from rest_framework.exceptions import APIException
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from audit import services as audit
from keys.selectors import share_id_of
from keys.validation.key_ids import parse_public_key
from keys.views.authentication import principal_in
from vertex.authority import documented
from vertex.errors import ApiError

# The errors with which a view refuses a caller that has passed the view's permissions.
_OF_AUTHORITY = ("policy_validation_failed", "you_have_to_be_admin")
# The fields that an event repeats, if their values look like ids. Any other text could be a secret.
_ID_FIELDS = (
    "name",
    "move_id",
    "decision_id",
    "approval_id",
    "webhook_id",
    "operation_id",
    "key_id",
    "user_id",
    "policy_id",
    "rule_id",
)
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_RID = re.compile(r"[0-9a-f]{64}", re.IGNORECASE)


class RecordingView(APIView):
    """A view that records `authority.refused`. It does so after the call's transaction was rolled back."""

    _forbidden = False

    def check_permissions(self, request: Request) -> None:
        try:
            super().check_permissions(request)
        except ApiError:
            self._forbidden = True
            raise

    def handle_exception(self, exc: Exception) -> Response:
        if isinstance(exc, ApiError) and (self._forbidden or exc.err_type in _OF_AUTHORITY):
            try:
                _record(self.request, exc)
            except Exception as failure:
                return super().handle_exception(failure)
        return super().handle_exception(exc)


def _record(request: Request, error: ApiError) -> None:
    principal = principal_in(request)
    if principal.kind == "user":
        return
    match = cast("ResolverMatch", request.resolver_match)
    call, ids = documented(f"{request.method} /{match.route}"), _ids(request, match.kwargs)
    audit.record_refusal(
        action="authority.refused",
        actor=principal.actor,
        subject=next(iter(ids.values()), call),
        data={"call": call, "reason": error.message, "ids": ids, "token": principal.token_id},
        caller=f"{call} {principal.actor}",  # so that a flood of harmless calls can't hide a grave one
    )


def _ids(request: Request, in_path: Mapping[str, Any]) -> dict[str, str]:
    """Return the ids that a call names in its path, query or body, by their fields."""
    given: dict[str, Any] = request.query_params.dict()
    with suppress(APIException, ApiError):  # the body may be malformed
        given |= request.data if isinstance(request.data, dict) else {}
    given |= in_path
    texts = {name: str(given[name]) for name in _ID_FIELDS if name in given}
    if public_key := parse_public_key(texts.get("key_id", "").strip()):
        with suppress(ApiError):
            texts["key_id"] = str(share_id_of(principal_in(request), public_key))
    return {
        name: text.lower()
        for name, text in texts.items()
        if _UUID.fullmatch(text) or (name in in_path and name == "name" and _RID.fullmatch(text))
    }
