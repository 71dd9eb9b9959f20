"""Tests of calls and approvals while a key's share is replaced. The tests set the states as the commit rule does."""

from datetime import timedelta
from secrets import token_bytes
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.utils import timezone

from audit.models import Decision
from keys.models import KeyShare, Operation, ProtocolSession
from keys.policies import approvals
from keys.policies.request import GuardedCall
from keys.sessions.relays import resolve
from keys.sessions.rooms import refused_error
from keys.sessions.services import session_fail
from keys.signing.handler import RELEASED
from peers.generations import generation_changed_task
from peers.letters.kinds import Answer, Invitation, Reply, RequestedSignature
from peers.letters.opening import ReceivedLetter
from peers.models import Activity, PeerParty, SigningRequest
from peers.signing import activation, replies
from peers.signing.received_invitations import handle_invitation
from tests.api import error_of
from tests.keys.policed import SIGN, decide_waiting_call, passes, rule
from tests.keys.policies.called import denial
from tests.peers.plans.callers import granting
from tests.peers.plans.scene import scene
from vertex.errors import ApiError

__all__ = ["scene"]
BODY = {"msg": "00ff", "hash_algo": "sha256"}


class Changing:
    """A 2-of-3 key of a, b and c, for which b and c may ask."""

    def __init__(self, scene, user):
        self.scene, self.user, self.made = scene, user, scene.key(user=user.user, policy=granting("b", "c"))
        self.old = self.new = self.made.share
        self.parties = {name: each.public for name, each in self.made.parties.items()} | {"d": token_bytes(32)}
        PeerParty.objects.create(party=self.parties["d"], peer=scene.others["d"].peer)
        self.parties["a"] = bytes(self.old.identity.public)

    def store(self, holders="abd"):
        self.set(self.old, "retiring")
        self.new = new = KeyShare.objects.get(id=self.old.id)
        new.id, new.gid, new.generation, new.state, new.predecessor = (
            uuid4(),
            token_bytes(32),
            2,
            "quarantined",
            self.old,
        )
        new.parties = [self.parties[name].hex() for name in holders]
        new.save(force_insert=True)

    def set(self, share, state, *, news=True):
        share.state = state
        share.save(update_fields=["state"])
        if news:
            generation_changed_task(str(share.identity_id))
        replies.sweep()  # in the place of the planning after a commit

    def complete(self, holders="abd"):
        self.store(holders)
        self.set(self.old, "superseded")
        self.set(self.new, "active")

    def ask(self, key_id=None, prefer="respond-async", **more):
        return self.user.call(
            "POST /ecdsa/sign", BODY | {"key_id": str(key_id or self.made.stated.public_key), **more}, prefer=prefer
        )

    def invite(self, share, request_id):
        signers, now = [self.parties[name].hex() for name in "ba"], timezone.now()
        asked = RequestedSignature(request_id, BODY, int(now.timestamp()) + 60)
        letter = Invitation(uuid4(), True, bytes(share.gid).hex(), signers[1], signers, "00" * 64, [asked])
        handle_invitation(
            ReceivedLetter(self.scene.others["b"].peer, resolve(None), letter, int(now.timestamp()), now), letter
        )


@pytest.fixture
def key(scene, alice):
    return Changing(scene, alice)


def attempts():
    """Return the generation and the peers of each open session."""
    sessions = ProtocolSession.objects.filter(finished_at=None)
    return [(each.share.generation, "".join(each.params.get("peers", ""))) for each in sessions]


def fail(error):
    session_fail(session_id=ProtocolSession.objects.get(finished_at=None).id, error=error, actor="system", tell=False)
    replies.sweep()


def refuse(peer, err_type):
    replies.record_answer(peer, Answer(SigningRequest.objects.get().attempt, others=Reply("refused", err_type)))
    fail(refused_error(err_type))


def blamed():
    counts = "invited_refused", "invited_failed", "asked_refused", "asked_failed", "unfinished"
    return [name for name, *counted in Activity.objects.values_list("peer__name", *counts) if any(counted)]


@pytest.mark.parametrize("news", [True, False], ids=["news", "lost task"])
def test_call_waits_for_the_new_share_without_a_session(key, news):
    key.store()
    key.set(key.old, "superseded")
    assert (key.ask().status_code, attempts()) == (202, [])
    key.set(key.new, "active", news=news)
    replies.sweep()
    assert attempts() == [(2, "b")]


def test_call_gets_not_ready_if_the_reshare_hangs_and_ids_of_shares_answer_as_ever(key):
    key.store()
    key.set(key.old, "superseded")
    key.ask()
    SigningRequest.objects.update(deadline=timezone.now() - timedelta(seconds=1))
    replies.sweep()
    assert (Operation.objects.get().status, Operation.objects.get().result["err_type"]) == (503, "not_ready")
    assert [error_of(key.ask(each.id))[1] for each in (key.old, key.new)] == [
        "share_superseded",
        "reshare_not_complete",
    ]
    assert not ProtocolSession.objects.exists()


@pytest.mark.parametrize("err_type", ["share_superseded", "executor_result", "internal_problem"])
def test_accepted_call_goes_on_whatever_error_the_erasure_causes(key, err_type):
    key.ask(key.old.id)
    key.complete("acd")
    fail(ApiError(err_type, "the share is gone"))
    replies.sweep()
    assert (attempts(), blamed()) == ([(2, "c")], [])


@pytest.mark.parametrize(("released", "err_type"), [(0, "share_superseded"), (RELEASED, "may_be_signed")])
def test_call_ends_at_a_vertex_that_has_left(key, released, err_type):
    key.ask()
    ProtocolSession.objects.update(round=released)
    key.set(key.old, "superseded")
    fail(refused_error("share_erased"))
    error = Operation.objects.get().result
    assert (error["err_type"], "no longer holds the key" in error["err_msg"]) == (err_type, True)


@pytest.mark.parametrize("overtakes", [False, True], ids=["news after the reply", "news before it"])
def test_peer_that_is_behind_is_asked_again_once_it_reports_its_share(key, overtakes):
    key.complete()
    key.ask(signers=["d"])
    news = Answer(uuid4(), activated=bytes(key.new.gid).hex())
    if overtakes:
        replies.record_answer("d", news)
    refuse("d", "reshare_not_complete")
    if not overtakes:
        SigningRequest.objects.filter(attempt=None).update(due_at=timezone.now() + timedelta(hours=1))
        replies.record_answer("d", news)
    assert (attempts(), blamed()) == ([(2, "d")], [])


@pytest.mark.parametrize(("own", "state"), [("retiring", "pending"), ("active", "failed")])
def test_peer_with_an_erased_share_is_ahead_only_during_a_reshare(key, own, state):
    key.set(key.old, own)
    key.ask(signers=["b"])
    refuse("b", "share_erased")
    assert (Operation.objects.get().state, blamed()) == (state, ["b"] * (state == "failed"))


def test_invited_vertex_reports_its_new_share_and_takes_the_same_request_again(key, monkeypatch):
    monkeypatch.setattr(activation, "send_if_possible", sent := Mock())
    key.invite(key.old, request := uuid4())
    key.store()
    key.set(key.old, "superseded")
    fail(refused_error("executor_result"))
    key.invite(key.new, request)
    assert (key.scene.sent[-1][1].others.err_type, attempts()) == ("reshare_not_complete", [])
    key.set(key.new, "active")
    assert sent.call_args.args[1].activated == bytes(key.new.gid).hex()
    key.invite(key.new, request)
    assert (attempts(), Operation.objects.count(), blamed()) == ([(2, "")], 1, [])


def test_initiator_cannot_hide_an_abandoned_session_behind_a_reshare(key):
    for cause in ("reshare_not_complete", "share_erased"):
        key.invite(key.old, uuid4())
        ProtocolSession.objects.filter(finished_at=None).update(state="waiting")
        fail(refused_error(cause))
    assert Activity.objects.get(peer__name="b").unfinished == 2


@pytest.fixture
def held(key):
    """The key, whose calls an operator must approve."""
    key.old.policy.rules.add(rule("operator_approval"))
    return key


@pytest.mark.parametrize("approved", ["before", "afterwards", "under the share's id"])
def test_approval_of_a_signature_survives_and_is_used_once(held, approved):
    assert denial(held.old).waits
    if approved != "afterwards":
        decide_waiting_call(approve=True)
    if approved == "under the share's id":
        call, holding = (
            GuardedCall.from_fields(held.old, "sign", SIGN),
            held.old.policy.rules.get(name="operator_approval"),
        )
        Decision.objects.update(subject=approvals.subject_of(call, holding, held.old.id))
    held.complete()
    if approved == "afterwards":
        decide_waiting_call(approve=True)
    assert (denial(held.new), Decision.objects.get().state) == (None, "used")


def test_rejection_survives_and_approval_of_a_deletion_does_not(held):
    for action in ("sign", "delete"):
        assert not passes(held.old, action)
        decide_waiting_call(approve=action == "delete")
    held.complete()
    assert ("rejected" in denial(held.new).reason, passes(held.new, "delete")) == (True, False)


def test_nobody_is_asked_about_a_call_that_can_no_longer_succeed(held):
    for peer in ("b", "c"):
        denial(held.old, peer)
    passes(held.old, "delete")
    held.ask(signers=["c"])
    held.complete()
    assert "1 of b, d must now sign" in Operation.objects.get().result["err_msg"]
    assert Decision.objects.get(state="proposed").asked_by == "peer:b"
    held.set(held.new, "superseded", news=False)
    with pytest.raises(ApiError, match="can no longer succeed"):
        decide_waiting_call(approve=True)
    generation_changed_task(str(held.new.identity_id))
    assert not Decision.objects.filter(state="proposed").exists()
