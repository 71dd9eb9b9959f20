"""The invariants of signatures through one vertex. They compare the calls' ends with what the vertices have stored."""

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

import coincurve

SIGNERS = 2


@dataclass(frozen=True)
class Ended:
    """A call that has ended: the message that it asked to sign, and its operation's state and result."""

    message: bytes
    state: str
    result: dict[str, Any]

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.message).hexdigest()

    @property
    def outcome(self) -> str:
        return "signed" if self.state == "done" else str(self.result["err_type"])

    def is_valid(self, public_key: bytes) -> bool:
        """Return whether the call has a valid signature of its message."""
        key = coincurve.PublicKey(public_key)
        return self.state == "done" and key.verify(bytes.fromhex(self.result["der"]), self.message)


@dataclass(frozen=True)
class Counted:
    """The number of calls that a vertex's limit has counted, and the digests whose shares the vertex has released."""

    vertex: str
    count: int
    released: set[str]


def wrong_outcomes(
    public_key: bytes, calls: Sequence[Ended], vertices: Sequence[Counted], initiator: str, *, may_fail: bool
) -> Iterator[str]:
    """Yield a message for each violation. `may_fail`: whether the fault may leave a call without a signature."""
    for call in calls:
        releasing = {each.vertex for each in vertices if call.digest in each.released}
        if call.state == "done":
            if not call.is_valid(public_key):
                yield "a signature does not verify"
            if initiator not in releasing or len(releasing) < SIGNERS:
                yield f"a call is signed, but only {sorted(releasing)} have recorded a release"
        elif not may_fail or call.outcome not in ("executor_result", "may_be_signed"):
            yield f"the fault may not cause this error: {call.result}"
        elif initiator in releasing and (call.outcome, call.result.get("digests")) != ("may_be_signed", [call.digest]):
            yield f"an error after the release must be may_be_signed, with the digest: {call.result}"
    for each in vertices:
        if each.count != len(each.released):
            yield f"the limit of {each.vertex} has counted {each.count} for {len(each.released)} released requests"
