"""Tests of the services that accept, suspend, resume and remove peers."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from threading import Barrier
from typing import Any
from uuid import uuid4

import pytest
from django.db import connection
from django.utils import timezone

from audit.models import Decision, Event
from audit.services import OperatorAnswer, decide
from keys.models import Policy, Stop
from keys.safeguards import host_changes
from peers.cards import own_card, read_card
from peers.models import Activity, Peer, PeerParty
from peers.own_keys import OwnKeys
from peers.services.accepting import peer_accept, peer_request
from peers.services.removing import peer_remove
from peers.services.suspending import peer_resume, peer_suspend
from peers.signals import peer_admitted, peer_barred
from tests.audit.logged import as_owner
from tests.peers.made import new_keys, new_own_card, new_peer
from vertex.errors import ApiError

FIRST, SECOND = "operator:operator", "operator:approver"
BETA = new_keys()


@pytest.fixture(autouse=True)
def own(db: None, settings: Any) -> OwnKeys:
    settings.VERTEX_NAME, settings.VERTEX_TWO_PERSON = "Alpha", False
    return new_own_card()


@pytest.fixture
def two_operators(operators: None, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True


@pytest.fixture
def sent() -> Iterator[list[tuple[str, str, int]]]:
    """Each signal that is sent, with the peer's stored card and the number of events about peers at that time."""
    found = []

    def receive(signal: object, peer: Peer, **_: Any) -> None:
        events = Event.objects.filter(action__startswith="peer.").count()
        found.append(("admitted" if signal is peer_admitted else "barred", Peer.objects.get(pk=peer.pk).card, events))

    for signal in (peer_admitted, peer_barred):
        signal.connect(receive)
    yield found
    for signal in (peer_admitted, peer_barred):
        signal.disconnect(receive)


def approve(proposal: Decision | None) -> bool:
    assert proposal is not None
    answer = OperatorAnswer(SECOND, "x", bytes(proposal.statement_hash), in_person=True, acknowledged=True)
    decision = decide(kind=proposal.kind, subject=proposal.subject, answer=answer, arguments=proposal.arguments)
    return decision.state == Decision.State.TAKEN


# The arguments that differ from an acceptable call, given this vertex's keys. The peer `beta` has the keys `BETA`.
REFUSED: dict[str, tuple[Callable[[OwnKeys], dict[str, Any]], str]] = {
    "empty name": (lambda own: {"name": ""}, "name: use 1 to 64"),
    "long name": (lambda own: {"name": "x" * 65}, "name: use 1 to 64"),
    "name with a space": (lambda own: {"name": "a b"}, "name: use 1 to 64"),
    "name with a line break": (lambda own: {"name": "gamma\n"}, "name: use 1 to 64"),
    "name that begins with a dot": (lambda own: {"name": ".."}, "name: use 1 to 64"),
    "name with a Cyrillic letter": (lambda own: {"name": "bet\N{CYRILLIC SMALL LETTER A}"}, "name: use 1 to 64"),
    "own name": (lambda own: {"name": "aLPHA"}, "name: .* own vertex"),
    "own card": (lambda own: {"card": own_card().text}, "own keys"),
    "own identity key": (lambda own: {"card": replace(own, letter=new_keys().letter).card("x")}, "own keys"),
    "own letter key": (lambda own: {"card": replace(new_keys(), letter=own.letter).card("x")}, "own keys"),
    "peer's card": (lambda own: {"card": BETA.card("beta")}, "beta already uses"),
    "peer's identity key": (lambda own: {"card": replace(BETA, letter=new_keys().letter).card("x")}, "the peer beta"),
    "peer's letter key": (lambda own: {"card": replace(new_keys(), letter=BETA.letter).card("x")}, "the peer beta"),
    "peer's card in place of another's": (lambda own: {"name": "delta", "card": BETA.card("x")}, "the peer beta"),
    "other digits": (lambda own: {"digits": own_card().digits}, "digits: .* don't match"),
    "empty digits": (lambda own: {"digits": ""}, "digits: .* 0 digits"),
    "peer's name": (lambda own: {"name": "BETA"}, "name: .* beta .* inherit its permissions"),
    "nothing to replace": (lambda own: {"replace": True}, "replace: no peer"),
}


def test_bad_name_or_card_is_refused_before_operators_are_asked(two_operators: None, own: OwnKeys) -> None:
    new_peer("beta", BETA)
    new_peer("delta")
    for case, (changed, error) in REFUSED.items():
        with pytest.raises(ApiError, match=error) as refusal:
            peer_accept(**{"name": "gamma", "card": new_keys().card("gamma")} | changed(own), actor=FIRST)
        assert (refusal.value.err_type, Decision.objects.exists()) == ("bad_request_params", False), case


@pytest.mark.parametrize("name", ["b", "7", "B_e.t-a", "x" * 64, "16e41e031ae743f9ab8e30c50b6f75c4"])
def test_second_operator_makes_the_peer(two_operators: None, sent: list[Any], name: str) -> None:
    card = read_card(BETA.card("Beta Ltd"))
    proposal = peer_accept(name=name, card=card.text, digits=f" {card.digits.replace(' ', '', 2)}", actor=FIRST)
    assert (Peer.objects.exists(), sent) == (False, [])
    assert approve(proposal)
    peer, event = Activity.objects.get().peer, Event.objects.get(action="peer.accepted")
    assert (peer.name, peer.identity_key, bytes(peer.letter_key)) == (name, card.identity_key, card.letter_key)
    assert (event.actor, event.subject, event.data["digits"]) == (SECOND, f"peer:{name}", card.digits)
    assert sent == [("admitted", card.text, 0)]


def test_accepted_card_is_accepted_again_without_any_change(two_operators: None, sent: list[Any]) -> None:
    peer, events = new_peer("beta"), Event.objects.count()
    assert peer_accept(name="BETA", card=peer.card, actor=FIRST) is None
    assert (Decision.objects.exists(), Event.objects.count(), sent) == (False, events, [])


def test_one_card_proposed_under_two_names_makes_one_peer(two_operators: None) -> None:
    first, second = (peer_accept(name=name, card=BETA.card("beta"), actor=FIRST) for name in ("beta", "gamma"))
    assert approve(first)
    with pytest.raises(ApiError, match="beta already uses"):
        approve(second)


def test_proposal_of_a_new_peer_does_not_replace_a_card(two_operators: None) -> None:
    first, second = (peer_accept(name=name, card=new_keys().card("x"), actor=FIRST) for name in ("beta", "Beta"))
    assert approve(first)
    with pytest.raises(ApiError, match="changed since you"):
        approve(second)


@pytest.mark.django_db(transaction=True)
def test_simultaneous_acceptances_of_one_card_make_one_peer() -> None:
    together = Barrier(2)

    def accept(name: str) -> str:
        try:
            together.wait()
            peer_accept(name=name, card=BETA.card("beta"), actor="admin")
        except ApiError as error:
            return error.err_type
        finally:
            connection.close()
        return "accepted"

    with ThreadPoolExecutor(2) as threads:
        assert sorted(threads.map(accept, ("beta", "gamma"))) == ["accepted", "bad_request_params"]


def test_new_card_keeps_name_policies_and_suspension_but_no_proof_of_the_old_keys(sent: list[Any]) -> None:
    old, other, now = new_peer("Beta"), new_peer("gamma"), timezone.now()
    Peer.objects.filter(name="Beta").update(letterbox="a" * 64, letterbox_secret="b" * 64, suspended_at=now)
    Activity.objects.update(named_until=now, named_share=uuid4(), ask_at=now, asked_done=3, last_contact=now)
    Activity.objects.update(unfinished=5, letters_refused={"forged": 1})
    PeerParty.objects.bulk_create([PeerParty(party=b"1" * 32, peer=old), PeerParty(party=b"2" * 32, peer=other)])
    Policy.objects.create(name="Payments", callers=["Beta"])
    card = read_card(BETA.card("new"))
    peer_accept(name="beta", card=card.text, replace=True, actor="admin")
    peer = Peer.objects.get(pk=old.pk)
    assert (peer.name, peer.identity_key, bytes(peer.letter_key)) == ("Beta", card.identity_key, card.letter_key)
    assert peer.letterbox_secret is None
    assert (peer.letterbox, peer.suspended_at, Policy.objects.get().callers) == (None, now, ["Beta"])
    learned = Activity.objects.values_list("named_until", "named_share", "ask_at", "last_contact")
    assert (learned.get(peer=peer), learned.get(peer=other)[0]) == ((None, None, None, None), now)
    assert Activity.objects.values_list("asked_done", "unfinished", "letters_refused").get(peer=peer) == (0, 0, {})
    assert list(PeerParty.objects.order_by("party").values_list("peer", flat=True)) == [None, other.pk]
    assert sent == [("barred", old.card, 0), ("admitted", card.text, 0)]


def test_replacement_needs_new_answers_if_another_policy_names_the_peer(two_operators: None) -> None:
    new_peer("beta")
    proposal = peer_accept(name="beta", card=BETA.card("beta"), replace=True, actor=FIRST)
    Policy.objects.create(name="Treasury", callers=["beta"])
    with pytest.raises(ApiError, match="changed since you"):
        approve(proposal)


def test_resumption_holds_only_for_the_suspension_that_operators_saw(two_operators: None, sent: list[Any]) -> None:
    card = new_peer("beta").card
    peer_suspend(name="beta", actor=FIRST, reason="drill")
    proposal = peer_resume(name="beta", actor=FIRST)
    peer_suspend(name="beta", actor="admin", reason="theft")
    with pytest.raises(ApiError, match="changed since you"):
        approve(proposal)
    assert approve(peer_resume(name="BETA", actor=FIRST))
    assert Peer.objects.values_list("suspended_at", "suspended_by").get() == (None, "")
    assert sent == [("barred", card, 0), ("barred", card, 1), ("admitted", card, 2)]


def test_later_peer_inherits_nothing_from_a_removed_one(sent: list[Any]) -> None:
    peer = new_peer("Beta")
    PeerParty.objects.create(party=bytes(32), peer=peer)
    Policy.objects.create(name="Payments", callers=["Beta", "gamma"])
    peer_remove(name="beta", actor="admin")
    assert sent == [("barred", peer.card, 0)]
    assert (Policy.objects.get().callers, PeerParty.objects.exists(), Peer.objects.exists()) == (
        ["gamma"],
        False,
        False,
    )


def test_viewer_changes_no_peer(operators: None) -> None:
    peer_suspend(name=new_peer("beta").name, actor="admin")
    card = {"card": BETA.card("beta")}
    calls: list[tuple[Callable[..., object], dict[str, str]]] = [(peer_accept, card), (peer_request, card)]
    for service, more in (*calls, (peer_suspend, {}), (peer_resume, {}), (peer_remove, {})):
        with pytest.raises(ApiError, match="you may not decide this"):
            service(name="beta", actor="operator:viewer", **more)


CHANGES: dict[str, Callable[[], object]] = {
    "peer.accepted": lambda: peer_accept(name="beta", card=BETA.card("beta"), replace=True, actor="admin"),
    "peer.suspended": lambda: peer_suspend(name="beta", actor="admin"),
    "peer.resumed": lambda: peer_resume(name="beta", actor="admin"),
    "peer.removed": lambda: peer_remove(name="beta", actor="admin"),
}


@pytest.mark.parametrize("action", CHANGES)
def test_vertex_stops_if_a_restore_has_lost_a_change_of_peers(action: str, settings: Any, tmp_path: Path) -> None:
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    Peer.objects.filter(pk=new_peer("beta").pk).update(suspended_at=timezone.now())
    CHANGES[action]()
    host_changes.check_rules()
    assert not Stop.objects.exists()
    as_owner(f"DELETE FROM audit_event WHERE seq >= {Event.objects.get(action=action).seq}")
    host_changes.check_rules()
    assert Stop.objects.get().stopped_by == "system"
