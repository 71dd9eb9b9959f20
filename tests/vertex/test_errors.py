"""Tests that exceptions become API errors in the documented form, without internal details."""

import kombu.exceptions
import psycopg
import pytest
import redis
from django.core.exceptions import SuspiciousOperation
from django.db import InterfaceError, OperationalError, ProgrammingError
from django.http import Http404
from rest_framework import exceptions

from vertex.error_types import ERROR_STATUS
from vertex.errors import ApiError, as_api_error, exception_handler

LEAK = "host=db.internal password=hunter2"


def during_restore(cause: Exception) -> ProgrammingError:
    """Return an error as Django raises it while a database dump is being restored. `cause` is the driver's error."""
    error = ProgrammingError(LEAK)
    error.__cause__ = cause
    return error


def test_error_types_have_the_documented_statuses() -> None:
    others = {
        "access_denied": 401,
        "not_found": 404,
        "method_not_allowed": 405,
        "too_many_requests": 429,
        "internal_problem": 500,
        "not_ready": 503,
    }
    assert {name: code for name, code in ERROR_STATUS.items() if code != 400} == others
    assert len(ERROR_STATUS) == 33 + len(others)


def test_unknown_error_type_raises_an_exception() -> None:
    with pytest.raises(KeyError):
        ApiError("no_such_type", "message")


@pytest.mark.parametrize(
    ("exc", "status", "err_type"),
    [
        (ApiError("share_erased", "gone"), 400, "share_erased"),
        (exceptions.NotAuthenticated(), 401, "access_denied"),
        (exceptions.AuthenticationFailed(), 401, "access_denied"),
        (exceptions.MethodNotAllowed("PUT"), 405, "method_not_allowed"),
        (exceptions.UnsupportedMediaType("text/plain"), 415, "bad_request_params"),
        (exceptions.ParseError("bad"), 400, "bad_request_params"),
        (exceptions.Throttled(wait=7), 429, "too_many_requests"),
        (Http404(LEAK), 404, "not_found"),
        (SuspiciousOperation(LEAK), 400, "bad_request_params"),
        (OperationalError(LEAK), 503, "not_ready"),
        (InterfaceError(LEAK), 503, "not_ready"),
        (during_restore(psycopg.errors.UndefinedTable()), 503, "not_ready"),
        (during_restore(psycopg.errors.UndefinedColumn()), 503, "not_ready"),
        (during_restore(psycopg.errors.InsufficientPrivilege()), 503, "not_ready"),
        (during_restore(psycopg.errors.SyntaxError()), 500, "internal_problem"),
        (redis.ConnectionError(LEAK), 503, "not_ready"),
        (redis.BusyLoadingError(LEAK), 503, "not_ready"),
        (redis.ReadOnlyError(LEAK), 503, "not_ready"),
        (kombu.exceptions.OperationalError(LEAK), 503, "not_ready"),
        (RuntimeError(LEAK), 500, "internal_problem"),
        (KeyError("x"), 500, "internal_problem"),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, Exception) else None,
)
def test_exception_becomes_the_right_error(exc: Exception, status: int, err_type: str) -> None:
    response = exception_handler(exc, {})
    assert (response.status_code, response.data["err_type"]) == (status, err_type)
    assert set(response.data) == {"err_msg", "err_type"}
    assert "hunter2" not in response.data["err_msg"]
    assert ("Retry-After" in response.headers) == (status in (429, 503))


def test_validation_error_names_its_fields() -> None:
    nested = exceptions.ValidationError({"ids": {0: ["Bad."]}, "n": ["Too big.", "Odd."], "non_field_errors": ["No."]})
    assert as_api_error(nested).message == "ids.0: Bad.; n: Too big.; n: Odd.; No."


def test_throttled_call_gets_the_header_retry_after() -> None:
    assert exception_handler(exceptions.Throttled(wait=7), {}).headers["Retry-After"] == "7"
