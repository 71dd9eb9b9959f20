"""Tests of the error `may_be_signed`: the call has failed, but another party may have the signature."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from typing import Any
from unittest.mock import patch

import pytest
from django.utils import timezone

from keys.calls import operations, performing
from keys.calls.answers import Answer
from keys.models import Operation, ProtocolSession
from keys.sessions import runner, services, worker
from keys.signing.handler import RELEASED
from keys.signing.start import signing_cancel, signing_unfinished_error
from mpc.wire import Bundle, SignShare, decode, encode
from relay.client import Message, RelayUnavailable
from tests.decided import SIGNING
from tests.keys.session_runs import signing_session
from tests.keys.signing.test_batch_signing import request_batch
from tests.life import Party, Vertex, in_parallel
from tests.mpc.simulator import Lie, flipped

pytestmark = pytest.mark.check

MESSAGE = bytes(range(32))
LAST_ROUND = {"ecdsa": 3, "ed25519": 2, "bip340": 2}


@contextmanager
def withholding(vertex: Vertex, thief: Party, number: int) -> Iterator[None]:
    """Let one party, the thief, read all messages of this round but send none of its own."""
    exchange = vertex.relay.exchange

    def reading(room: str, *, party: str, messages: Sequence[Message] = (), **more: Any) -> Any:
        posted = [each for each in messages if party != thief.identity.hex() or each.round != number]
        return exchange(room, party=party, messages=posted, **more)

    def patience(self: runner.OneShotRunner, round: int) -> float:
        """Shorten only the wait for the message that never comes."""
        return 0.05 if round == number and self._party != thief.identity else 60.0

    with patch.object(vertex.relay, "exchange", reading), patch.object(runner.OneShotRunner, "_patience", patience):
        yield


@pytest.mark.parametrize("scheme", LAST_ROUND)
def test_call_whose_peer_withholds_the_last_message_may_be_signed(vertex: Vertex, scheme: str) -> None:
    [thief, _] = parties = vertex.keygen("ab", 2, scheme)
    with withholding(vertex, thief, LAST_ROUND[scheme]):
        theirs, mine = vertex.sign(parties, MESSAGE)
    digest = MESSAGE if scheme == "ecdsa" else hashlib.sha256(MESSAGE).digest()
    assert theirs.state == "done"
    assert (mine.state, mine.status) == ("failed", 400)
    assert (mine.result["err_type"], mine.result.get("digests")) == ("may_be_signed", [digest.hex()])
    assert "new room" in mine.result["err_msg"]


def test_call_that_fails_before_the_release_cannot_be_signed(vertex: Vertex) -> None:
    [thief, _] = parties = vertex.keygen("ab", 2, "ed25519")
    with withholding(vertex, thief, 1):
        assert vertex.sign(parties, MESSAGE)[1].result["err_type"] == "executor_result"


def test_batch_whose_last_message_is_withheld_names_all_its_digests(vertex: Vertex) -> None:
    [thief, _] = parties = vertex.keygen("ab", 2)
    calls, digests = batch(vertex, parties)
    with withholding(vertex, thief, 3):
        in_parallel([lambda: worker.run_next_session("sign")] * 2)
    calls[1].refresh_from_db()
    assert (calls[1].result["err_type"], calls[1].result.get("digests")) == ("may_be_signed", digests)


def batch(vertex: Vertex, parties: list[Party]) -> tuple[list[Operation], list[str]]:
    """Request two signatures in one room. Return each party's operation, and the two digests."""
    room, digests = vertex.room(2), [MESSAGE, MESSAGE[::-1]]
    requests = [{"room_uuid": room, "hash_algo": "none", "msg": digest} for digest in digests]
    return [request_batch(vertex, party, requests) for party in parties], [digest.hex() for digest in digests]


def test_request_of_a_batch_with_a_spoiled_share_may_be_signed(vertex: Vertex) -> None:
    """Let a malicious party send a wrong signature share for one of the two requests."""
    [liar, _] = parties = vertex.keygen("ab", 2)
    calls, digests = batch(vertex, parties)

    def spoiled(payload: bytes) -> bytes:
        first, second = decode(Bundle, payload).items
        share = decode(SignShare, second)
        return encode(Bundle(items=(first, encode(SignShare(w=flipped(share.w), u=share.u)))))

    with Lie(liar.identity, 3, spoiled, private=False).active():
        in_parallel([lambda: worker.run_next_session("sign")] * 2)
    calls[1].refresh_from_db()
    good, bad = calls[1].result
    assert "Signature" in good
    assert (bad["Error"]["err_type"], bad["Error"].get("digests")) == ("may_be_signed", digests[1:])


def running(vertex: Vertex, number: int) -> ProtocolSession:
    """Create a signing session that is running and has reached round `number`."""
    [party, _] = vertex.keygen("ab", 2)
    return signing_session(party.share, operation=vertex.operation(party), round=number)


@pytest.mark.parametrize(("number", "err_type"), [(0, "executor_result"), (RELEASED, "may_be_signed")])
def test_call_of_a_lost_worker_may_be_signed_only_after_the_release(vertex: Vertex, number: int, err_type: str) -> None:
    session = running(vertex, number)
    services.end_lost_session(session)
    assert session.operation is not None
    session.operation.refresh_from_db()
    assert session.operation.result["err_type"] == err_type


def concluded(operation: Operation) -> Answer:
    return performing.conclude(operation, cancel=signing_cancel, unfinished=signing_unfinished_error)


HELD, EXPIRED = timedelta(minutes=1), timedelta(minutes=-1)
AT_THE_DEADLINE = {
    "a worker has it": ("running", 0, HELD, "may_be_signed", "pending"),
    "a worker is joining": ("joining", 0, HELD, "may_be_signed", "pending"),
    "no worker has taken it": ("joining", 0, None, "executor_result", "failed"),
    "it waits for its room": ("waiting", 0, None, "executor_result", "failed"),
    "its worker died while joining": ("joining", 0, EXPIRED, "executor_result", "failed"),
    "its worker died before the release": ("running", 0, EXPIRED, "executor_result", "failed"),
    "its worker died after the release": ("running", RELEASED, EXPIRED, "may_be_signed", "failed"),
}


@pytest.mark.parametrize(("state", "number", "lease", "err_type", "end"), AT_THE_DEADLINE.values(), ids=AT_THE_DEADLINE)
def test_call_whose_time_is_over_may_be_signed_only_if_its_share_has_left_or_can(
    vertex: Vertex, state, number, lease, err_type, end
) -> None:
    session = running(vertex, number)
    ProtocolSession.objects.filter(id=session.id).update(state=state, lease_until=lease and timezone.now() + lease)
    body = concluded(session.operation).body
    digests = [SIGNING["digest"]] if err_type == "may_be_signed" else None
    assert (body["err_type"], body.get("digests"), session.operation.state) == (err_type, digests, end)


def test_each_request_of_a_batch_whose_time_is_over_has_its_own_answer(vertex: Vertex) -> None:
    [party, _] = vertex.keygen("ab", 2)
    whole = vertex.operation(party)
    signed, *others = operations.create_parts(whole, parts=3)
    operations.finish(operation_id=signed.id, result={"signature": "00"})
    for part, state, lease in zip(others, ("running", "waiting"), (timezone.now() + HELD, None), strict=True):
        signing_session(party.share, state=state, operation=part, room=state, lease_until=lease)
    first, second, third = concluded(whole).body
    assert first == {"Signature": {"signature": "00"}}
    assert (second["Error"]["err_type"], second["Error"]["digests"]) == ("may_be_signed", [SIGNING["digest"]])
    assert third["Error"]["err_type"] == "executor_result"


def test_call_can_be_repeated_in_its_room_if_the_answer_of_the_relay_was_lost(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    room, join = vertex.room(2), vertex.relay.join
    lost = vertex.ask_sign(parties[0], room, MESSAGE)

    def join_and_fail(name: str, **more: Any) -> Any:
        join(name, **more | {"wait": 0})
        raise RelayUnavailable("the relay did not answer in time")

    with patch.object(vertex.relay, "join", join_and_fail):
        worker.run_next_session("sign")
    lost.refresh_from_db()
    assert (lost.state, lost.result["err_type"]) == ("failed", "not_ready")
    calls = [vertex.ask_sign(party, room, MESSAGE) for party in parties]
    in_parallel([lambda: worker.run_next_session("sign")] * 2)
    for call in calls:
        call.refresh_from_db()
        assert call.state == "done"
