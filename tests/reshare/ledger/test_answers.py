"""Tests that pages, API and metrics give one answer to the question what could still sign."""

from itertools import product

import pytest
from django.utils import timezone

from audit.models import Holding
from keys.models import ApiUser, PartyIdentity, ShareExport
from tests.api import error_of
from tests.audit.console import client_of
from tests.console.cases import GID, PARTIES, changed, hexes, holding, learn_peers, move, new_key
from tests.console.pages import visible
from tests.reshare.ledger.observations import samples

pytestmark = pytest.mark.long

OLD, OLDER = b"\x33" * 32, b"\x44" * 32
TOO_LITTLE, QUORUM = "too few to sign", "An old quorum could still sign"
# The holdings, the pages' verdict, and `could_sign`.
CASES = {
    "nothing": ([], "no other shares or copies", False),
    "a share and its own backup": ([("g", "share", OLD), ("g", "backup", OLD)], TOO_LITTLE, False),
    "shares of two generations": ([("g", "share", OLD), ("b", "share", OLDER)], TOO_LITTLE, False),
    "a share and another backup": ([("g", "share", OLD), ("a", "backup", OLD)], QUORUM, True),
    "parked shares": ([("g", "parked", OLD), ("x", "parked", OLD)], QUORUM, True),
    "present backups": ([("g", "backup", GID), ("a", "backup", GID)], "keep them apart", True),
    "the whole key": ([("g", "export", GID)], "A copy of the whole key could sign", True),
}


@pytest.mark.parametrize("case", CASES)
def test_pages_api_and_metrics_agree(operators, admin, bob, case):
    held, verdict, could_sign = CASES[case]
    key, viewer = new_key("<i>Hot</i>"), client_of("viewer")
    learn_peers()
    for each in held:
        holding(key, *each)
    shown = admin.call(f"GET /keys/{key.id}/ledger").json()
    assert (shown["could_sign"], shown["old_quorum"]) == (could_sign, verdict == QUORUM)
    assert (shown.pop("erasures"), shown.pop("erasures_truncated")) == ([], False)
    assert admin.call("GET /ledger").json()["results"] == [shown] * bool(held)
    assert (samples("vertex_old_quorums"), sum(samples("vertex_holdings").values())) == (
        {(): verdict == QUORUM},
        len(held),
    )
    for page in ("/console/audit/deletion/?keys=9", f"/console/keys/keyshare/{key.id}/change/"):
        text = visible(viewer.get(page))
        assert verdict in text
        assert ("an unverified vertex: unused share" in text) == (case == "parked shares")
        assert not held or (
            "<i>Hot</i>" in text and f"gamma: {Holding(kind=held[0][1], is_old=True).label} since" in text
        )
    above_table = visible(viewer.get("/console/audit/deletion/")).partition("Export CSV")[0]
    assert ("1 old quorum could still sign" in above_table) == (verdict == QUORUM)
    overview = visible(viewer.get("/console/"))
    assert ("1 old quorum could still sign" in overview) == (verdict == QUORUM)
    assert bob.call("GET /ledger").json()["results"] == []
    for route in ("ledger", "ledger/receipts"):
        assert error_of(bob.call(f"GET /keys/{key.id}/{route}"))[1] == "key_id_not_exists"


def test_approvers_of_a_move_see_what_could_remain(operators, admin, worker):
    key = new_key()
    learn_peers()
    ShareExport.objects.create(share=key, caller="admin", kind="backup")
    decision = move([key])
    for name in "bg":
        holding(key, name, "backup", GID)
    [warning] = admin.call(f"GET /decisions/{decision.id}").json()["ledger_warnings"]
    assert warning.endswith("2 old shares could remain, and signing takes 2: beta has a backup; gamma has a backup.")
    assert warning in visible(client_of("approver").get(f"/console/audit/decision/about/move/{decision.subject}/"))


@pytest.mark.parametrize("is_same_user", [True, False])
def test_key_that_was_joined_twice_is_counted_once(operators, admin, bob, is_same_user):
    first = new_key("Treasury", state="erased", sealed_share=None, data_key=None, gid=OLDER)
    learn_peers()
    holding(first, "a", "backup", OLDER)
    again = {"identity": PartyIdentity.objects.create(public=b"\x77" * 32), "user": first.user}
    again |= {} if is_same_user else {"user": ApiUser.objects.get(name="bob")}
    second = changed(new_key("Treasury", parties=["77" * 32, *hexes("bd")]), **again)
    for key, name in product((first, second), "gx"):
        holding(key, name, "share")
    Holding.objects.filter(key_id=first.identity_id, party=PARTIES["g"]).update(lost_at=timezone.now())
    entries = admin.call("GET /ledger").json()["results"]
    rows = {x["key_id"]: [row for each in x["generations"] for row in each["holdings"]] for x in entries}
    sizes = {str(second.id): 3} if is_same_user else {str(first.id): 3, str(second.id): 2}
    assert {key_id: len(each) for key_id, each in rows.items()} == sizes
    assert (samples("vertex_old_quorums"), sum(samples("vertex_holdings").values())) == ({(): 1}, 3)
    text = visible(client_of("viewer").get("/console/audit/deletion/"))
    assert (text.count("gamma: old share"), "2 × old share" in text) == (len(sizes), False)
    if is_same_user:
        shown = admin.call(f"GET /keys/{first.id}/ledger").json()
        assert [erasure["memory"]["state"] for erasure in shown.pop("erasures")] == ["not_covered"]
        assert shown == entries[0] | {"erasures_truncated": False}
        held = [(row["here"], bool(row["lost_at"])) for row in rows[str(second.id)]]
        assert sorted(held) == [(False, False), (False, True), (True, False)]
    seen = [row["kind"] for x in bob.call("GET /ledger").json()["results"] for row in x["generations"][0]["holdings"]]
    assert seen == ([] if is_same_user else ["share", "share"])
