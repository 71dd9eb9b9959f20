"""All error types of the relay, with their HTTP status and message."""

ERRORS: dict[str, tuple[int, str]] = {
    "bad_request_params": (400, "the request is malformed"),
    "access_denied": (401, "the relay needs a valid API key"),
    "not_found": (404, "this path does not exist"),
    "room_not_found": (404, "the room is unknown or has expired"),
    "letterbox_not_found": (404, "no inbox has registered this letterbox"),
    "method_not_allowed": (405, "this path does not support the method"),
    "room_size": (409, "the room has a different size"),
    "room_kind": (409, "the room is in use for a different kind of session"),
    "room_full": (409, "the room is full"),
    "room_used": (409, "the room has already been used and is closed"),
    "party_taken": (409, "the party has already joined with a different inbox"),
    "not_joined": (409, "the party has not joined the room"),
    "messages_lost": (
        409,
        "this signature's messages were held by another relay process: either that process has stopped, or the proxy "
        "in front of the relay does not send all requests for a room to the same process (docs/run/availability.md)",
    ),
    "slot_taken": (409, "this party has already posted a different message for the same recipient and round"),
    "room_limit": (409, "the room has reached its limit on messages"),
    "letterbox_full": (409, "the letterbox has reached its limit on unread letters"),
    "too_large": (413, "the body is too large"),
    "too_many_rooms": (429, "your API key has too many rooms at this relay (RELAY_MAX_ROOMS); try again later"),
    "too_many_letterboxes": (429, "your API key has too many letterboxes at this relay (RELAY_MAX_ROOMS)"),
    "too_many_bytes": (
        429,
        "your API key has reached its storage limit at this relay (RELAY_MAX_BYTES); try again later",
    ),
    "too_many_waiting": (
        429,
        "your API key has too many long-polling requests open (RELAY_MAX_WAITERS); try again later",
    ),
    "relay_full": (429, "the relay's memory is full; try again later"),
    "internal_problem": (500, "an internal error occurred: the relay has logged it"),
    "room_format": (503, "a newer release of the relay has stored this room: upgrade the relay"),
    "not_ready": (503, "Redis is not responding"),
}
RETRY_AFTER = 1  # seconds after which a client may repeat a call that got status 429 or 503


class Refusal(Exception):
    """An error that ends the request. `detail` replaces the message of `ERRORS`, and must not quote the request."""

    def __init__(self, err_type: str, detail: str | None = None) -> None:
        self.status, message = ERRORS[err_type]
        self.err_type = err_type
        self.message = detail or message
        super().__init__(self.message)
