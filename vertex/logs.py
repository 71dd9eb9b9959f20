"""Configuration of logging: JSON lines on standard error, without request bodies and secrets."""

import logging
from collections.abc import MutableMapping
from typing import Any

import structlog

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
    """Drop the traceback of a refused Host header. Anybody could fill the log with these useless tracebacks."""
    if event.get("logger") == "django.security.DisallowedHost":
        event.pop("exc_info", None)
    return event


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
        "handlers": {"stderr": {"class": "logging.StreamHandler", "formatter": "json"}},
        "root": {"handlers": ["stderr"], "level": level},
        "loggers": {
            # These loggers would write URLs with queries, which can contain tokens.
            "django.request": {"level": "ERROR"},
            "django.server": {"level": "WARNING"},
            "celery": {"level": "WARNING"},  # it would write each task's result
            "kombu": {"level": "WARNING"},
            "httpx": {"level": "WARNING"},
            "httpcore": {"level": "WARNING"},
        },
    }
