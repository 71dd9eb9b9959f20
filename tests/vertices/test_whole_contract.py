"""Tests of all answers that clients received while the tests of this folder ran. Every route and every error type must
have occurred, and only as documented.
"""

from pathlib import Path

import pytest

from tests.vertices.contract import (
    ERROR_TYPES,
    INTERNAL,
    OTHER_ERRORS,
    SEEN,
    SUCCESSES,
    Route,
    Seen,
    documented,
    documented_errors,
    routes,
)

BAD_REQUEST = 400
pytestmark = pytest.mark.last
FOLDER = Path(__file__).parent


@pytest.fixture
def whole_stage(request: pytest.FixtureRequest) -> None:
    pass


@pytest.mark.long
def test_every_route_has_succeeded_once(whole_stage: None) -> None:
    answered = [seen for seen in SEEN if seen.status in SUCCESSES]
    # A payment needs a chain's node, so tests/ethereum/test_versions.py calls its routes.
    expected = [*(each for each in routes() if not each.path.startswith("/wallets/payments")), Route("GET", "/docs")]
    assert len(expected) > 60
    assert [" ".join(route) for route in expected if not any(map(route.matches, answered))] == []


@pytest.mark.long
def test_every_error_type_occurred(whole_stage: None) -> None:
    promised = {answer for route in routes() for answer in documented(route)}
    types = {err_type for status, err_type in promised if status == BAD_REQUEST}
    assert len(types) > 20
    assert sorted(types - {seen.err_type for seen in SEEN if seen.status == BAD_REQUEST}) == []
    # The OpenAPI document describes only known routes and methods. Unknown ones get the answers 404 and 405.
    statuses = {status for status, _ in promised} - {INTERNAL} | {404, 405}
    assert sorted(statuses - {seen.status for seen in SEEN}) == []


def test_no_undocumented_error_occurred() -> None:
    """Check the answers of all tests: the only 5xx error is `not_ready`, and each error type occurs only with its own
    status.
    """
    known = OTHER_ERRORS | {(400, err_type) for err_type in ERROR_TYPES} | {(status, "") for status in SUCCESSES}
    assert [seen for seen in sorted(SEEN) if (seen.status, seen.err_type) not in known] == []


def test_every_answer_is_documented_for_its_route() -> None:
    expected = {route: documented(route) for route in routes()}

    def described(seen: Seen) -> bool:
        found = [answers for route, answers in expected.items() if route.matches(seen)]
        return not found or bool(found[0] & {(seen.status, seen.err_type), (seen.status, "*")})

    assert [seen for seen in sorted(SEEN) if not described(seen)] == []


def test_documents_contain_all_error_types() -> None:
    promised = {err_type for route in routes() for status, err_type in documented(route) if status == BAD_REQUEST}
    assert promised == ERROR_TYPES
    assert documented_errors() == ERROR_TYPES | {"not_paid"}  # only JSON-RPC has that one
