"""Tests that a worker which is shutting down leaves its remaining work to other workers."""

import time
from unittest.mock import Mock
from uuid import uuid4

from keys.models import ProtocolSession
from keys.notifications.messages import sending as messages
from keys.notifications.webhooks import sending as webhooks
from keys.sessions import turns, worker
from vertex import shutdown


def test_overdue_worker_hands_over_a_protocol_without_waiting_for_its_lease(vertex, monkeypatch):
    parties, room = [vertex.party(name, "ed25519") for name in "ab"], vertex.room(2)
    for party in parties:
        vertex.ask_keygen(party, parties, 2, room)
    sessions = ProtocolSession.objects.filter(share=parties[1].key_id)
    with monkeypatch.context() as patch:
        patch.setattr(shutdown, "_begun_at", time.monotonic() - shutdown.PATIENCE)
        patch.setattr("keys.sessions.services.dispatch", dispatch := Mock())
        patch.setattr("keys.sessions.runner.Runner._exchange", exchange := Mock(side_effect=AssertionError))
        assert worker.run_next_session("protocol", sessions.get().id)
    session = sessions.get()
    assert (session.state, session.lease_until, session.woken, exchange.called) == ("running", None, True, False)
    dispatch.assert_called_once_with("keygen", session.id)
    vertex.run()
    assert [party.state for party in parties] == ["active"] * 2


def test_all_sessions_that_wait_for_a_thread_are_queued_again(monkeypatch):
    shared, waiting = turns.Turns("sign", threads=1), [uuid4() for _ in range(3)]
    monkeypatch.setattr(shutdown, "_begun_at", time.monotonic())
    monkeypatch.setattr(turns, "dispatch", dispatch := Mock())
    monkeypatch.setattr(turns, "run_next_session", lambda *_, **__: [shared.run("sign", one, True) for one in waiting])
    shared.run("sign", uuid4(), True)
    assert [call.args[1] for call in dispatch.call_args_list] == waiting


def test_backlog_of_webhooks_or_mail_does_not_delay_the_shutdown(monkeypatch):
    monkeypatch.setattr(shutdown, "_begun_at", time.monotonic())
    monkeypatch.setattr(webhooks, "send_due", send := Mock(side_effect=[1, 1, 0]))
    monkeypatch.setattr(messages, "_claim", claim := Mock(return_value=None))
    webhooks.send_until_done()
    messages.send_messages_task("mail")
    assert (send.call_count, claim.call_count) == (1, 0)
