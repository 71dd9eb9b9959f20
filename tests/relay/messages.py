"""Helpers for tests that send messages through a real relay and wait for them."""

from relay.client import Exchanged, Message
from tests.relay.conftest import Party

LONG = 10_000  # milliseconds of a wait that the tests' relay never ends by itself
SOON = 60.0  # seconds after which a wait counts as hung


def message_from(sender: Party, receiver: Party | None, body: bytes, round: int = 1, session: str = "s") -> Message:
    return Message(session, round, sender.id, receiver.id if receiver else "", body)


def bodies(answer: Exchanged) -> list[bytes]:
    return [message.body for message in answer.messages]
