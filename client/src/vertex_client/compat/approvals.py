"""The answer of `approve(id)`. One release returned a dict for this call, the next one a `Decision`."""

from dataclasses import astuple
from typing import Any

from vertex_client.answers import Decision
from vertex_client.decoding import decode, read


class ApprovedCall(Decision, dict[str, Any]):  # noqa: PLW1641  # neither base can be hashed
    """A decision about a call that is also a dict like those of `approvals`."""

    def __eq__(self, other: object) -> bool:
        if isinstance(other, dict):
            return dict(self) == dict(other)
        return type(other) is Decision and astuple(self) == astuple(other)

    def __ne__(self, other: object) -> bool:
        return not self == other


def read_approved(data: Any) -> Decision:
    """Convert the answer of `POST /decisions/{id}/approve`. Raises BadAnswer."""
    decision = read(Decision)(data)
    if "approval" not in data:
        return decision
    approved = ApprovedCall(**vars(decision))
    approved.update(decode(dict[str, Any], data["approval"], "answer.approval"))
    return approved
