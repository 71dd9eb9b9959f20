"""/audit: the event log, its signed head, and the public key for that signature."""

from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from django.http import HttpResponse
from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from audit import selectors
from audit.peer_names import parties_in
from keys import vertex_identity
from keys.audit_head import head_data
from keys.calls import worker_calls
from keys.models import Operation
from keys.names import verified_names
from keys.selectors import fields_of
from keys.serializers.answers import EventListAnswer, HeadAnswer
from keys.serializers.people import EventsSerializer
from keys.tasks import head_task
from keys.validation.requests import valid
from keys.views.base import ApiView, ReaderView, perform_call
from vertex.errors import ApiError
from vertex.openapi import PREFER, Accepted, refuses


class Events(ReaderView):
    """GET /audit/events"""

    @extend_schema(parameters=[EventsSerializer], responses=EventListAnswer)
    def get(self, request: Request) -> Response:
        """List the events of the audit log. They are in order of `seq`. Each `hash` covers the event and the one before
        it. Old events may have been moved to files. `sealed` describes the newest file."""
        page = valid(EventsSerializer, request.query_params.dict())
        found = selectors.events(**page | {"limit": page["limit"] + 1})
        events = found[: page["limit"]]
        following = None
        if len(found) > len(events):
            query = {name: value for name, value in {**page, "after": events[-1].seq}.items() if value != ""}
            following = f"/audit/events?{urlencode(query)}"
        results = [
            {
                **fields_of(event, "seq", "time", "action", "actor", "subject", "data"),
                "previous": bytes(event.previous).hex(),
                "hash": bytes(event.hash).hex(),
            }
            for event in events
        ]
        names = verified_names({party for event in events for party in parties_in(event.subject, event.data)})
        return Response({"results": results, "next": following, "sealed": _sealed(), "party_names": names})


def _sealed() -> dict[str, Any] | None:
    segment = selectors.last_segment()
    if segment is None:
        return None
    hashes = {"hash": bytes(segment.hash).hex(), "sha256": bytes(segment.sha256).hex()}
    return {**fields_of(segment, "last", "file"), **hashes}


class Head(ReaderView):
    """GET /audit/head"""

    @refuses("executor_result")
    @extend_schema(parameters=[PREFER], responses={200: HeadAnswer, 202: Accepted()})
    def get(self, request: Request) -> Response:
        """Get the signed head of the audit log. The vertex signs the hash of the last event with its ES256 key."""
        if (head := selectors.current_head()) is not None:
            return Response(head_data(head))

        def start(operation: Operation, deadline: datetime) -> None:
            worker_calls.send_to_worker(operation, task=head_task, arguments={})

        return perform_call(request, action="audit.head", start=start)


class IdentityPubkey(ApiView):
    """GET /identity-pubkey"""

    authentication_classes = ()
    permission_classes = ()

    @refuses("not_ready")
    @extend_schema(responses={(200, "application/x-pem-file"): str}, auth=[])
    def get(self, request: Request) -> HttpResponse:
        """Get the vertex's ES256 public key (PEM). It verifies audit heads and requests to rule servers."""
        pem = vertex_identity.public_pem()
        if pem is None:
            raise ApiError("not_ready", "this vertex has no key yet; start a worker and retry the request")
        return HttpResponse(pem, content_type="application/x-pem-file")
