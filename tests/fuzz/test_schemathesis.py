"""Test of a real vertex with random requests, which schemathesis generates from the OpenAPI document.

Valid and invalid requests are sent as user and as admin. VERTEX_FUZZ_EXAMPLES is the number of requests for each
operation and role (`make fuzz`). VERTEX_FUZZ_SEED is the seed of the random requests.
"""

import os
from itertools import count
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import schemathesis
from hypothesis import HealthCheck, Phase, seed, settings
from schemathesis.checks import not_a_server_error
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    negative_data_rejection,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
)

from tests.fuzz.conftest import Target
from tests.vertices.outside import Caller

pytest_plugins = ["schemathesis.pytest.plugin"]
EXAMPLES = int(os.environ.get("VERTEX_FUZZ_EXAMPLES", "2"))
SEED = int(os.environ.get("VERTEX_FUZZ_SEED", "1"))
CHECKS = [
    not_a_server_error,
    status_code_conformance,
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    negative_data_rejection,
]
schema = schemathesis.openapi.from_path(Path(__file__).resolve().parent.parent.parent / "docs" / "openapi.json")
# Generate no unknown parameters, because a vertex ignores them. Generate no tokens, because other tests cover them.
schema.config.generation.allow_extra_parameters = False
schema.config.generation.with_security_parameters = False
turn = count()


def has_null(value: object) -> bool:
    if isinstance(value, dict):
        return any(item is None or has_null(item) for item in value.values())
    return isinstance(value, list) and any(map(has_null, value))


def with_existing_id(field: str, value: Any, ids: dict[str, list[Any]]) -> Any:
    """Replace a generated id by one that exists on the vertex. Return a value that is not an id unchanged."""
    if field not in ids or (isinstance(value, str) and not is_uuid(value)) or not isinstance(value, (str, list)):
        return value
    if isinstance(value, list) and not all(isinstance(each, str) and each.startswith("vtx1") for each in value):
        return value
    return ids[field][next(turn) % len(ids[field])]


def is_uuid(text: str) -> bool:
    try:
        return str(UUID(text)) == text
    except ValueError:
        return False


@pytest.mark.parametrize("role", ["user", "admin"])
@schema.parametrize()
@seed(SEED)
@settings(
    max_examples=EXAMPLES,
    deadline=None,
    database=None,
    phases=[Phase.explicit, Phase.generate],
    suppress_health_check=list(HealthCheck),
)
def test_vertex_answers_as_its_openapi_document_says(case: schemathesis.Case, target: Target, role: str) -> None:
    for part in (case.path_parameters, case.query, case.body):
        if isinstance(part, dict):
            part.update({field: with_existing_id(field, value, target.ids) for field, value in part.items()})
    headers = {"Authorization": target.tokens[role]}
    in_json_rpc = case.path.startswith("/wallets/ethereum/")  # its refusals have the status 200
    may_accept = in_json_rpc or has_null(case.body)  # in an optional field, null means omitted
    checks = [check for check in CHECKS if not (may_accept and check is negative_data_rejection)]
    try:
        case.call_and_validate(base_url=target.url, headers=headers, checks=checks, timeout=30)
    except Exception as error:
        error.add_note(f"VERTEX_FUZZ_SEED={SEED} VERTEX_FUZZ_EXAMPLES={EXAMPLES}, as {role}")
        raise
    if case.path == "/admin/stop":  # start the vertex again for later calls
        Caller(target.url, target.tokens["admin"]).call("POST /admin/start", {})
