"""Tests that a policy reaches the share that signs, whichever share of its key the operator names."""

import os

import pytest

from keys.models import KeyShare, PartyIdentity, Policy
from tests.api import error_of
from tests.audit.console import client_of
from tests.console.cases import new_key

pytestmark = pytest.mark.check

ATTACH, DETACH = "POST /admin/policies/attach-policy-to-key", "POST /admin/policies/detach-policy-from-key"


def shares_of(*lines):
    """Return the shares of one key. Each line has the states of the shares under one identity."""
    made = []
    for line in lines:
        identity, share = PartyIdentity.objects.create(public=os.urandom(32)), None
        for number, state in enumerate(line.split(), 2):
            gone = {"sealed_share": None, "data_key": None} if state in ("erased", "discarded") else {}
            share = new_key(gid=os.urandom(32), state=state, generation=number, predecessor=share, **gone)
            KeyShare.objects.filter(id=share.id).update(identity=identity, parties=[identity.public.hex()])
            made.append(share)
    return made


def protected():
    return " ".join(KeyShare.objects.exclude(policy=None).order_by("created_at").values_list("state", flat=True))


@pytest.mark.parametrize("where", ["api", "console"])
@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["erased active"], "erased active"),
        (["erased quarantined parked"], "erased quarantined parked"),
        (["erased", "active"], "active"),
        (["erased", "quarantined"], "quarantined"),
        (["erased", "erased active"], "erased active"),
        (["discarded", "parked"], "parked"),
        (["parked", "active"], "parked active"),
        (["quarantined", "parked"], "quarantined parked"),
        (["active", "active"], "active"),
        (["erased"], ""),
        (["superseded", "discarded"], ""),
    ],
    ids=str,
)
def test_policy_for_the_first_share_reaches_all_that_may_sign(operators, admin, where, lines, expected):
    first, policy = shares_of(*lines)[0], Policy.objects.create(name="Limit")
    if where == "api":
        answer = admin.call(ATTACH, {"key_id": str(first.id), "policy_id": str(policy.id)})
        assert answer.status_code == 200 if expected else error_of(answer) == (400, "share_erased")
    else:
        page = client_of("operator").post(f"/console/keys/policy/of-key/{first.id}/?policy={policy.id}", follow=True)
        assert ("The policy is attached" if expected else "no longer holds a share") in page.text
    assert protected() == expected


def test_one_operator_cannot_replace_a_policy_by_the_id_of_a_share_without_one(admin, db, settings, new_operator):
    settings.VERTEX_TWO_PERSON = True
    erased, present = shares_of("erased active")
    KeyShare.objects.filter(id=present.id).update(policy=Policy.objects.create(name="Limit"))
    body = {"key_id": str(erased.id), "policy_id": str(Policy.objects.create(name="None").id)}
    assert new_operator("olga", "operator")[1].call(ATTACH, body).status_code == 202
    assert KeyShare.objects.get(id=present.id).policy.name == "Limit"


def test_detaching_frees_the_present_share_and_then_the_erased_one(operators, admin):
    erased, _ = shares_of("erased", "active")
    KeyShare.objects.update(policy=Policy.objects.create(name="Limit"))
    for left in ("erased", ""):
        assert admin.call(DETACH, {"key_id": str(erased.id)}).status_code == 200
        assert protected() == left


def test_proposal_is_refused_once_the_vertex_has_left_the_key(admin, db, settings, new_operator):
    settings.VERTEX_TWO_PERSON = True
    (share,), policy = shares_of("active"), Policy.objects.create(name="Grant", allows=["export"])
    asked = new_operator("olga", "operator")[1].call(ATTACH, {"key_id": str(share.id), "policy_id": str(policy.id)})
    KeyShare.objects.update(state="erased", sealed_share=None, data_key=None)
    assert admin.call(f"GET {asked['Location']}").status_code == 200
    answer = new_operator("anna", "approver")[1].call(f"POST {asked['Location']}/approve", {})
    assert error_of(answer) == (400, "share_erased")
