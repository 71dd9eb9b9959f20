"""Tests of calls that state the size of their room, so that nobody has to create the room before."""

import time
from collections.abc import Callable
from uuid import uuid4

import pytest

from tests.vertices.outside import Answer, Party, in_parallel, keygen_body, parallel_map, sign_body


def sign(party: Party, room: str, size: int) -> Answer:
    return party.user.call("POST /ecdsa/sign", sign_body(party, room, room_size=size))


def test_parties_generate_a_key_and_sign_without_creating_a_room(new_parties: Callable[..., list[Party]]) -> None:
    parties, room = new_parties(3), str(uuid4())
    made = parallel_map(
        parties,
        lambda party: party.user.ok("POST /ecdsa/keygen", keygen_body(party, parties, 2, room) | {"room_size": 3}),
    )
    assert made == [{}] * 3
    room = str(uuid4())
    first, second = parallel_map(parties[1:], lambda party: sign(party, room, 2))
    assert (first.status, first.body) == (200, second.body)


def test_a_signer_may_come_late(key_of: Callable[[str], list[Party]]) -> None:
    parties, room = key_of("ecdsa"), str(uuid4())

    def late() -> Answer:
        time.sleep(1.5)  # longer than a worker waits for the other signers
        return sign(parties[2], room, 2)

    first, second = in_parallel(lambda: sign(parties[0], room, 2), late)
    assert (first.status, first.body) == (200, second.body)


def test_signers_that_state_different_sizes_learn_it_at_once(key_of: Callable[[str], list[Party]]) -> None:
    parties, room = key_of("ecdsa"), str(uuid4())
    answers = in_parallel(lambda: sign(parties[0], room, 2), lambda: sign(parties[1], room, 3))
    assert [answer.error for answer in answers] == [(400, "executor_result")] * 2
    assert [answer.body for answer in answers if "timed out" in answer.body["err_msg"]] == []


@pytest.mark.parametrize("size", [1, 4, 64])
def test_impossible_number_of_signers_is_refused(key_of: Callable[[str], list[Party]], size: int) -> None:
    parties, room = key_of("ecdsa"), str(uuid4())
    assert sign(parties[0], room, size).error == (400, "bad_request_params")
    answers = in_parallel(*(lambda party=party: sign(party, room, 2) for party in parties[:2]))
    assert [answer.status for answer in answers] == [200, 200], "a refused call must not use up the room"
