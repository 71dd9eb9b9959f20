"""Tests of the approval of a speed-up: when it states that it replaces a payment, and what it then passes."""

from uuid import uuid4

import pytest

from audit.models import Decision
from keys.policies.check import Denied, policy_check, use_permits
from tests.audit.console import client_of
from tests.console.pages import visible
from tests.keys.policed import decide_waiting_call, rule
from tests.keys.policies.called import attach, policy_for
from tests.wallets.test_history import ONE, fields, key, step
from wallets.history.merging import merge_notes

__all__ = ["key"]
pytestmark = pytest.mark.check

DEAR = {"nonce": 7, "gas": 90_000, "payment": {"id": str(uuid4()), "max_fee": str(10**19)}}


@pytest.fixture(autouse=True)
def held(key, settings):
    settings.VERTEX_TWO_PERSON = False
    attach(key, policy_for("b", rules=(rule("operator_approval"),)))


def passes(key, peer="", **changed):
    try:
        use_permits([policy_check(share=key, action="sign", fields=fields(**DEAR | changed), peer=peer)])
    except Denied:
        return False
    return True


# The end of the first version, the differences of the second, and whether that one replaces the first.
CASES = {
    "signed": ("done", {}, True),
    "may be signed": ("released", {}, True),
    "exact bytes": ("done", {"payment": None}, True),
    "refused here": ("refused", {}, False),
    "the caller's id with another nonce": ("done", ONE | {"nonce": 8}, False),
    "other amount": ("done", {"value": 2}, False),
    "other data": ("done", {"data": b"1"}, False),
}


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize("case", CASES)
def test_decision_states_a_replacement_only_of_what_this_vertex_has_signed(key, case, is_merged):
    outcome, changed, replaces = CASES[case]
    step(key, outcome, "b", nonce=7, **ONE)
    if is_merged:
        merge_notes()
    assert not passes(key, "b", **changed)
    assert Decision.objects.get().statement.get("replaces_nonce") == ("7" if replaces else None)


@pytest.mark.parametrize("peer", ["", "b"])
@pytest.mark.parametrize("nonce", [7, 8])
def test_approval_of_a_replacement_passes_no_other_nonce(key, peer, nonce):
    step(key, "done", peer, nonce=7, **ONE)
    assert [passes(key, peer), passes(key, peer), Decision.objects.count()] == [False, False, 1]
    decide_waiting_call(approve=True)
    assert passes(key, peer, nonce=nonce) == (nonce == 7)
    assert not passes(key, peer, nonce=9)
    assert "replaces_nonce" not in Decision.objects.get(state="proposed").statement


@pytest.mark.parametrize("nonce", [7, 8])
def test_approver_reads_which_nonces_the_approval_covers(key, operators, nonce):
    step(key, "done", nonce=7, **ONE)
    assert not passes(key, nonce=nonce)
    console = client_of("viewer")
    page = visible(console.get(f"/console/audit/decision/{Decision.objects.get().id}/change/", follow=True))
    assert ("replaces the payment with nonce 7" in page, "on another nonce" in page) == (nonce == 7, nonce == 8)
    assert ("in place of an earlier payment" in page) == (nonce == 7)
