"""A signature share is sent only once a restore can no longer lose its event unnoticed."""

from concurrent.futures import ThreadPoolExecutor
from itertools import count
from threading import Semaphore
from unittest.mock import patch

import pytest

from audit.models import Event
from keys.models import Stop
from keys.safeguards import host_changes
from keys.sessions.lease import Lease
from keys.signing import handler
from keystore import KeystoreUnavailable, keystore
from mpc.protocol import Release
from tests.database_copies import copy_rows, load_rows
from tests.keys.session_runs import signing_session
from vertex.errors import ApiError


def errors_of(operations):
    return {operation.result.get("err_type") for operation in operations}


def test_vertex_stops_at_its_next_signature_if_a_failover_has_lost_the_last_one(vertex):
    parties = vertex.keygen("ab", 2, "ed25519")
    host_changes.check_rules()
    replica = copy_rows()
    assert errors_of(vertex.sign(parties)) == {None}
    load_rows(replica)
    errors = errors_of(vertex.sign(parties))
    assert not Event.objects.filter(action="sign.released").exists()
    assert "vertex_stopped" in errors
    assert "may_be_signed" not in errors, "a payment would be signed again after the start"
    assert "It lacks" in Stop.objects.get().reason


def test_no_share_is_sent_if_the_mark_cannot_be_written(vertex):
    parties = vertex.keygen("ab", 2, "ed25519")
    with patch.object(keystore().journal, "swap", side_effect=KeystoreUnavailable("the disk is full")):
        assert None not in errors_of(vertex.sign(parties))
    assert errors_of(vertex.sign(parties)) == {None}


def test_no_share_is_sent_if_a_failover_loses_its_release_before_the_mark(share, monkeypatch):
    session = signing_session(share)
    replica, mark = copy_rows(), host_changes.mark_commits
    monkeypatch.setattr(host_changes, "mark_commits", lambda: (load_rows(replica), mark()))
    with pytest.raises(ApiError, match="lost"):
        handler.release(session, Lease(session.id, 0), Release(bytes(32), ()))


def test_signatures_that_arrive_during_one_write_share_the_next(monkeypatch):
    writes, ticks, written = host_changes._SharedWrites(), Semaphore(0), []

    class Clock(count):
        def __next__(self):
            tick = super().__next__()
            ticks.release()
            return tick

    def write():
        written.append(len(written))
        if len(written) == 1:
            later.extend(pool.submit(writes.cover_commits) for _ in range(3))
            for _ in range(2 + 3):  # this write's arrival and beginning, and the three arrivals
                assert ticks.acquire(timeout=30)

    writes._clock, later = Clock(1), []
    monkeypatch.setattr(host_changes, "_write_mark", write)
    with ThreadPoolExecutor(3) as pool:
        writes.cover_commits()
    assert ([future.result() for future in later], written) == ([None] * 3, [0, 1])
