"""The documented contract of the API, read from docs/openapi.json and the manual, and the answers that clients
received in this test run.
"""

import json
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

SCHEMES = ("ecdsa", "ed25519", "bip340")
DOCS = Path(__file__).resolve().parent.parent.parent / "docs"
SUCCESSES = (200, 202)

# The documented error types. They are repeated here, so that a test fails if the documents no longer list one.
ERROR_TYPES = frozenset(
    re.findall(
        r"\w+",
        """already_performed_keygen already_voted api_key_not_found bad_n_and_t_params bad_receipt bad_request_params
        batch_too_large deletion_not_ready executor_result key_id_not_exists key_operation_before_keygen may_be_signed
        policy_in_use_by_keys policy_in_use_by_users policy_not_found policy_validation_failed reshare_conflict
        reshare_not_complete room_creation_problem rule_in_use rule_not_found rule_not_in_policy
        server_share_backup_setting_disabled share_erased share_superseded too_many_unused_keys unique_violation
        user_has_associated_keys user_id_not_exists user_name_already_exists vertex_stopped you_have_to_be_admin""",
    )
)
OTHER_ERRORS = {
    (401, "access_denied"),
    (404, "not_found"),
    (405, "method_not_allowed"),
    (413, "bad_request_params"),
    (415, "bad_request_params"),
    (429, "too_many_requests"),
    (503, "not_ready"),
}
INTERNAL = 500  # the OpenAPI document allows status 500, but no test may get it


class Seen(NamedTuple):
    """One answer that a client received. `path` has no query. `err_type` is empty if the call succeeded."""

    method: str
    path: str
    status: int
    err_type: str


# The responses that clients in this process have received. responses.py checks and clears them after each test.
SEEN: set[Seen] = set()


class Route(NamedTuple):
    """A method and path of the OpenAPI document. Parameters in the path are written as `{name}`."""

    method: str
    path: str

    def matches(self, seen: Seen) -> bool:
        """Return whether this answer came from this route."""
        pattern = re.sub(r"\{\w+\}", "[^/]+", self.path)
        return seen.method == self.method and re.fullmatch(pattern, seen.path.rstrip("/")) is not None


@cache
def _document() -> dict[str, Any]:
    found: dict[str, Any] = json.loads((DOCS / "openapi.json").read_text())
    return found


def routes() -> list[Route]:
    """Return all routes of the OpenAPI document."""
    paths = sorted(_document()["paths"].items())
    return [Route(method.upper(), path) for path, methods in paths for method in methods]


def open_routes() -> set[Route]:
    """Return the routes that can be called without a token."""
    return {route for route in routes() if not _operation(route).get("security")}


def documented(route: Route) -> set[tuple[int, str]]:
    """Return the (status, error type) pairs that the document allows for this route. `*` stands for any type."""
    return set(_answers(_operation(route)["responses"]))


def documented_errors() -> set[str]:
    """Return the error types with status 400 that docs/reference/errors.md lists."""
    return set(re.findall(r"`(\w+)` \| 400", (DOCS / "reference/errors.md").read_text()))


def _operation(route: Route) -> dict[str, Any]:
    found: dict[str, Any] = _document()["paths"][route.path][route.method.lower()]
    return found


def _answers(responses: dict[str, Any]) -> Iterator[tuple[int, str]]:
    for status, response in responses.items():
        if status == "400":
            _, narrowed = response["content"]["application/json"]["schema"]["allOf"]
            yield from ((400, err_type) for err_type in narrowed["properties"]["err_type"]["enum"])
        else:
            yield int(status), "*"
