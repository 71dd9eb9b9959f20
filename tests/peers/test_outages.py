"""Tests of a signature through one vertex while this vertex or a relay fails: its attempts, and its answer."""

from datetime import timedelta
from uuid import uuid4

import pytest
from django.db.models import F
from django.utils import timezone

from keys.models import Operation, ProtocolSession
from keys.sessions.faults import PartyFault
from keys.sessions.protocol_errors import api_error
from keys.sessions.rooms import refused_error
from keys.sessions.services import session_fail
from keys.sessions.sweep import queue_woken_sessions
from keys.signing.handler import RELEASED
from mpc.errors import Blame
from peers.letters.kinds import Answer, Reply
from peers.models import Activity, SigningRequest
from peers.signing import initiator_handler, replies, sent_invitations
from peers.signing.cancelling import end_overdue_call, operation_cancel
from peers.signing.history import PeerStatus
from peers.tasks import ask_task
from relay.client import RelayUnavailable
from tests.peers.test_generations import BODY, blamed, key, scene
from vertex import liveness

__all__ = ["key", "scene"]
pytestmark = [pytest.mark.long, pytest.mark.usefixtures("heartbeats")]
RELAYS = {"http://one.test": "1", "http://two.test": "2"}


@pytest.fixture(autouse=True)
def running(scene, settings, monkeypatch):
    """Let a worker and `listen` have run for long, with one relay and nothing of other tests in Redis."""
    prefix = uuid4().hex
    monkeypatch.setattr(liveness, "_name", lambda what: f"{prefix}:{what}")
    monkeypatch.setattr(liveness, "ALIVE_FOR", 3_600)
    monkeypatch.setattr(liveness, "LATE", 3_000.0)
    monkeypatch.setattr(replies, "end_room", lambda *_, **__: None)
    settings.VERTEX_RELAY_URL = "http://one.test"
    for process in ("worker", "listen"):
        liveness.send_heartbeat(process)
    liveness.connection().delete(f"{prefix}:interrupted")


def ask(key):
    body = BODY | {"key_id": str(key.old.id)}
    return key.user.call("POST /ecdsa/sign", body, prefer="respond-async", idempotency_key="k")


def open_session():
    return ProtocolSession.objects.filter(finished_at=None).first()


def end(error, **stored):
    session = open_session()
    ProtocolSession.objects.filter(id=session.id).update(**{"fence": 1} | stored)
    session_fail(session_id=session.id, error=error, actor="system", tell=False)


def reply(peer, status):
    replies.record_status(SigningRequest.objects.get().attempt, peer, others=status)


def silent(peer):
    end(PartyFault("not all have joined in time", initiator_handler.SILENT))


def relay_down(peer):
    end(api_error(RelayUnavailable("the relay does not answer")))


def relay_down_after_release(peer):
    end(api_error(RelayUnavailable("the relay does not answer")), round=RELEASED)


def no_letterbox(peer):
    reply(peer, PeerStatus("unreachable", "letterbox_not_found", out=True))
    end(PartyFault("can't be reached", "unreachable"))


def refuses(peer):
    replies.record_answer(
        peer, Answer(SigningRequest.objects.get().attempt, others=Reply("refused", "policy_validation_failed"))
    )
    end(refused_error("signer_refused"))


def refused_unsigned(peer):
    end(refused_error("policy_validation_failed"))


def forged_proof(peer):
    end(refused_error("invalid_message"))


def cheats(peer):
    end(api_error(Blame([bytes.fromhex(open_session().params["peers"][peer])], "round 1: a wrong message")))


def silent_without_listen(peer):
    name = liveness._name("heartbeat:listen")
    liveness.connection().delete(name)
    silent(peer)
    liveness.connection().set(name, 1, ex=liveness.ALIVE_FOR)


def silent_after_restart(peer):
    liveness.connection().delete(liveness._name("heartbeat:worker"))
    liveness.send_heartbeat("worker")
    silent(peer)
    liveness.connection().delete(liveness._name("interrupted"))


def play(faults):
    """Let each attempt fail by the next fault, and skip all pauses. Return each attempt's peer and relay."""
    made = []
    for fault in (*faults, None):
        SigningRequest.objects.exclude(due_at=None).update(due_at=F("created_at"))
        replies.sweep()
        SigningRequest.objects.exclude(due_at=None).update(due_at=F("created_at"))
        replies.sweep()
        if (session := open_session()) is None:
            assert fault is None, "the request has ended early"
            break
        [peer] = session.params["peers"]
        made.append(peer + RELAYS[session.relay])
        if fault is not None:
            fault(peer)
    return " ".join(made)


# The relays, the faults of the attempts, all attempts, the answer when the time is over, and its words.
STORIES = {
    "no worker takes it": (1, [], "b1", "not_ready", "no worker"),
    "the relay stays down": (1, [relay_down] * 6, "b1 c1 b1 c1 b1 c1 b1", "not_ready", "failed at this vertex"),
    "a share has left": (
        1,
        [relay_down_after_release, relay_down],
        "b1 c1 b1",
        "may_be_signed",
        "exactly the same request",
    ),
    "peers are silent": (1, [silent] * 2, "b1 c1", "executor_result", "b did not respond through relay one.test; c"),
    "peers refuse": (1, [refuses] * 2, "b1 c1", "policy_validation_failed", "b refused"),
    "one refuses, then an outage": (1, [refuses, relay_down], "b1 c1 c1", "not_ready", "b refused"),
    "silence after an outage is checked once": (
        1,
        [relay_down, *[silent] * 4],
        "b1 c1 b1 c1 b1",
        "executor_result",
        "b did not respond",
    ),
    "missing letterboxes are checked once": (1, [no_letterbox] * 4, "b1 c1 b1 c1", "executor_result", "be reached"),
    "own listen is away": (1, [silent_without_listen] * 3, "b1 c1 b1 c1", "not_ready", "failed at this vertex"),
    "own worker has just returned": (1, [silent_after_restart] * 2, "b1 c1 b1", "not_ready", "failed at this vertex"),
    "the first relay is down": (2, [relay_down], "b1 c2", "not_ready", "failed at this vertex"),
    "the first relay drops all": (2, [silent], "b1 b2", "not_ready", "failed at this vertex"),
    "the first relay forges a refusal": (2, [refused_unsigned], "b1 b2", "not_ready", "failed at this vertex"),
    "the first relay forges a proof's cause": (2, [forged_proof], "b1 b2", "not_ready", "failed at this vertex"),
    "a proof needs no other relay": (2, [cheats] * 2, "b1 c1", "executor_result", "b started signing"),
    "releases are limited": (
        1,
        [relay_down_after_release] * 12,
        " ".join(["b1 c1"] * 6),
        "may_be_signed",
        "same request",
    ),
    "the peers share only the relay that is down": (
        2,
        [relay_down, no_letterbox] * 2,
        "b1 c2 c1 b2 b1",
        "not_ready",
        "failed at this vertex",
    ),
    "peers are silent at both": (2, [silent] * 4, "b1 b2 c1 c2", "executor_result", "relay one.test or two.test"),
    "a signed refusal needs no other relay": (2, [refuses] * 2, "b1 c1", "policy_validation_failed", "c refused"),
}


@pytest.mark.parametrize(("count", "faults", "attempts", "err_type", "words"), STORIES.values(), ids=STORIES)
def test_attempts_and_answer(key, settings, count, faults, attempts, err_type, words):
    settings.VERTEX_RELAY_ALLOWED = {"two.test": "key"} if count == 2 else {}
    long_ago = timezone.now() - timedelta(hours=1)
    Activity.objects.update(silent_since=long_ago, last_contact=None)  # test_brief_silence.py has the other case
    ask(key)
    SigningRequest.objects.update(may_wait=False)
    assert play(faults) == attempts
    operation = Operation.objects.get()
    end_overdue_call(operation.id)
    operation.refresh_from_db()
    assert (operation.result["err_type"], open_session()) == (err_type, None)
    assert words in operation.result["err_msg"]
    assert (operation.idempotency_key is None) == (err_type == "not_ready")
    if err_type == "not_ready" and refuses not in faults:
        assert (blamed(), {peer["outcome"] for peer in operation.result["peers"]} - {"unknown", "not_asked"}) == (
            [],
            set(),
        )
        assert ask(key).json() != {"operation_id": str(operation.id)}
        assert open_session() is not None


AT_A_WORKER = {
    "it waits for the relay": ([], None, False, "failed"),
    "it has begun to sign": ([], bytes(32), False, "pending"),
    "it serves another call too": ([], None, True, "pending"),
    "it serves another call in an outage": ([relay_down], None, True, "failed"),
}


@pytest.mark.parametrize(("faults", "sid", "is_shared", "state"), AT_A_WORKER.values(), ids=AT_A_WORKER)
def test_session_at_a_worker_ends_with_its_call_unless_it_may_soon_sign(key, faults, sid, is_shared, state):
    operation = Operation.objects.get(id=ask(key).json()["operation_id"])
    play(faults)
    session = open_session()
    if is_shared:
        key.ask()
        SigningRequest.objects.update(attempt=session.room)
    held = {"fence": 1, "lease_until": timezone.now() + timedelta(minutes=1)}
    ProtocolSession.objects.filter(id=session.id).update(sid=sid, **held)
    end_overdue_call(operation.id)
    operation.refresh_from_db()
    session.refresh_from_db()
    assert (operation.state, session.finished_at is None) == (state, state == "pending")
    assert state == "pending" or "(no response through relay one.test)" in operation.result["err_msg"]


def test_next_request_begins_at_the_relay_that_has_worked(key, settings, django_capture_on_commit_callbacks):
    settings.VERTEX_RELAY_ALLOWED = {"two.test": "key"}
    ask(key)
    play([silent])
    session = open_session()
    with django_capture_on_commit_callbacks(execute=True):
        initiator_handler.InitiatorHandler().answer_calls(session, [b"signature"])
    ProtocolSession.objects.update(finished_at=timezone.now(), state="done")
    Operation.objects.update(idempotency_key=None)
    ask(key)
    assert (play([]), blamed()) == ("b2", [])


def test_question_that_the_relay_does_not_take_blames_no_peer_and_takes_the_other_relay(key, settings, monkeypatch):
    def send(contents, *, relay):
        used.append(RELAYS[relay])
        raise RelayUnavailable("the relay does not answer")

    used = []
    settings.VERTEX_RELAY_ALLOWED = {"two.test": "key"}
    monkeypatch.setattr(sent_invitations, "send", send)
    monkeypatch.setattr(sent_invitations, "invitations", lambda key, topic, peers, items, room: peers)
    ask(key)
    SigningRequest.objects.update(item=SigningRequest.objects.get().item | {"only_asks": True})
    end(api_error(RelayUnavailable("the relay does not answer")))
    replies.sweep()
    for _ in range(2):
        ask_task(str(SigningRequest.objects.get().attempt))
    assert (used, blamed(), Operation.objects.get().state) == (["2", "1"], [], "pending")


def test_session_that_was_put_off_during_the_comparison_is_queued_again(
    key, monkeypatch, django_capture_on_commit_callbacks
):
    queued = []
    ask(key)
    monkeypatch.setattr("keys.sessions.signature_queue.push", queued.append)
    with django_capture_on_commit_callbacks(execute=True):
        queue_woken_sessions()
    assert queued == [open_session().id]


def test_call_cancelled_during_its_last_attempt_keeps_its_idempotency_key(key):
    operation = Operation.objects.get(id=ask(key).json()["operation_id"])
    play([relay_down] * 3)
    operation_cancel(operation, actor="admin")
    relay_down("c")
    end_overdue_call(operation.id)
    operation.refresh_from_db()
    assert (operation.result["err_msg"], operation.idempotency_key) == ("cancelled by admin", "k")
