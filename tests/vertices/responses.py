"""The fixtures that check each test's API responses against the OpenAPI document, and save them in pytest's cache.

The tests of this folder run in several suites and processes, so test_whole_contract.py reads the saved responses.
"""

import json
from functools import cache
from hashlib import sha256

import pytest

from tests.vertices.contract import ERROR_TYPES, OTHER_ERRORS, SEEN, SUCCESSES, Seen, documented, routes

# The only 5xx error is `not_ready`, and each error type occurs only with its own status.
KNOWN = OTHER_ERRORS | {(400, err_type) for err_type in ERROR_TYPES} | {(status, "") for status in SUCCESSES}


@cache
def _documented_by_route():
    return {route: documented(route) for route in routes()}


def is_documented(seen):
    if (seen.status, seen.err_type) not in KNOWN:
        return False
    expected = next((found for route, found in _documented_by_route().items() if route.matches(seen)), None)
    return expected is None or bool(expected & {(seen.status, seen.err_type), (seen.status, "*")})


@pytest.fixture(scope="package", autouse=True)
def forget_responses_of_other_folders():
    SEEN.clear()


@pytest.fixture(autouse=True)
def responses_are_documented(request):
    yield
    responses = sorted(SEEN)
    SEEN.clear()
    test = request.node.nodeid
    file = request.config.cache.mkdir("responses") / sha256(test.encode()).hexdigest()
    file.write_text(json.dumps([test, responses]))
    wrong = [seen for seen in responses if not is_documented(seen)]
    assert not wrong, f"undocumented responses: {wrong}"


def saved_responses(config):
    """Return the responses of each test function's last run, by `path::function`."""
    saved = {}
    for file in config.cache.mkdir("responses").iterdir():
        test, responses = json.loads(file.read_text())
        saved.setdefault(test.partition("[")[0], set()).update(Seen(*response) for response in responses)
    return saved
