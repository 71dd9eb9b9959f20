"""The call `batch-sign`: several signing requests, each in its own room or all in one room."""

from contextlib import suppress
from datetime import datetime
from typing import Any

from django.db import transaction

from keys.calls import operations
from keys.calls.abandoned import require_pending
from keys.models import ApiUser, KeyShare, Operation
from keys.policies.counts import Planned
from keys.requests import SignRequest
from keys.sessions.params import SigningItem, SignParams
from keys.sessions.rooms import Room, group_of
from keys.sessions.services import report_refusal
from keys.sessions.start import Participant, SessionSpec, open_session
from keys.signing.outcomes import Ending, count, counting_errors, outcome_of
from keys.signing.start import check_room_request, start_signing
from vertex.errors import ApiError

MAX_SHARED = 200  # maximum product of requests and counterparties in one room; limits the load on the relay


def start_batch(
    *, user: ApiUser, operation: Operation, scheme: str, requests: list[SignRequest], deadline: datetime
) -> None:
    """Join the room of a batch, or the rooms of its requests.

    Raise ApiError if the batch as a whole is invalid. Errors of single requests are part of the call's answer.
    """
    require_pending(operation)
    rooms = {fields["room_uuid"] for fields in requests}
    if len(rooms) == len(requests):
        _sign_in_separate_rooms(user, operation, scheme, requests, deadline)
    elif len(rooms) > 1:
        raise ApiError(
            "bad_request_params", "a batch must use either one room for all requests, or a different room for each"
        )
    elif len({(request["key_id"], request.get("relay_address"), request.get("room_size")) for request in requests}) > 1:
        raise ApiError("bad_request_params", "requests in the same room must use the same key, relay and room size")
    else:
        _sign_in_one_room(user, operation, scheme, requests, deadline)


def _sign_in_separate_rooms(
    user: ApiUser, operation: Operation, scheme: str, requests: list[SignRequest], deadline: datetime
) -> None:
    """Start a signing session for each request. If one request is refused, the others go on."""
    for part, request in zip(operations.create_parts(operation, parts=len(requests)), requests, strict=True):
        room = Room.from_fields(request, deadline)
        try:
            with report_refusal(room, user):
                start_signing(Participant(user, request["key_id"], scheme, room, part), request)
        except ApiError as error:
            with transaction.atomic():
                operations.finish(operation_id=part.id, error=error)


def _sign_in_one_room(
    user: ApiUser, operation: Operation, scheme: str, requests: list[SignRequest], deadline: datetime
) -> None:
    """Start one signing session for all requests.

    If this party refuses every request, it informs the other parties in the room at once. Otherwise its first message
    tells them which requests it refuses.
    """
    room = Room.from_fields(requests[0], deadline)
    party = Participant(user, requests[0]["key_id"], scheme, room, operation)
    with counting_errors("room", len(requests)), report_refusal(room, user):
        share, items, event_data = _check_requests(party, requests)
    if share is None or not event_data:
        with suppress(ApiError), report_refusal(room, user):
            raise ApiError.from_body(items[0]["error"])
        with transaction.atomic():
            operations.finish(operation_id=operation.id, result=[{"Error": item["error"]} for item in items])
        return
    most = min(len(share.parties), 1 + MAX_SHARED // len(requests))
    spec = SessionSpec(
        kind="sign", params=SignParams(items=items), min_size=share.threshold or 0, max_size=most, events=event_data
    )
    with counting_errors("room", len(event_data)):
        open_session(party, spec)


def _check_requests(
    party: Participant, requests: list[SignRequest]
) -> tuple[KeyShare | None, list[SigningItem], list[dict[str, Any]]]:
    """Check a batch. Return its key, each request's parameters or error, and the data for the event log."""
    items: list[SigningItem] = []
    event_data: list[dict[str, Any]] = []
    try:
        share = party.share
    except ApiError as error:
        count(*[Ending("room", outcome_of(error), error)] * len(requests))
        return None, [{"error": error.body}] * len(requests), event_data
    party.room.group = group_of(share, party.room.uuid)
    if len(requests) * ((share.threshold or 1) - 1) > MAX_SHARED:
        raise ApiError(
            "batch_too_large",
            "in one room, the number of requests multiplied by the number of other signers must be at most "
            f"{MAX_SHARED}: send several smaller batches",
        )
    planned, refused = Planned(), []
    for fields in requests:
        try:
            checked = check_room_request(share, {**fields}, planned)
        except ApiError as error:
            items.append({"error": error.body})
            refused.append(Ending("room", outcome_of(error), error, share.id))
        else:
            items.append(checked.params)
            event_data.append(checked.event_data)
    count(*refused)
    return share, items, event_data
