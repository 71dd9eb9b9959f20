"""Tests of the errors that callers get if another party has another protocol version, and of the inbox's address."""

import pytest

from keys.models import Inbox, Operation
from keys.sessions import inboxes, services
from mpc.envelope import make_body, make_header
from mpc.identity import Identity
from mpc.protocol import BROADCAST
from relay.client import RELEASES_DIFFER, Message
from tests.life import RELAY

# The inbox that 24741f1 computes for the name "a" and a secret key of 32 times "k".
FIRST_INBOX = "198da068a5c51b2927ef292c8ba3b320f46cfab8d6a3cf6a0585066ea05bcaa6"


def keygen_with_hello(vertex, version, *, signed=True):
    """Run a key generation whose other party sends a hello of this version, with content that is unreadable here."""
    party, absent, other, room = vertex.party("a"), vertex.party("b"), Identity(bytes(range(32))), vertex.room(2)
    body = make_body(other, make_header("hello", 0, bytes(32), other.public, BROADCAST, version), b"\xff" * 80)
    hello = Message("protocol", 0, other.public.hex(), "", body if signed else body[:-64] + bytes(64))
    vertex.relay.join(room, party=hello.sender, until=1 << 40, messages=())
    operation = vertex.ask_keygen(party, [party, absent], 2, room)
    vertex.relay.exchange(room, party=hello.sender, messages=[hello])
    vertex.run()
    return Operation.objects.get(id=operation.id)


@pytest.mark.parametrize("version", [1, 3])
def test_hello_of_another_version_ends_the_call(vertex, version):
    message = keygen_with_hello(vertex, version).result["err_msg"]
    assert f"protocol version 2 here, protocol version {version} at another party; upgrade all parties" in message


def test_unsigned_hello_of_another_version_is_ignored(vertex):
    assert keygen_with_hello(vertex, 3, signed=False).finished_at is None


def test_waiting_call_explains_the_refusal_of_the_relay(vertex):
    made, room = [vertex.party(name) for name in "ab"], vertex.room(2)
    operation = vertex.ask_keygen(made[0], made, 2, room)
    services.room_refused(url=RELAY, room=room, err_type=RELEASES_DIFFER)
    operation.refresh_from_db()
    assert operation.result["err_msg"].startswith("the parties run different releases")


@pytest.mark.parametrize("open_session", [True, False])
def test_vertex_keeps_the_inbox_of_the_first_release_only_for_open_sessions(vertex, settings, open_session):
    made = [vertex.party(name) for name in "ab"]
    if open_session:
        vertex.ask_keygen(made[0], made, 2, vertex.room(2))
    Inbox.objects.all().delete()
    settings.VERTEX_NAME, settings.SECRET_KEY = "a", "k" * 32
    address = inboxes._stored.__wrapped__().address
    assert (address == FIRST_INBOX) is open_session
    settings.SECRET_KEY = "another key" * 3
    assert inboxes._stored.__wrapped__().address == address
