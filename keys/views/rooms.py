"""POST /create-room: a room at the default relay."""

from typing import Any
from uuid import uuid4

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys.serializers.answers import RoomAnswer
from keys.serializers.calls import CreateRoomSerializer
from keys.sessions.relays import relay, resolve
from keys.validation.requests import valid
from keys.views.base import ApiView, run_call_now
from relay.client import RelayRefused, RelayUnavailable
from vertex.errors import ApiError
from vertex.openapi import IDEMPOTENCY_KEY, refuses


class CreateRoom(ApiView):
    """POST /create-room"""

    @refuses("room_creation_problem")
    @extend_schema(request=CreateRoomSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: RoomAnswer})
    def post(self, request: Request) -> Response:
        """Create a room for one protocol. Exactly `room_size` parties meet there.

        Sending `room_size` with the protocol's call is faster, because it saves this one.
        """
        size = valid(CreateRoomSerializer, request.data)["room_size"]

        def make() -> tuple[dict[str, Any], dict[str, Any]]:
            room = {"room_uuid": str(uuid4())}
            return room, room

        # Store the room's id before asking the relay. A repeated call then creates the same room, not a second one.
        response = run_call_now(request, action="create-room", make=make)
        try:
            relay(resolve(None)).put_room(response.data["room_uuid"], room_size=size)
        except (RelayRefused, RelayUnavailable) as error:
            raise ApiError("room_creation_problem", f"the relay could not create a room: {error}") from error
        return response
