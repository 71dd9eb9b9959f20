"""Tests of the checks that a letter passes in a worker, and of the counts of those that fail."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any
from uuid import uuid4

import pytest
from django.conf import settings
from django.utils import timezone

from audit.models import Event
from keys import clock
from peers import delivery
from peers.letters import opening
from peers.letters.envelope import MAX_LETTER
from peers.letters.kinds import Answer, Content, Decided, Reply, Settled, WhichParties
from peers.letters.opening import MAX_SKEW, ReceivedLetter, open_letter
from peers.letters.sending import channel_to
from peers.models import Activity, Peer
from tests.peers.letterbox import RELAY, Sender, beta
from tests.peers.made import new_keys
from tests.peers.test_envelope import INVITATION
from vertex import redis_commands

__all__ = ["beta"]
CONTENT = Settled([uuid4()])


def written(sender: Sender, content: Content = CONTENT, *, ahead: int = 0) -> bytes:
    return sender.way.write(content, now=int(clock.now().timestamp()) + ahead)


def opened(sender: Sender, letter: bytes) -> ReceivedLetter | None:
    return open_letter(RELAY, sender.letterbox, letter)


def had_contact(sender: Sender) -> bool:
    return Activity.objects.get(peer=sender.peer).last_contact is not None


def forged(sender: Sender) -> bytes:
    return written(replace(sender, way=replace(sender.way, own=new_keys())))


@pytest.mark.parametrize("ahead", [0, MAX_SKEW - 60, 60 - MAX_SKEW], ids=["now", "clock ahead", "clock behind"])
def test_timely_letter_is_opened_and_counts_as_contact(beta: Sender, ahead: int) -> None:
    received = opened(beta, written(beta, ahead=ahead))
    assert received is not None
    assert (received.peer, received.relay, received.content, received.is_timely) == (beta.peer, RELAY, CONTENT, True)
    assert (had_contact(beta), beta.refused()) == (True, {})


BAD: dict[str, Callable[[Sender], bytes]] = {
    "malformed": lambda sender: written(sender)[:-1],
    "forged": forged,
    "too_large": lambda sender: bytes(MAX_LETTER + 1),
}


@pytest.mark.parametrize("reason", BAD)
def test_bad_letters_are_counted_in_one_event_and_are_no_contact(beta: Sender, reason: str) -> None:
    assert [opened(beta, BAD[reason](beta)) for _ in range(3)] == [None] * 3
    assert not Event.objects.exists()  # only the sweep writes to the database
    assert beta.refused() == beta.refused() == {reason: 3}
    assert opened(beta, BAD[reason](beta)) is None
    assert (beta.refused(), had_contact(beta)) == ({reason: 4}, False)
    data = {"peer": "beta", "reason": reason, "refused": 3}
    events = Event.objects.values_list("action", "actor", "subject", "data")
    assert list(events) == [("letter.refused", "system", "peer:beta", data)]


def test_letter_is_opened_once_for_as_long_as_it_can_be_timely(beta: Sender) -> None:
    letter = written(beta, ahead=MAX_SKEW - 60)
    assert opened(beta, letter) is not None
    assert open_letter("https://other.example", beta.letterbox, letter) is None
    assert beta.refused() == {"repeated": 1}
    [[seen]] = redis_commands.send(("KEYS", f"{settings.VERTEX_NAME}:letter:*"))
    assert 2 * MAX_SKEW - 60 <= redis_commands.send(("TTL", seen))[0] <= 2 * MAX_SKEW + 1


def test_peer_cannot_use_up_the_letter_id_of_another(beta: Sender, monkeypatch: pytest.MonkeyPatch) -> None:
    gamma, same = Sender.accepted("gamma"), uuid4()
    monkeypatch.setattr("peers.letters.envelope.uuid4", lambda: same)
    assert [opened(each, written(each)) is not None for each in (gamma, beta, beta)] == [True, True, False]


def test_letter_in_the_letterbox_of_another_peer_is_refused(beta: Sender) -> None:
    gamma = Sender.accepted("gamma")
    assert opened(gamma, written(beta)) is None
    assert (beta.refused(), gamma.refused()) == ({}, {"malformed": 1})


def test_letter_of_a_suspended_peer_is_refused(beta: Sender) -> None:
    Peer.objects.update(suspended_at=timezone.now())
    assert opened(beta, written(beta)) is None
    assert (beta.refused(), had_contact(beta)) == ({"suspended": 1}, False)


def test_letter_of_a_removed_peer_is_dropped(beta: Sender) -> None:
    beta.peer.delete()
    assert opened(beta, written(beta)) is None


UNTIMELY: dict[str, tuple[Content, list[Content]]] = {
    "invitation": (INVITATION, [Answer(INVITATION.topic, others=Reply("clock"))]),
    "question": (WhichParties(INVITATION.topic, {}), [Answer(INVITATION.topic, others=Reply("clock"))]),
    "decided": (Decided([uuid4()]), []),
    # Otherwise two vertices whose clocks differ would answer each other for ever.
    "answer about the clock": (Answer(uuid4(), others=Reply("clock")), []),
}


@pytest.mark.parametrize("ahead", [MAX_SKEW + 60, -60 - MAX_SKEW], ids=["from the future", "too old"])
@pytest.mark.parametrize("case", UNTIMELY)
def test_untimely_letter_is_counted_and_gets_at_most_an_answer_about_the_clock(
    beta: Sender, monkeypatch: pytest.MonkeyPatch, case: str, ahead: int
) -> None:
    sent: list[Any] = []
    monkeypatch.setattr(opening, "send_if_possible", lambda peer, content, relay: sent.append(content))
    content, answers = UNTIMELY[case]
    delivery.deliver(RELAY, beta.letterbox, written(beta, content, ahead=ahead))
    assert (sent, beta.refused(), had_contact(beta)) == (answers, {"clock": 1}, False)


def test_letter_states_the_corrected_multiplication(beta: Sender) -> None:
    """A peer on 0.7.0 raises a downgrade alarm for a letter without this field."""
    assert channel_to(beta.peer).read(written(beta)).corrected
