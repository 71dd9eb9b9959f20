"""Helpers that write rules and policies through the API, or store them as earlier releases did."""

import hashlib
import json
from typing import Any

from keys.models import Policy, Rule
from tests.api import Api

CHECKSUMMED = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"  # an example of EIP-55


def post(admin: Api, route: str, body: Any) -> tuple[int, dict[str, Any]]:
    answer = admin.call(f"POST /admin/policies/{route}", body)
    return answer.status_code, json.loads(answer.content)


def accepted(admin: Api, route: str, /, **body: Any) -> str:
    """Return the id in the answer, or empty text if it has none."""
    status, answer = post(admin, route, body)
    assert status == 200, answer
    return str(next(iter(answer.values()), ""))


def refused(admin: Api, route: str, /, **body: Any) -> str:
    """Return the message of a refusal."""
    status, answer = post(admin, route, body)
    assert (status, answer.get("err_type")) == (400, "bad_request_params"), (body, answer)
    return str(answer["err_msg"])


def new_rule(admin: Api, kind: str, **parameters: Any) -> str:
    return accepted(admin, "add-built-in-rule", name=f"r{Rule.objects.count()}", kind=kind, parameters=parameters)


def new_policy(admin: Api, *rules: str) -> str:
    return accepted(admin, "create-policy", name=f"p{Policy.objects.count()}", rules=rules)


def paying(count: int, first: int = 0) -> dict[str, Any]:
    """Return the stored parameters of a rule `ethereum` with many recipients."""
    recipients = [hashlib.sha256(str(number).encode()).hexdigest()[:40] for number in range(first, first + count)]
    return {"chain_ids": [1], "recipients": recipients, "contract_creation": False, "calldata": False}


def stored_policy(name: str, *parameters: dict[str, Any], kind: str = "ethereum") -> Policy:
    """Store a policy without any check. It allows reshares."""
    policy = Policy.objects.create(name=name, allows=["reshare"])
    policy.rules.set(
        Rule.objects.create(name=f"{name} {number}", kind=kind, parameters=each)
        for number, each in enumerate(parameters)
    )
    return policy
