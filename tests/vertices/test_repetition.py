"""A test that running vertices sign the repetition that the error `may_be_signed` demands."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import psycopg

from cluster.cluster import Cluster
from cluster.transfers import transfer
from tests.vertices.outside import Party, keygen, parallel_map, room, sign, sign_body, until
from tests.vertices.policies import add_built_in_rule, create_policy, route

ETHER = 10**18


def payment(nonce: int) -> dict[str, str]:
    transaction = transfer(7 * ETHER // 10, nonce=nonce)
    return {"msg": transaction.encode().hex(), "hash_algo": "keccak256"}


def test_payment_that_may_be_signed_is_repeated_within_limit_rate_and_approval(
    cluster: Cluster, new_parties: Callable[..., list[Party]]
) -> None:
    a, b, c = parties = new_parties(3)
    keygen(parties, 2)
    rules = [
        add_built_in_rule(a.admin, "ethereum", chain_ids=[1], max_fee=str(ETHER), max_value_per_day=str(ETHER)),
        add_built_in_rule(a.admin, "rate", calls=1, seconds=366 * 86_400),
        add_built_in_rule(a.admin, "operator_approval"),
    ]
    policies = create_policy(a.admin, *rules), create_policy(b.admin)
    for party, policy in zip((a, b), policies, strict=True):
        party.admin.ok(route("attach-policy-to-key"), {"key_id": party.key_id, "policy_id": policy})
    asked = a.user.call("POST /ecdsa/sign", sign_body(a, room(a, 2), **payment(0)))
    a.admin.ok(f"POST /decisions/{asked.body['decision_id']}/approve", {})

    # The lock holds b back before its release. It gets a rule that refuses the payment once a's share has left.
    name, refusing = room(a, 2), add_built_in_rule(b.admin, "allowed_actions", actions=["refresh"])
    with ThreadPoolExecutor(1) as pool, psycopg.connect(cluster.owner_url(cluster.vertices[1].name)) as database:
        database.execute("SELECT FROM keys_keyshare WHERE id = %s FOR NO KEY UPDATE", [b.key_id])
        calls = pool.submit(
            parallel_map,
            (a, b),
            lambda party: party.user.call("POST /ecdsa/sign", sign_body(party, name, **payment(0))),
        )
        until(lambda: len(a.admin.ok(f"GET /audit/events?action=sign.released&subject={a.key_id}")["results"]), 1)
        b.admin.ok(route("add-rule-to-policy"), {"policy_id": policies[1], "rule_id": refusing})
    assert [answer.error[1] for answer in calls.result()] == ["may_be_signed", "policy_validation_failed"]

    sign([a, c], **payment(0))
    another = a.user.call("POST /ecdsa/sign", sign_body(a, room(a, 2), **payment(1)))
    assert "would exceed the limit" in another.body["err_msg"]
