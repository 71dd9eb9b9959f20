"""The relay's log lines as JSON, like those of a vertex."""

import json
import logging
import time
from datetime import UTC, datetime

REPEAT_AFTER = 60.0  # seconds


class JsonFormatter(logging.Formatter):
    """A formatter that writes each record as a JSON object on one line."""

    def format(self, record: logging.LogRecord) -> str:
        line = {
            "event": record.getMessage(),
            "logger": record.name,
            "level": record.levelname.lower(),
            "timestamp": datetime.fromtimestamp(record.created, UTC).isoformat(),
        }
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return json.dumps(line)


class RepeatFilter(logging.Filter):
    """A filter that passes the same warning once in `REPEAT_AFTER` seconds, because an outage hits every request."""

    def __init__(self) -> None:
        super().__init__()
        self._quiet_until: dict[str, float] = {}

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno != logging.WARNING:
            return True
        now, message = time.monotonic(), record.getMessage()
        if now < self._quiet_until.get(message, now):
            return False
        self._quiet_until[message] = now + REPEAT_AFTER
        return True


def configure() -> None:
    """Send the relay's log lines to uvicorn's handlers, and write all lines as JSON. Do nothing without uvicorn."""
    server, relay = logging.getLogger("uvicorn"), logging.getLogger("relay")
    for handler in [*server.handlers, *logging.getLogger("uvicorn.access").handlers]:
        handler.setFormatter(JsonFormatter())
    relay.addFilter(RepeatFilter())
    for handler in server.handlers:
        relay.addHandler(handler)
