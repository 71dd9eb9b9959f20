"""Helpers that many views share. They turn a request into a `Call`, and its answer into a response."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from typing import Any, TypeVar, cast
from urllib.parse import urlencode
from uuid import UUID

from django.db.models import Model, QuerySet
from django.http import HttpRequest, HttpResponseBase
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.serializers import Serializer

from audit.services import OperatorAnswer
from audit.services.decisions import ConfirmedCustodian
from keys.accounts.queries import find_valid_token
from keys.calls import answers, operations, performing
from keys.calls.answers import Answer, Pending, Unfinished
from keys.calls.call import NO_WAIT, Call, Preference, call_digest
from keys.calls.sealed_secrets import AnswerKey
from keys.models import Operation
from keys.selectors import READERS, page_after
from keys.sessions.rooms import Room
from keys.sessions.services import report_refusal
from keys.sessions.start import Participant
from keys.validation.fields import PageSerializer, stray_in_uuid
from keys.validation.key_ids import KEY_ID_SCHEMA, KeyId, parse_public_key
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.invalid_calls import report_invalid_call
from keys.views.preferences import preference_in
from keys.views.refusals import RecordingView
from keys.views.request_check import check_request, declared
from vertex.auth import IsAdmin, IsUser
from vertex.errors import RETRY_AFTER, ApiError, for_valid_caller
from vertex.openapi import IDEMPOTENCY_KEY
from vertex.requests import request_id
from vertex.retry_advice import NEW_KEY, SAME_KEY, copy_advice, with_advice

M = TypeVar("M", bound=Model | dict[str, Any])


class ApiView(RecordingView):
    """A view of the API. It doesn't answer HEAD, because some GETs create something."""

    http_method_names = ["get", "post", "delete"]
    path_schemas = {"key_id": KEY_ID_SCHEMA}

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: str) -> HttpResponseBase:
        """Ignore white space around the ids in the path."""
        return super().dispatch(request, *args, **{name: text.strip() for name, text in kwargs.items()})

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Check the permissions, and then the parts of the request that the view doesn't read."""
        super().initial(request, *args, **kwargs)
        check_request(self, request)

    def finalize_response(self, request: Request, response: Response, *args: Any, **kwargs: Any) -> Response:
        """Advise a retry with the same Idempotency-Key, unless the error already says which key to use."""
        if "HTTP_IDEMPOTENCY_KEY" in request.META and request.method in self.allowed_methods:
            headers = declared(type(self), str(request.method)).headers  # type: ignore[arg-type]  # it is hashable
            if IDEMPOTENCY_KEY.name in headers:
                response.data = self.with_retry_advice(response.data)
        return super().finalize_response(request, response, *args, **kwargs)

    def with_retry_advice(self, body: Any) -> Any:
        """Return the response body for a request that has an Idempotency-Key."""
        return with_advice(body, SAME_KEY)


class AdminView(ApiView):
    """A call that only the admin token and operators in the group `operator` can make."""

    permission_classes = (IsAdmin,)


class ReaderView(AdminView):
    """A call that operators in every group can make."""

    operator_groups = READERS


class OperatorDecision(AdminView):
    """A call with which operators decide."""

    operator_groups = frozenset({"operator", "approver"})


class UserView(ApiView):
    """A call that only API users can make, about a key of one scheme."""

    permission_classes = (IsUser,)
    scheme = ""


class RoomCall(UserView):
    """A user's call that names a relay room. If the call is invalid, the other parties in the room learn it at once."""

    signs = False

    def handle_exception(self, exc: Exception) -> Response:
        report_invalid_call(self.request, exc, signs=self.signs)
        return super().handle_exception(exc)

    @contextmanager
    def participant(self, room: Room, operation: Operation) -> Iterator[Participant]:
        """Yield the caller as a party in this room. If the block raises ApiError, report that to the other parties."""
        assert room.key_id is not None
        with report_refusal(room, user_in(self.request)):
            yield Participant(user_in(self.request), room.key_id, self.scheme, room, operation)


class CallResponse(Response):
    """The response to a call, with the id of the operation that did its work. For a retry, that is the first call's."""

    operation_id: UUID | None = None


def perform_call(
    request: Request,
    *,
    action: str,
    start: Callable[[Operation, datetime], None],
    cancel: performing.Cancel = operations.end_overdue,
    unfinished: Unfinished = answers.unfinished_error,
    answer_key: AnswerKey | None = None,
    at_once: bool = False,
    preference: Preference | None = None,
) -> CallResponse:
    """Answer a request whose work a worker finishes. `performing.perform` describes the arguments.

    With `at_once`, the call is asynchronous whatever its caller prefers. A `preference` replaces the `Prefer` header.
    """
    preference = preference or preference_in(request)
    call = _call_in(request, action, replace(preference, respond_async=True) if at_once else preference)
    try:
        answer = performing.perform(call, start=start, cancel=cancel, unfinished=unfinished, answer_key=answer_key)
    except ApiError as error:  # it can be stored too, such as a room's refusal
        copy_advice(_advise_new_key(call, error.body, error.status), error)
        raise
    if isinstance(answer, Answer):
        answer = replace(answer, body=_advise_new_key(call, answer.body, answer.status))
        status, body = for_valid_caller(answer.status, answer.body)
        if body != answer.body and (not call.token or find_valid_token(call.token)):
            answer = replace(answer, status=status, body=body)
    return _response(answer)


def _advise_new_key(call: Call, body: Any, status: int) -> Any:
    """Return a response body whose errors advise a new Idempotency-Key, if the call's key would only replay them."""
    if call.idempotency_key is None or status in (429, 503):  # these are never replayed
        return body
    advised = with_advice(body, NEW_KEY)
    return advised if advised != body and operations.is_replayed(call, body) else body


def run_call_now(request: Request, *, action: str, make: performing.Make) -> Response:
    """Answer a request whose work needs no worker. `performing.run_now` describes ``make``."""
    return _response(performing.run_now(_call_in(request, action, NO_WAIT), make=make))


def _call_in(request: Request, action: str, preference: Preference) -> Call:
    principal, key = principal_in(request), request.META.get("HTTP_IDEMPOTENCY_KEY")
    return Call(
        caller=principal.actor,
        action=action,
        time=principal.time,
        preference=preference,
        user=principal.user,
        token=principal.token_id or "",
        idempotency_key=key,
        digest=None if key is None else _digest(request, action),
        request_id=request_id(),
    )


def _digest(request: Request, action: str) -> bytes:
    # The body of a GET has no meaning, so it is ignored.
    data: Any = {} if request.method == "GET" else request.data
    body = data if isinstance(data, dict) else list(data)
    return call_digest(action, body, query=list(request.query_params.lists()), path=request.parser_context["kwargs"])


def _response(answer: Answer | Pending) -> CallResponse:
    if isinstance(answer, Answer):
        again = {"Retry-After": str(RETRY_AFTER)} if answer.status in (429, 503) else None
        response = CallResponse(answer.body, status=answer.status, headers=again)
    else:
        headers = {"Location": f"/operations/{answer.operation_id}", "Preference-Applied": "respond-async"}
        response = CallResponse({"operation_id": str(answer.operation_id)}, status=202, headers=headers)
    response.operation_id = answer.operation_id
    return response


def body_or_query(request: Request) -> dict[str, Any]:
    """Return the fields of a DELETE from its body or query, because not every client can send a body."""
    return {**request.query_params.dict(), **cast("dict[str, Any]", request.data)}


def operator_answer(request: Request, fields: Mapping[str, Any], *, acknowledged: bool = False) -> OperatorAnswer:
    """Return an operator's answer to a decision, as given in the request's fields."""
    actor = principal_in(request).actor
    return OperatorAnswer(
        actor,
        fields["reason"],
        fields.get("statement_hash"),
        acknowledged=acknowledged,
        accepts_kit_risk=fields.get("accept_kit_risk", False),
        exports_destroyed=fields.get("exports_destroyed", False),
        custodians=tuple(ConfirmedCustodian(**custodian) for custodian in fields.get("custodians", ())),
    )


def parse_key_id(text: str) -> KeyId:
    """Return the UUID or the public key in a URL's path. Other text is answered like the id of an unknown key."""
    try:
        return parse_public_key(text) or UUID(text)
    except ValueError as error:
        stray = stray_in_uuid(text)
        raise ApiError("key_id_not_exists", f"key_id: {stray}" if stray else "there is no such key") from error


def paged(
    request: Request,
    rows: QuerySet[Any, M],
    shown: Callable[[M], dict[str, Any]],
    *,
    serializer: type[Serializer[Any]] = PageSerializer,
    **kept: str,
) -> Response:
    """Return one page of rows as ``{"results", "next"}``, in order of `created_at`.

    The query parameters `limit` and `after` choose the page. ``kept``: further query parameters that `next` repeats.
    """
    page = valid(serializer, request.query_params.dict())
    found, after = page_after(rows, after=page.get("after"), limit=page["limit"])
    query = urlencode({**kept, "after": str(after), "limit": page["limit"]})
    return Response({"results": list(map(shown, found)), "next": f"{request.path_info}?{query}" if after else None})
