"""The acceptance of cards as new peers, or of one card in place of a peer's. Two operators decide.

Locks are taken in this order: this vertex's card, the peer, the event log.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Q

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.decisions import request_decision
from audit.services.events import recorded_last
from audit.services.people import PROPOSE, check_permission
from keys.cards.signed import Card
from peers.cards import check_digits, keep_card, own_card, read_card
from peers.models import Activity, OwnCard, Peer
from peers.selectors import NAME, SUBJECT, find_peer, policies_naming
from peers.signals import peer_admitted, peer_barred
from vertex.errors import ApiError

COMPARED = "confirm that you compared each full fingerprint with the company it belongs to, by phone or in person"
MAX_CARDS = 20  # of one decision


@transaction.atomic
def peer_accept(
    *, name: str, card: str, actor: str, digits: str | None = None, replace: bool = False, reason: str = ""
) -> Decision | None:
    """Accept a card under this name, or propose that. The actor thereby states that the digits were compared.

    Return the decision if it still waits for a second operator, else None. Raise `bad_request_params` for a name or a
    card that can't be accepted, and if `digits` are not the card's. `replace` must be true if a peer with this name has
    another card, and false if no peer has this name.
    """
    if (change := _change(name, card, actor, digits=digits, replace=replace)) is None:
        return None
    subject, arguments = change
    answer = OperatorAnswer(actor, reason, acknowledged=True)
    decision = audit.decide(kind=AcceptPeer.name, subject=subject, answer=answer, arguments=arguments)
    return decision if decision.state == Decision.State.PROPOSED else None


@transaction.atomic
def peer_request(*, name: str, card: str, actor: str) -> Decision | None:
    """Ask operators to accept a card, so that the actor sees its digits before answering. Check as `peer_accept` does.

    Return None if the peer has this card already. The decision's page warns if the card replaces another.
    """
    if (change := _change(name, card, actor)) is None:
        return None
    subject, arguments = change
    return request_decision(kind=AcceptPeer.name, subject=subject, arguments=arguments, asked_by=actor)


@transaction.atomic
def check_new_peer(name: str, card: Card, beside: Sequence[tuple[str, Card]]) -> bool:
    """Check a card that is to be accepted `beside` others. Return False if it is accepted already.

    Raise `bad_request_params` if it would replace a peer's card, because that needs a decision of its own.
    """
    peer = _lock_and_check(name, card)
    if peer is not None and peer.card != card.text:
        text = f"name: the peer {peer.name} already has a different card. To replace it, submit the new card on its own"
        raise ApiError("bad_request_params", text)
    for other_name, other in beside:
        if other_name.lower() == name.lower():
            raise ApiError("bad_request_params", f"name: two cards are named {name}. Give each card a unique name")
        if other.identity_key == card.identity_key or other.letter_key == card.letter_key:
            text = f"card: this card and the card of {other_name} belong to the same vertex. Remove one of them"
            raise ApiError("bad_request_params", text)
    return peer is None


def peers_request(*, cards: Mapping[str, str], actor: str) -> Decision:
    """Ask operators to accept several new peers in one decision. `cards` has each card's text, by the peer's name."""
    check_permission(actor, PROPOSE)
    # Requests whose shortened subjects are equal replace each other, which is safe.
    subject = ",".join(sorted(cards))[: Decision._meta.get_field("subject").max_length]
    return request_decision(kind=AcceptPeers.name, subject=subject, arguments={"cards": dict(cards)}, asked_by=actor)


def _change(
    name: str, text: str, actor: str, *, digits: str | None = None, replace: bool | None = None
) -> tuple[str, dict[str, str]] | None:
    """Return the subject and the arguments of the decision, or None if the peer has this card already."""
    check_permission(actor, PROPOSE)
    card = read_card(text)
    if digits is not None:
        check_digits(card, digits)
    peer = _lock_and_check(name, card)
    if peer is not None and peer.card == card.text:
        return None
    if peer is None and replace:
        raise ApiError("bad_request_params", "replace: no peer has this name. Check the name, or omit `replace`")
    if peer is not None and replace is False:
        fault = (
            f"name: the peer {peer.name} already has a different card, and the new card would inherit its permissions "
            "in all policies"
        )
        raise ApiError(
            "bad_request_params", f"{fault}. Choose a different name, or confirm the replacement with `replace`"
        )
    return SUBJECT + (peer.name if peer is not None else name), {"card": card.text}


def _lock_and_check(name: str, card: Card) -> Peer | None:
    """Return the locked peer that has this name, or None. Raise `bad_request_params` if the card can't have the name.

    One vertex under two names could hold two parties of a key, so no two peers may have a key in common.
    """
    if not NAME.fullmatch(name):
        text = "name: use 1 to 64 ASCII letters, digits, `_`, `.` or `-`, starting with a letter or digit"
        raise ApiError("bad_request_params", text)
    if name.lower() == settings.VERTEX_NAME.lower():
        raise ApiError(
            "bad_request_params", "name: this is your own vertex's name. Choose a different name for the peer"
        )
    OwnCard.objects.select_for_update().first()  # acceptances take turns here, because a new peer has no row to lock
    own = own_card()
    if card.identity_key == own.identity_key or card.letter_key == own.letter_key:
        raise ApiError(
            "bad_request_params", "card: it contains one of this vertex's own keys. Use the other vertex's card"
        )
    peer = find_peer(name, lock=True)
    same_keys = Peer.objects.filter(Q(identity_key=card.identity_key) | Q(letter_key=card.letter_key))
    if (other := same_keys.exclude(name__iexact=name).first()) is not None:
        text = (
            f"card: the peer {other.name} already uses one of this card's keys. Remove that peer first, or use its name"
        )
        raise ApiError("bad_request_params", text)
    return peer


class AcceptPeer(DecisionKind):
    """The decision to accept a card. `Decision.subject` is ``peer:<name>``, and the argument `card` is its text."""

    name = "peer"
    title = "Accept this card"
    meaning = (
        "Call each company on a number you already know, and ask them to read out the fingerprint on their Peers "
        "page. Reject the card if any digit differs. A peer can request signatures under any policy that lists it."
    )
    done = "The card is accepted. A new peer must accept this vertex's card too."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        if "card" not in arguments or not subject.startswith(SUBJECT):
            raise ApiError(
                "already_voted", "no card with this name is waiting for approval: paste one on the Peers page"
            )
        name, card = subject.removeprefix(SUBJECT), read_card(arguments["card"])
        peer = _lock_and_check(name, card)
        if peer is not None and peer.card == card.text:
            raise ApiError("already_voted", "this card is already accepted")
        facts = _card_facts(peer.name if peer is not None else name, card)
        if peer is not None:
            old = read_card(peer.card)
            policies = list(policies_naming(peer.name).values_list("name", flat=True))  # the new card inherits them
            facts |= {"old_vertex_name": old.name, "old_digits": old.digits, "policies": policies}
        return Question({"peer": facts}, condition=COMPARED)

    def carry_out(self, decision: Decision) -> None:
        with recorded_last():
            _accept(decision.statement["peer"], decision)


class AcceptPeers(DecisionKind):
    """The decision to accept several new peers. The argument `cards` has their cards' texts, by name."""

    name = "peers"
    title = "Accept these cards"
    meaning = AcceptPeer.meaning
    done = "The cards are accepted. The other vertices must accept this vertex's card too."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        new: list[tuple[str, Card]] = []
        for name, text in sorted(arguments.get("cards", {}).items()):
            if check_new_peer(name, card := read_card(text), beside=new):
                new.append((name, card))
        if not new:
            raise ApiError("already_voted", "no new cards with these names are waiting for approval")
        return Question({"peers": [_card_facts(name, card) for name, card in new]}, condition=COMPARED)

    def carry_out(self, decision: Decision) -> None:
        with recorded_last():
            for facts in decision.statement["peers"]:
                _accept(facts, decision)


def _card_facts(name: str, card: Card) -> dict[str, Any]:
    return {"name": name, "vertex_name": card.name, "digits": card.digits, "card": card.text}


def _accept(facts: Mapping[str, Any], decision: Decision) -> None:
    name, card = facts["name"], read_card(facts["card"])
    peer = find_peer(name, lock=True)
    peer = _create(name, card) if peer is None else _replace_card(peer, card)
    peer_admitted.send(sender=Peer, peer=peer)
    data = {"card": card.text, "digits": card.digits, "old_digits": facts.get("old_digits")}
    audit.record(action="peer.accepted", actor=decision.decided_by or "", subject=peer.actor, data=data)


def _create(name: str, card: Card) -> Peer:
    peer = Peer.objects.create(name=name, card=card.text, identity_key=card.identity_key, letter_key=card.letter_key)
    Activity.objects.create(peer=peer)
    return peer


def _replace_card(peer: Peer, card: Card) -> Peer:
    """Give a peer another card, and delete what the old keys have proved and done. A suspended peer stays suspended."""
    peer_barred.send(sender=Peer, peer=peer)
    keep_card(peer, replaced_by=card)
    peer.card, peer.identity_key, peer.letter_key = card.text, card.identity_key, card.letter_key
    peer.letterbox = peer.letterbox_secret = None
    peer.save(update_fields=["card", "identity_key", "letter_key", "letterbox", "letterbox_secret"])
    peer.parties.update(peer=None, former_peer=peer, callers=None, has_signed_by=False, stated_at=None)
    Activity(peer=peer).save(force_update=True)  # resets every field
    return peer
