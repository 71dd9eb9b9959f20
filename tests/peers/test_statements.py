"""Tests of the statements by which a key's holders learn each other's callers."""

from datetime import timedelta
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db.models import CharField
from django.db.models.functions import Cast
from django.utils import timezone

from keys.models import KeyShare
from keys.policies import attaching, editing
from keys.policies.callers import remove_caller
from peers.letters.kinds import Parties, Stated, WhichParties
from peers.letters.opening import ReceivedLetter
from peers.models import Activity, CallersChange, Peer, PeerParty
from peers.parties import exchange, queries, statements
from peers.services.removing import peer_remove
from tests.peers.plans.callers import granting
from tests.peers.plans.scene import scene

__all__ = ["scene"]
CHANGES = {
    "policy": (
        lambda key: attaching.key_policy_set(key_id=key.id, policy_id=granting("c", name="q").id, actor="admin"),
        "c",
    ),
    "default policy": (
        lambda key: attaching.user_policy_set(user_id=key.user_id, policy_id=granting("c", name="q").id, actor="admin"),
        "bc",
    ),
    "grants removed": (lambda key: editing.grants_remove(policy_id=key.policy_id, actor="admin"), ""),
    "peer removed": (lambda key: remove_caller(name="b", actor="admin"), ""),
}


def answer(scene, peer, letter):
    exchange.learn_answer(ReceivedLetter(scene.others[peer].peer, "", letter, 0, timezone.now()), letter)


@pytest.mark.parametrize("case", CHANGES)
def test_change_of_callers_is_stated_to_the_holders_until_they_answer(scene, monkeypatch, case):
    monkeypatch.setattr(exchange, "send_if_possible", sent := Mock())
    change, callers = CHANGES[case]
    change(scene.key(policy=granting("b")).share)
    queries.date_callers_changes()
    CallersChange.objects.exclude(at=None).update(at=timezone.now() - timedelta(hours=1))
    Activity.objects.update(named_until=timezone.now() + timedelta(days=1))  # the clock was set back
    for peer in "cdc":
        exchange.which_parties_task(peer)
    peer, letter = sent.call_args.args
    assert (peer, [each.callers for each in letter.statements]) == ("c", [scene.vertices(callers)])
    answer(scene, "c", Parties(letter.topic, cursor=letter.cursor))
    exchange.which_parties_task("c")
    assert sent.call_count == 2


@pytest.mark.parametrize(("holder", "knows_key", "asks"), [("?", True, True), ("?", False, False), ("b", True, False)])
def test_peer_that_claims_a_party_without_a_name_is_asked_again(scene, holder, knows_key, asks):
    key, now = scene.key("ab?"), timezone.now()
    own = bytes(key.share.identity.public)
    proofs = {own.hex(): exchange._proof(bytes(32 if knows_key else 1), own, scene.ids["d"])}
    letter = WhichParties(uuid4(), proofs, statements=[Stated([key.parties[holder].public.hex()], [], now)])
    exchange.answer_question(ReceivedLetter(scene.others["d"].peer, "", letter, 0, now), letter)
    assert CallersChange.objects.filter(share_id=key.share.id).exists() == asks
    assert not PeerParty.objects.filter(peer__name="d").exists()


def test_parties_of_a_removed_peer_are_asked_for_again(scene):
    with_b, _ = scene.key("abc"), scene.key("acd")
    peer_remove(name="b", actor="admin", despite_keys=True)
    assert [each.share_id for each in CallersChange.objects.all()] == [with_b.share.id]


def test_peer_outside_the_key_gets_no_statement(scene):
    own = [bytes(scene.key().share.identity.public)]
    assert [len(statements.statements_for(peer, own)) for peer in "bd"] == [1, 0]


@pytest.mark.parametrize(
    ("sender", "later", "counts"), [("b", 1, True), ("b", -1, False), ("b", 9_999, False), ("c", 1, False)]
)
def test_only_a_later_statement_of_the_partys_own_vertex_counts(scene, sender, later, counts):
    party, now = scene.key().parties["b"].public, timezone.now()
    for peer, callers, at in (("b", "a", now), (sender, "c", now + timedelta(seconds=later))):
        answer(scene, peer, Parties(uuid4(), statements=[Stated([party.hex()], scene.vertices(callers), at)]))
    assert PeerParty.objects.get(party=party).callers == scene.vertices("c" if counts else "a")


@pytest.fixture
def unasked(scene):
    """A key about which the peers, who have just written, have not answered for an hour. Return that time."""
    scene.key()
    since = timezone.now() - timedelta(hours=1)
    KeyShare.objects.update(activated_at=since)
    Peer.objects.update(created_at=since, letterbox=Cast("id", CharField()))
    Activity.objects.update(last_contact=timezone.now(), named_until=None, ask_at=None)
    return since


def test_one_task_asks_all_peers(unasked, monkeypatch):
    monkeypatch.setattr(exchange, "enqueue", enqueue := Mock())
    exchange.sweep()
    assert [sorted(call.args[1:]) for call in enqueue.call_args_list] == [["b", "c", "d", "e"]]


def test_question_is_repeated_more_rarely_while_a_peer_writes_but_does_not_answer(unasked):
    times = []
    for ask_at in (None, unasked):
        Activity.objects.update(ask_at=ask_at)
        assert "b" in queries.take_peers_to_ask()
        times.append(Activity.objects.get(peer__name="b").ask_at)
    assert times[1] - times[0] >= timedelta(minutes=1) - timedelta(seconds=3)
