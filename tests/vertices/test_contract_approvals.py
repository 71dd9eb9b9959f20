"""A test of the routes `/approvals` at running vertices."""

from collections.abc import Callable

from tests.vertices.outside import Party, keygen, sign
from tests.vertices.policies import NOTHING, add_built_in_rule, create_policy, route, try_to_sign


def test_call_is_approved_and_denied_as_an_approval(new_parties: Callable[..., list[Party]]) -> None:
    owners = new_parties(2, "ed25519")
    keygen(owners, 2)
    first, admin = owners[0], owners[0].admin
    policy = create_policy(admin, add_built_in_rule(admin, "operator_approval"))
    admin.ok(route("attach-policy-to-key"), {"key_id": first.key_id, "policy_id": policy})

    def waiting(**fields: str) -> str:
        refusal = try_to_sign(owners, **fields)[0]
        [waits] = [row for row in first.user.ok("GET /approvals")["results"] if row["state"] == "pending"]
        assert f"approval {waits['approval_id']}" in refusal.body["err_msg"]
        return f"/approvals/{waits['approval_id']}"

    assert admin.ok(f"POST {waiting()}/approve", {"reason": "as agreed"})["state"] == "approved"
    sign(owners)
    path = waiting(msg="00")
    assert admin.refused(f"POST {path}/deny", {"statement_hash": "00" * 32}) == "policy_validation_failed"
    assert admin.ok(f"POST {path}/deny", {})["state"] == "denied"
    assert admin.refused(f"POST {path}/approve", {}) == "already_voted"
    assert admin.call(f"POST /approvals/{NOTHING}/deny", {}).error == (404, "not_found")
    events = admin.ok("GET /audit/events?action=decision.rejected")["results"]
    about_key = [event["data"]["decision"] for event in events if event["data"].get("key_id") == first.key_id]
    assert about_key == [path.removeprefix("/approvals/")]
