"""Tests of requests that wait at the same time. They share a room, but each is judged and answered by itself."""

import pytest

from tests.vertices.outside import parallel_map
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.wallets import Body, OpenCall, Wallet, outcomes

pytestmark = pytest.mark.long

CALLS = 16  # twice the number of rooms in which a key signs at a time
FIVE = {"calls": 5, "seconds": 31_622_400}


def begin_together(cluster: Companies, wallet: Wallet, bodies: list[Body]) -> list[OpenCall]:
    """Make asynchronous calls while the initiator's worker is frozen, so that all of them wait at the same time."""
    with cluster.frozen("a", "worker"):
        return parallel_map(bodies, wallet.begin)


def test_concurrent_calls_share_rooms_and_get_their_own_answers(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("b", "message_prefix", prefixes=["aa"])
    bodies = [wallet.body(msg=f"{'aa' if index % 4 else 'bb'}77{index:02x}", signers=["b"]) for index in range(CALLS)]
    errors = [call.end() for call in begin_together(cluster, wallet, bodies)]
    assert [error and outcomes(error)["b"] for error in errors] == ["refused", None, None, None] * (CALLS // 4)
    rooms = [wallet.rooms(body) for body in bodies]
    assert len({room for each in rooms for room in each}) < CALLS
    assert [len(each) for each in rooms] == [1] * CALLS, "a refusal must not fail the other calls of its room"


@pytest.mark.parametrize("limited", "ab")
def test_exactly_as_many_concurrent_calls_pass_as_fit(cluster: Companies, wallet: Wallet, limited: str) -> None:
    wallet.set_rule(limited, "rate", **FIVE)
    bodies = [wallet.body(signers=["b"]) for _ in range(CALLS)]
    errors = [call.end() for call in begin_together(cluster, wallet, bodies)]
    assert errors.count(None) == 5
    for body, error in zip(bodies, errors, strict=True):
        assert bool(wallet.events(limited, "sign.released", body)) == (error is None)
        if error is not None:
            has_left = wallet.events("a", "sign.released", body)
            assert error["err_type"] == ("may_be_signed" if has_left else "policy_validation_failed")


@pytest.mark.parametrize("limited", "ab")
def test_limit_is_checked_for_a_whole_room_before_any_release(wallet: Wallet, limited: str) -> None:
    wallet.set_rule(limited, "rate", **FIVE)
    bodies = [wallet.body() for _ in range(7)]
    errors = wallet.batch(bodies, signers=["b"])
    assert [error and error["err_type"] for error in errors] == [None] * 5 + ["policy_validation_failed"] * 2
    assert [wallet.released(body) for body in bodies[4:]] == ["ab", "", ""]


def test_shared_room_that_fails_is_tried_again_call_by_call(cluster: Companies, wallet: Wallet) -> None:
    bodies = [wallet.body() for _ in range(3)]
    with cluster.stalled("b"):
        assert wallet.batch(bodies) == [None] * 3
    assert [wallet.attempts(body) for body in bodies] == [["b", "c"]] * 3
    first, second = zip(*map(wallet.rooms, bodies), strict=True)
    assert (len(set(first)), len(set(second))) == (1, 3)
