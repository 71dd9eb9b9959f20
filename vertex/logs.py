"""Configuration of logging: JSON lines on standard error, without request bodies and secrets."""

import logging
import sys
import time
from collections.abc import MutableMapping
from threading import Lock
from typing import Any

import structlog

OUTAGE = "back_end_unavailable"
OUTAGE_ENDS_AFTER = 30.0  # seconds without the same error, after which it is logged again

# Fields that are redacted, because a secret could be logged under these names by mistake.
_SECRETS = frozenset(
    {
        "api_key",
        "authorization",
        "body",
        "cookie",
        "master_key",
        "password",
        "payload",
        "secret",
        "seed",
        "share",
        "token",
    }
)


def _redact(logger: Any, method: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    for name in _SECRETS & event.keys():
        event[name] = "<redacted>"
    return event


def _one_line(logger: Any, method: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """Drop the tracebacks that would only fill the log: those of an outage, and of a refused Host header."""
    if event.get("logger") == "django.security.DisallowedHost":
        event.pop("exc_info", None)
    if outage := _outage_in(event.get("exc_info")):
        del event["exc_info"]
        event.update({"event": OUTAGE, "during": event["event"], "error": outage})
    return event


def _outage_in(exc_info: Any) -> str:
    """Return the first line of a logged exception if it means that PostgreSQL or Redis is down, else ""."""
    if not exc_info:
        return ""
    from vertex.outages import is_backend_down

    error = sys.exception() if exc_info is True else exc_info[1] if isinstance(exc_info, tuple) else exc_info
    return f"{type(error).__name__}: {error}".partition("\n")[0] if is_backend_down(error) else ""


class OncePerOutage(logging.Filter):
    """The filter that passes an outage once for each request that it hits, and once for all other work."""

    def __init__(self) -> None:
        super().__init__()
        self._seen: dict[tuple[str, str], float] = {}  # the last time of each error and request, the oldest first
        self._lock = Lock()

    def filter(self, record: logging.LogRecord) -> bool:
        if isinstance(record.msg, dict):
            outage = record.msg.get("error", "") if record.msg.get("event") == OUTAGE else ""
        else:
            outage = _outage_in(record.exc_info)
        if not outage:
            return True
        context, now = structlog.contextvars.get_contextvars(), time.monotonic()
        line = outage, str(context.get("request_id") or context.get("request_ids"))
        with self._lock:
            while self._seen and self._seen[oldest := next(iter(self._seen))] < now - OUTAGE_ENDS_AFTER:
                del self._seen[oldest]
            is_new = self._seen.pop(line, None) is None
            self._seen[line] = now
        return is_new


_SHARED: list[Any] = [
    structlog.contextvars.merge_contextvars,
    structlog.stdlib.add_logger_name,
    structlog.stdlib.add_log_level,
    structlog.processors.TimeStamper(fmt="iso", utc=True),
    structlog.stdlib.PositionalArgumentsFormatter(),
    _one_line,
    structlog.processors.format_exc_info,
    _redact,
]


def configure(level: str) -> dict[str, Any]:
    """Set up structlog. Return Django's ``LOGGING``, which gives the standard library's loggers the same format."""
    # No line names its source file, thread or process ("Optimization" in Python's Logging HOWTO).
    logging._srcfile = None
    logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False
    structlog.configure(
        processors=[
            structlog.stdlib.filter_by_level,
            *_SHARED,
            structlog.stdlib.ProcessorFormatter.wrap_for_formatter,
        ],
        logger_factory=structlog.stdlib.LoggerFactory(),
        cache_logger_on_first_use=True,
    )
    return {
        "version": 1,
        "disable_existing_loggers": False,
        "formatters": {
            "json": {
                "()": structlog.stdlib.ProcessorFormatter,
                "processors": [
                    structlog.stdlib.ProcessorFormatter.remove_processors_meta,
                    structlog.processors.JSONRenderer(default=str),
                ],
                "foreign_pre_chain": _SHARED,
            }
        },
        "filters": {"outages": {"()": OncePerOutage}},
        "handlers": {"stderr": {"class": "logging.StreamHandler", "formatter": "json", "filters": ["outages"]}},
        "root": {"handlers": ["stderr"], "level": level},
        "loggers": {
            # These loggers would write URLs with queries, which can contain tokens.
            "django.request": {"level": "ERROR"},
            "django.server": {"level": "WARNING"},
            "celery": {"level": "WARNING"},  # it would write each task's result
            "kombu": {"level": "WARNING"},
            "httpx2": {"level": "WARNING"},
            "httpcore2": {"level": "WARNING"},
        },
    }
