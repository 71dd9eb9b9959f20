"""Tests that the client takes `err_code` and `retry_key` from the vertex's fields, and never from its message."""

import httpx
import pytest
from vertex_client import _error_codes
from vertex_client.errors import VertexError

from keys.sessions.faults import TIMED_OUT, WaitEnded
from tests.client.vertices import Memory
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

MESSAGE = "not finished in time: see /operations/1, or use the same Idempotency-Key"


@pytest.mark.parametrize("fields", [{}, {"err_code": "in_progress", "retry_key": "same"}])
def test_code_and_retry_key_are_those_of_the_response(fields):
    response = httpx.Response(400, json={"err_type": "executor_result", "err_msg": MESSAGE, **fields})
    with pytest.raises(VertexError) as raised:
        Memory([response]).client().key("K")
    assert (raised.value.err_code, raised.value.retry_key) == (fields.get("err_code"), fields.get("retry_key"))


def test_client_acts_only_on_codes_that_a_vertex_sends():
    known = {value for name, value in vars(_error_codes).items() if name.isupper()}
    assert known - set(ErrorCode) == {_error_codes.CERTIFICATE_UNTRUSTED}


def test_code_survives_storage():
    assert ApiError.from_body(WaitEnded("late", TIMED_OUT).body).body["err_code"] == "timed_out"
