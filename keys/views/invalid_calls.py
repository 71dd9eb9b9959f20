"""The report of an invalid call to the rooms that its body names, so that the other parties don't wait for it."""

from contextlib import suppress
from typing import Any

from django.conf import settings
from django.db import Error as DatabaseError
from rest_framework.exceptions import APIException, ValidationError
from rest_framework.request import Request

from keys.sessions.refusals import send_refusal
from keys.sessions.rooms import Room, RoomRefused
from keys.validation.fields import StrictKeyIdField, StrictUUIDField
from keys.views.authentication import principal_in
from vertex.errors import ApiError

_INVALID = ("bad_request_params", "batch_too_large")


def report_invalid_call(request: Request, error: Exception, *, signs: bool) -> None:
    """Refuse the rooms of a user's call if ``error`` means that the call is invalid. ``signs``: whether it signs."""
    err_type = "bad_request_params" if isinstance(error, ValidationError) else getattr(error, "err_type", None)
    if err_type not in _INVALID or isinstance(error, RoomRefused):
        return
    # The caller must get the error of the call, also if the body can't be parsed or the database fails now.
    with suppress(APIException, ApiError, DatabaseError):
        user = principal_in(request).user
        for room in _rooms_in(request) if user is not None else ():
            if not send_refusal(room, err_type, user=user, signs=signs, repeat=False):
                return


def _rooms_in(request: Request) -> list[Room]:
    """Return the rooms that a body, or the requests of a batch, name with valid fields."""
    body = request.data
    if not isinstance(body, dict):
        return []
    listed = body.get("sign_requests")
    items = listed[: settings.VERTEX_MAX_BATCH] if isinstance(listed, list) else []
    rooms: dict[str, Room] = {}
    for fields in [body | item for item in items if isinstance(item, dict)] or [body]:
        uuid = _if_valid(StrictUUIDField(), fields.get("room_uuid"))
        key_id = _if_valid(StrictKeyIdField(), fields.get("key_id"))
        size, address = fields.get("room_size"), fields.get("relay_address")
        valid_size = size is None or (type(size) is int and 1 <= size <= 2 * settings.VERTEX_MAX_PARTIES)
        if uuid is not None and valid_size and isinstance(address, str | None):
            rooms.setdefault(str(uuid), Room(str(uuid), address, principal_in(request).time, size=size, key_id=key_id))
    return list(rooms.values())


def _if_valid(field: StrictUUIDField, value: Any) -> Any:
    try:
        return field.to_internal_value(value)
    except ValidationError:
        return None
