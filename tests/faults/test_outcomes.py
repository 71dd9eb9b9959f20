"""Tests that the invariants of signatures through one vertex find each violation."""

import coincurve
import pytest

from tests.faults.outcomes import Counted, Ended, wrong_outcomes

KEY, MESSAGE = coincurve.PrivateKey.from_int(7), b"pay"
SIGNED = Ended(MESSAGE, "done", {"der": KEY.sign(MESSAGE).hex()})
FAILED = Ended(MESSAGE, "failed", {"err_type": "executor_result"})
UNSURE = Ended(MESSAGE, "failed", {"err_type": "may_be_signed", "digests": [SIGNED.digest]})

# name: the call, the vertices that have released a share, the count at each, whether it may fail, the violation
CASES = {
    "signed": (SIGNED, "ab", 1, False, None),
    "signed in a second attempt": (SIGNED, "abc", 1, False, None),
    "failed before the release": (FAILED, "b", 1, True, None),
    "failed after the release": (UNSURE, "a", 1, True, None),
    "other bytes": (Ended(MESSAGE, "done", {"der": KEY.sign(b"other").hex()}), "ab", 1, False, "does not verify"),
    "release not recorded": (SIGNED, "a", 1, False, "have recorded a release"),
    "failed although a quorum is left": (UNSURE, "a", 1, False, "may not cause"),
    "other error": (Ended(MESSAGE, "failed", {"err_type": "internal_problem"}), "", 1, True, "may not cause"),
    "release hidden": (FAILED, "a", 1, True, "must be may_be_signed"),
    "digest missing": (Ended(MESSAGE, "failed", {"err_type": "may_be_signed"}), "a", 1, True, "with the digest"),
    "counted twice": (SIGNED, "ab", 2, False, "has counted 2 for 1"),
    "not counted": (SIGNED, "ab", 0, False, "has counted 0 for 1"),
}


@pytest.mark.parametrize(("call", "releasing", "count", "may_fail", "violation"), CASES.values(), ids=CASES)
def test_only_violations_are_reported(
    call: Ended, releasing: str, count: int, may_fail: bool, violation: str | None
) -> None:
    vertices = [Counted(name, count, {call.digest}) for name in releasing]
    found = list(wrong_outcomes(KEY.public_key.format(), [call], vertices, "a", may_fail=may_fail))
    assert bool(found) == (violation is not None)
    assert all(str(violation) in each for each in found)
