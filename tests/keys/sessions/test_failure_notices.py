"""Tests that a failure at one party ends a session at all parties, and that a notice never costs a share."""

from datetime import timedelta
from unittest.mock import Mock

import msgspec
import pytest
from django.db.models import F

from keys.calls.sealed_secrets import AnswerKey
from keys.keygen.handler import KeygenHandler
from keys.models import Erasure, KeyShare, Operation, ProtocolSession
from keys.sessions import runner, services, worker
from keys.sessions.handler import handler_of
from keys.sessions.sweep import sweep
from keys.shares import identities, session_keys
from keystore import KeystoreUnavailable
from mpc.errors import Abort
from mpc.identity import Identity
from relay.client import Message
from reshare.protocol import handler as reshare_session
from tests.keys.session_runs import session_of
from tests.reshare.requests import (
    departing_request,
    joining_request,
    new_quorum,
    refresh,
    refresh_request,
    request_fields,
)
from vertex.errors import ApiError

pytestmark = pytest.mark.long

SCHEME, KEY = "ed25519", (7).to_bytes(32, "little")


def error_of(party):
    call = Operation.objects.filter(user=party.user).latest("created_at")
    assert call.state == "failed", f"the call of {party.name} is {call.state}"
    return call.result["err_msg"]


def failed(party, cause):
    return f"party {party.keygen_id} failed ({cause})"


def unfinished():
    return ProtocolSession.objects.filter(finished_at=None).count()


def fail_at(patch, party, owner, method, error):
    """Let a method whose first argument is a session raise an error for one party."""
    original = getattr(owner, method)

    def failing(handler, session, *rest):
        if session.share_id == party.key_id:
            raise error
        return original(handler, session, *rest)

    patch.setattr(owner, method, failing)


def ask_keygen(vertex, names):
    parties = [vertex.party(name, SCHEME) for name in names]
    room = vertex.room(len(parties))
    for party in parties:
        vertex.ask_keygen(party, parties, 2, room)
    return parties, room


def post(vertex, room, party, body):
    vertex.relay.exchange(
        room, party=party.identity.hex(), messages=[Message("failure", 0, party.identity.hex(), "", body)]
    )


def test_import_that_a_recipient_refuses_ends_at_the_importer_and_can_be_repeated(vertex):
    importer, recipient = parties = [vertex.party(name, SCHEME) for name in "ab"]
    for field, value in {"expected_pubkey": bytes(32), "importer_keygen_id": recipient.keygen_id}.items():
        vertex.import_key(parties, 2, KEY, bytes(32), **{field: value})
        assert f"parameters differ: {field}" in error_of(recipient)
        assert error_of(importer).startswith(failed(recipient, f"{field}_differs") + ";")
        assert not unfinished()
        assert not ProtocolSession.objects.filter(params__has_key="sealed").exists()
    assert [call.state for call in vertex.import_key(parties, 2, KEY, bytes(32))] == ["done"] * 2


def test_key_generation_ends_at_all_and_names_the_first_party_that_failed(vertex, monkeypatch):
    (a, b, c), _ = ask_keygen(vertex, "abc")
    fail_at(monkeypatch, b, KeygenHandler, "protocol", ApiError("policy_validation_failed", "a private reason"))
    vertex.run()
    for party in (a, c):
        assert error_of(party).startswith(failed(b, "policy_validation_failed"))
        assert "private" not in error_of(party)
    assert (unfinished(), a.state, b.state, c.state) == (0, "created", "created", "created")


def test_session_that_has_sent_nothing_waits_only_briefly_for_its_keystore(vertex, monkeypatch):
    (a, b), _ = ask_keygen(vertex, "ab")
    worker.run_next_session("protocol", session_of(a).id)
    with monkeypatch.context() as patch:
        down = Mock(side_effect=KeystoreUnavailable("Vault does not answer"))
        for module in (identities, session_keys):
            patch.setattr(module, "keystore", down)
        worker.run_next_session("protocol", session_of(b).id)
        assert session_of(b).state == "running"
        ProtocolSession.objects.filter(share=b.key_id).update(
            deadline=F("deadline") - timedelta(seconds=11), woken=True
        )
        worker.run_next_session("protocol", session_of(b).id)
    vertex.run()
    assert "keystore is not responding" in error_of(b)
    assert error_of(a).startswith(failed(b, "keystore_error") + ", according to an unsigned report")


@pytest.mark.parametrize("end", ["cancel", "sweep"])
def test_call_that_no_worker_begins_in_time_ends_at_the_other_party(vertex, end):
    (a, b), _ = ask_keygen(vertex, "ab")
    if end == "cancel":
        services.session_cancel(session_of(b).operation_id)
    else:
        ProtocolSession.objects.filter(share=b.key_id).update(deadline=F("created_at"))
        sweep()
    vertex.run()
    assert b.keygen_id in error_of(a)
    assert not unfinished()


def test_stored_share_is_kept_if_another_party_fails_at_the_end(vertex, monkeypatch):
    (a, b), _ = ask_keygen(vertex, "ab")
    fail_at(monkeypatch, b, KeygenHandler, "finish", Abort("the share can't be opened"))
    vertex.run()
    assert error_of(a).startswith(failed(b, "protocol_aborted") + "; the key stays quarantined here")
    assert (a.state, session_of(a).state) == ("quarantined", "settling")
    assert a.share.sealed_share


def test_key_becomes_active_although_a_party_lied_that_it_had_failed(vertex):
    (a, b), _ = ask_keygen(vertex, "ab")
    while session_of(a).state != "settling":
        for party in (b, a):
            services.wake(session_of(party))
            worker.run_next_session("protocol", session_of(party).id)
    services.report_failure(session_of(b), ApiError("executor_result", "a lie"), by_worker=True, goes_on=True)
    vertex.run()
    assert (a.state, b.state) == ("active", "active")


def test_forged_or_malformed_notice_ends_nothing(vertex):
    stranger = Identity(bytes(32))
    forged = msgspec.msgpack.encode(("timed_out", stranger.sign("failure")))
    for body in (forged, msgspec.msgpack.encode(("Call 555-0100!", b"")), b"\xc1"):
        (a, b), room = ask_keygen(vertex, "ab")
        post(vertex, room, b, body)
        vertex.run()
        assert (a.state, b.state) == ("active", "active")


def test_unsigned_notice_does_not_count_once_its_party_has_sent_a_hello(vertex):
    (a, b), room = ask_keygen(vertex, "ab")
    worker.run_next_session("protocol", session_of(b).id)
    post(vertex, room, b, msgspec.msgpack.encode(("timed_out", b"")))
    vertex.run()
    assert (a.state, b.state) == ("active", "active")


def test_export_ends_at_the_recipient_if_the_other_party_fails(vertex, monkeypatch):
    a, b = vertex.keygen("ab", 2, SCHEME)
    monkeypatch.setattr(runner, "ROUND_WAIT", 25.0)
    export = type(handler_of(ProtocolSession(kind="export")))
    fail_at(monkeypatch, b, export, "checkpoint", ApiError("reshare_conflict", "a reshare runs"))
    vertex.export([a, b], a, AnswerKey().public)
    assert error_of(a).startswith(failed(b, "reshare_conflict"))


def test_refresh_ends_at_all_and_can_be_repeated(vertex, monkeypatch):
    a, b = parties = vertex.keygen("ab", 2, SCHEME)
    with monkeypatch.context() as patch:
        fail_at(patch, b, reshare_session.ReshareHandler, "begin", ApiError("reshare_conflict", "suspended"))
        room = vertex.room(2)
        for party in parties:
            refresh_request(**request_fields(vertex, party, room))
        vertex.run()
    assert error_of(a).startswith(failed(b, "reshare_conflict"))
    assert (unfinished(), a.state, b.state) == (0, "active", "active")
    assert [row.new_share.state for row in refresh(vertex, parties)] == ["active"] * 2


def test_reshare_ends_at_joining_parties_if_a_departing_one_fails_after_the_hellos(vertex, monkeypatch):
    a, b = old = vertex.keygen("ab", 2, SCHEME)
    new, room = [vertex.party(name, SCHEME) for name in "cd"], vertex.room(4)
    store = reshare_session.store_attempt

    def store_and_fail(session, *rest, **named):
        store(session, *rest, **named)
        if session.share_id == b.key_id:
            raise Abort("this party may not deal")

    monkeypatch.setattr(reshare_session, "store_attempt", store_and_fail)
    for party in old:
        departing_request(**request_fields(vertex, party, room), **new_quorum(new))
    for party in new:
        expected = {"expected_pubkey": bytes(a.share.public_key)}
        joining_request(**request_fields(vertex, party, room), **new_quorum(new), **expected)
    vertex.run()
    assert all(error_of(party).startswith(failed(b, "protocol_aborted")) for party in (a, *new))
    assert Erasure.objects.filter(cause=Erasure.Cause.SESSION).count() == 4
    assert (a.state, b.state) == ("active", "active")
    assert not KeyShare.objects.filter(state="quarantined").exists()
