"""Tests that this folder's other tests, taken together, have exercised every route and every error type."""

import re
from pathlib import Path

import pytest

from tests.vertices.contract import (
    ERROR_TYPES,
    INTERNAL,
    SUCCESSES,
    Route,
    Seen,
    documented,
    documented_errors,
    routes,
)
from tests.vertices.responses import is_documented, saved_responses

BAD_REQUEST = 400
pytestmark = pytest.mark.last
FOLDER = Path(__file__).parent


@pytest.fixture
def responses(pytestconfig):
    tests = [
        f"{file.relative_to(pytestconfig.rootpath)}::{name}"
        for file in FOLDER.rglob("test_*.py")
        if file != Path(__file__)
        for name in re.findall(r"^def (test_\w+)", file.read_text(), re.MULTILINE)
    ]
    saved = saved_responses(pytestconfig)
    if missing := [test for test in tests if test not in saved]:
        pytest.skip(
            f"first run `pytest tests/vertices --suite all`; {len(missing)} tests are left, such as {missing[0]}"
        )
    return {seen for test in tests for seen in saved[test]}


@pytest.mark.long
def test_every_route_has_succeeded_once(responses) -> None:
    answered = [seen for seen in responses if seen.status in SUCCESSES]
    # A payment needs a chain's node, so tests/ethereum/test_versions.py calls its routes.
    expected = [*(each for each in routes() if not each.path.startswith("/wallets/payments")), Route("GET", "/docs")]
    assert len(expected) > 60
    assert [" ".join(route) for route in expected if not any(map(route.matches, answered))] == []


@pytest.mark.long
def test_every_error_type_occurred(responses) -> None:
    promised = {answer for route in routes() for answer in documented(route)}
    types = {err_type for status, err_type in promised if status == BAD_REQUEST}
    assert len(types) > 20
    assert sorted(types - {seen.err_type for seen in responses if seen.status == BAD_REQUEST}) == []
    # The OpenAPI document describes only known routes and methods. Unknown ones get the answers 404 and 405.
    statuses = {status for status, _ in promised} - {INTERNAL} | {404, 405}
    assert sorted(statuses - {seen.status for seen in responses}) == []


@pytest.mark.parametrize(
    ("status", "err_type", "expected"),
    [
        (503, "not_ready", True),
        (400, "not_ready", False),
        (500, "internal_problem", False),
        (400, "rule_in_use", False),
    ],
)
def test_response_must_be_documented_for_its_route(status, err_type, expected):
    assert is_documented(Seen("GET", "/health/ready", status, err_type)) == expected


def test_documents_contain_all_error_types() -> None:
    promised = {err_type for route in routes() for status, err_type in documented(route) if status == BAD_REQUEST}
    assert promised == ERROR_TYPES
    assert documented_errors() == ERROR_TYPES | {"not_paid"}  # only JSON-RPC has that one
