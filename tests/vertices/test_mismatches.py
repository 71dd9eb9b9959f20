"""Tests with real vertices that one wrong `key_id` ends a reshare at all parties at once, and blocks no key."""

from uuid import uuid4

import pytest

from tests.vertices.outside import approve_reshare, in_parallel, keygen, reshare_body, reshare_of, reshared, room, until

pytestmark = pytest.mark.long
STAYS, LEAVES, JOINS = "existing-party", "departing-party", "new-party"


def call(party, role, new, name, **more):
    body = reshare_body(party, new, 2, name) | more
    return lambda: party.user.call(f"POST /ecdsa/reshare/{role}", body, Prefer="wait=40")


def test_stayer_that_names_its_other_key_blocks_neither_key(new_parties):
    (a, b, c, d), other = new_parties(4), new_parties(3)
    keygen([a, b, c], 2)
    keygen(other, 2)
    # With a threshold of two, b would already refuse a quorum that has both of its parties.
    approve_reshare([a, b, c], [a, b, d], 3)
    approve_reshare([other[1]], [a, b, d, other[1]], 3)

    def replace_c(second):
        name, roles = room(a, 4), [(a, STAYS), (second, STAYS), (c, LEAVES), (d, JOINS)]
        return in_parallel(*(call(party, role, [a, b, d], name, new_threshold=3) for party, role in roles))

    for answer in replace_c(other[1]):
        assert answer.error == (400, "executor_result")
        assert answer.body["err_msg"].startswith("parameters differ: the key that key_id")
    assert [answer.status for answer in replace_c(b)] == [200] * 4
    reshared(other, 2)


@pytest.mark.parametrize("size", [{}, {"room_size": 3}], ids=["created room", "stated size"])
def test_joiner_with_an_unlisted_key_ends_early_and_late_calls(new_parties, size):
    (a, b, c, d), unlisted = new_parties(4), new_parties(4)[3]
    keygen([a, b, c], 2)
    new, name = [a, b, d], str(uuid4()) if size else room(a, 3)
    approve_reshare([a, b], new, 2)
    early, wrong = in_parallel(call(a, STAYS, new, name, **size), call(unlisted, JOINS, new, name, **size))
    body = reshare_body(b, new, 2, name) | size
    late = b.user.call(f"POST /ecdsa/reshare/{STAYS}", body, Idempotency_Key=name)
    assert wrong.error == (400, "bad_request_params")
    assert early.error == late.error == (400, "executor_result")
    for answer in (early, wrong, late):
        assert "is not in keygen_ids" in answer.body["err_msg"]
        assert unlisted.keygen_id in answer.body["err_msg"]
    assert late.body["err_msg"].endswith("use a new Idempotency-Key")
    reshared([a, b], 2, [d])


def test_reshare_can_be_retried_after_a_joiner_expected_another_key(new_parties):
    (a, b, c, d), fresh = new_parties(4), new_parties(4)[3]
    keygen([a, b, c], 2)
    new, name = [a, b, d], room(a, 3)
    approve_reshare([a, b], new, 2)
    wrong = call(d, JOINS, new, name, expected_pubkey="02" + "11" * 32)
    for answer in in_parallel(call(a, STAYS, new, name), call(b, STAYS, new, name), wrong):
        assert "expected_pubkey" in answer.body["err_msg"]
    until(lambda: [(reshare_of(party)["state"], party.key["state"]) for party in (a, b)], [("aborted", "active")] * 2)
    reshared([a, b], 2, [fresh])
