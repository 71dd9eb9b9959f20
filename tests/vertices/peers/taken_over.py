"""A taken-over vertex of the test's cluster. The test has its keys, writes its letters and reads its letterboxes."""

import json
import secrets
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from typing import Any, TypeVar
from uuid import UUID, uuid4

import msgspec
import pytest
import redis
from cryptography.hazmat.primitives.asymmetric import ec

from cluster.cluster import CHECKOUT
from cluster.process import python
from keys.sessions.inboxes import address_at
from mpc.hashing import TH
from mpc.identity import decode_keygen_id
from peers.cards import read_card
from peers.letters.envelope import Channel, channel
from peers.letters.kinds import Answer, Content, Invitation, Parties, Reply, RequestedSignature, WhichParties
from peers.letters.plan_kinds import Position
from peers.own_keys import OwnKeys
from relay.client import NOBODY, Letter, Relay
from tests.vertices.outside import PATIENCE, until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import Wallet

T = TypeVar("T", Answer, Invitation, Parties, Position, WhichParties)
LIAR, VICTIM, HONEST = "d", "b", "c"
ACTOR = f"peer:{LIAR}"
_OPEN_KEYS = """
import json, sys
from keys.models import KeyShare
from peers.own_keys import own_keys
from peers.parties.exchange import membership

share = KeyShare.objects.get(id=sys.stdin.read())
secret = own_keys().identity.private_numbers().private_value
print(json.dumps([secret, membership(share.identity).hex()]))
"""


@cache
def _open_keys(cluster: Companies, key_id: str) -> tuple[OwnKeys, str]:
    """Return the liar's keys, and its party's signature that it belongs to the liar."""
    command, env = [*map(str, python("manage.py", "shell", "-c", _OPEN_KEYS))], cluster.vertex(LIAR).worker_env
    done = subprocess.run(
        command, input=key_id, env=env, cwd=CHECKOUT, capture_output=True, text=True, check=True, timeout=120
    )
    secret, membership = json.loads(done.stdout.splitlines()[-1])
    return OwnKeys.of(ec.derive_private_key(secret, ec.SECP256R1())), membership


def party_of(wallet: Wallet, name: str) -> str:
    """Return a vertex's party of a key, in hex."""
    return decode_keygen_id(wallet[name].keygen_id).hex()


def asked(msg: str | None = None, **changed: Any) -> RequestedSignature:
    """Return a request for this message (hex), or for a new one."""
    request = RequestedSignature(uuid4(), {"msg": msg or secrets.token_hex(16)}, int(time.time()) + 600, may_wait=True)
    return msgspec.structs.replace(request, **changed)


@dataclass
class TakenOver:
    """The vertex `LIAR`, which holds a party of `wallet`. Its letters go to `VICTIM` unless a call names another."""

    cluster: Companies
    wallet: Wallet
    inbox: str = field(default_factory=lambda: secrets.token_hex(32))
    received: list[Content] = field(default_factory=list)
    _senders: dict[int, str] = field(default_factory=dict)  # by the `id` of a received letter
    _cursor: str = ""

    def __post_init__(self) -> None:
        self.relay = Relay(self.cluster.relay.url, self.cluster.relay.api_key)
        self.keys, self.membership = _open_keys(self.cluster, self.wallet[LIAR].key_id)
        self.gid: str = self.wallet[VICTIM].key["gid"]
        cards = {name: read_card(card) for name, card in self.cluster.sql(LIAR, "SELECT name, card FROM peers_peer")}
        self.ways: dict[str, Channel] = {
            name: channel(self.keys, card.identity_key, card.letter_key) for name, card in cards.items()
        }
        self.writers = {  # by each address of their letterboxes
            address: name
            for name, way in self.ways.items()
            for address in (way.inbound, address_at(self.cluster.relay.url, way.inbound_secret))
        }

    def direct_letters_to(self, inbox: str) -> None:
        """Let the relay deliver the liar's letters to this inbox."""
        self.relay.put_letterboxes(inbox, list(self.writers))

    def invitation(self, *requests: RequestedSignature, **changed: Any) -> Invitation:
        """Return a valid invitation to a room of two, with these requests or a new one, and with changed fields."""
        signers = [party_of(self.wallet, name) for name in (LIAR, VICTIM)]
        valid = Invitation(uuid4(), True, self.gid, signers[1], signers, self.membership, list(requests or [asked()]))
        return msgspec.structs.replace(valid, **changed)

    def write(self, content: Content, *, ahead: int = 0, to: str = VICTIM) -> bytes:
        return self.ways[to].write(content, now=int(time.time()) + ahead)

    def post(self, *letters: bytes, to: str = VICTIM) -> list[str | None]:
        """Post letters. Return the relay's error for each, or None."""
        return self.relay.post_letters([Letter(self.ways[to].outbound, letter, 30) for letter in letters])

    def send(self, content: Content, to: str = VICTIM) -> None:
        self.direct_letters_to(self.inbox)  # the last request of the frozen `listen` may have taken them back
        assert self.post(self.write(content, to=to), to=to) == [None]

    def _fetch(self, *, wait: int) -> int:
        """Add new letters to `received`, and return their number. `wait` is in milliseconds."""
        answer = self.relay.inbox(self.inbox, after=self._cursor, wait=wait)
        letters = [each for each in answer.news if each.event == "letter"]
        for each in letters:
            self.received.append(self.ways[self.writers[each.letterbox]].read(each.letter).content)
            self._senders[id(self.received[-1])] = self.writers[each.letterbox]
        self._cursor = answer.cursor
        return len(letters)

    def receive(self, kind: type[T], wanted: Callable[[T], bool], sender: str | None = None) -> T:
        """Wait for a letter of this kind that is wanted, from this vertex or from any, and return it."""
        deadline = time.monotonic() + PATIENCE
        while True:
            for number, each in enumerate(self.received):
                if isinstance(each, kind) and wanted(each) and sender in (None, self._senders[id(each)]):
                    del self.received[number]
                    return each
            assert time.monotonic() < deadline, self.received
            self._fetch(wait=1000)

    def replies(self, invitation: Invitation) -> list[Reply | None]:
        """Wait for the next answer to an invitation, and return its reply to each request."""
        answer = self.receive(Answer, lambda each: each.topic == invitation.topic)
        return [answer.replies.get(request.id, answer.others) for request in invitation.requests]

    def invite(self, invitation: Invitation) -> list[Reply | None]:
        """Send an invitation, and return the first reply to each request. That is `ready` if the victim has joined."""
        self.send(invitation)
        return self.replies(invitation)

    def sign_in(self, topic: UUID, *messages: str) -> list[dict[str, Any]]:
        """Let the liar's own worker sign messages in an invitation's room. Return the result of each.

        There must be at least two, because the API signs a batch of one with another protocol than an invitation.
        """
        party = self.wallet[LIAR]
        body = {"key_id": party.key_id, "room_uuid": str(topic), "room_size": 2}
        requests = [{"msg": message} for message in messages]
        answer = party.user.call("POST /ed25519/batch-sign", body | {"sign_requests": requests})
        return list(answer.body) if answer.status == 200 else [{"Error": answer.body}] * len(messages)

    def chain_code(self, gid: str) -> bytes:
        query = "SELECT chain_code FROM keys_keyshare WHERE gid = %s"
        return bytes(self.cluster.sql(LIAR, query, bytes.fromhex(gid))[0][0])

    def refuse(self, invitation: Invitation, party: str = NOBODY) -> None:
        """Refuse an invitation's room in the name of any party (hex)."""
        room, size = str(invitation.topic), len(invitation.signers)
        group = TH("room", self.chain_code(invitation.gid), room.encode()).hex()
        self.relay.refuse(room, party=party, err_type="executor_result", group=group, room_size=size)

    def at_redis(self, *command: str) -> Any:
        """Send a command to the victim's Redis."""
        with redis.Redis.from_url(self.cluster.vertex(VICTIM).redis_url) as client:
            return client.execute_command(*command)

    def queued(self) -> int:
        """Return the number of the liar's letters that wait for the victim's worker."""
        return int(self.at_redis("LLEN", f"{VICTIM}:letters:{self.ways[VICTIM].outbound}"))

    def until_read(self) -> None:
        """Wait until the victim has taken all letters so far from its queue, and has answered a later one."""
        until(self.queued, 0)
        until(lambda: self._fetch(wait=0), 0)  # the answers to a flood may have filled the liar's letterbox
        self.invite(self.invitation(room=False, gid="00" * 32))

    def count(self, table: str, condition: str, *parameters: Any) -> int:
        """Return the number of the victim's rows that meet a condition."""
        return int(self.cluster.sql(VICTIM, f"SELECT count(*) FROM {table} WHERE {condition}", *parameters)[0][0])

    def stored(self) -> tuple[int, int, int]:
        """Return the numbers of operations, sessions and decisions that the victim has stored for the liar."""
        return (
            self.count("keys_operation", "caller = %s", ACTOR),
            self.count("keys_protocolsession", "peer = %s", LIAR),
            self.count("audit_decision", "asked_by = %s", ACTOR),
        )

    def open_sessions(self) -> int:
        return self.count("keys_protocolsession", "peer = %s AND finished_at IS NULL", LIAR)

    def open_decisions(self) -> int:
        return self.count("audit_decision", "asked_by = %s AND state = 'proposed'", ACTOR)

    def refused(self, reason: str) -> int:
        """Return the number of the liar's letters that the victim has refused for this reason."""
        return int(self.cluster.peer(VICTIM, LIAR)["letters_refused"].get(reason, 0))

    def events(self) -> Callable[[], list[tuple[Any, ...]]]:
        """Return a function that returns action, subject and data of the victim's events from now on."""
        [(last,)] = self.cluster.sql(VICTIM, "SELECT max(seq) FROM audit_event")
        query = "SELECT action, subject, data FROM audit_event WHERE seq > %s ORDER BY seq"
        return lambda: self.cluster.sql(VICTIM, query, last)

    def resume(self) -> None:
        """End the liar's suspension, and wait until the victim reads its letters again."""
        self.cluster.admins[VICTIM].ok(f"POST /peers/{LIAR}/resume", {})
        question = WhichParties(uuid4(), {})
        until(lambda: self.post(self.write(question)), [None])

    def clean_up(self) -> None:
        """End the liar's open requests at the victim, so that they use up no limit of a later test."""
        if self.open_sessions() or self.open_decisions():
            self.cluster.admins[VICTIM].ok(f"POST /peers/{LIAR}/suspend", {})
            until(self.open_sessions, 0)
            self.resume()
        self.cluster.sql(VICTIM, "DELETE FROM audit_decision WHERE asked_by = %s AND state = 'void'", ACTOR)
        self.at_redis("DEL", f"{VICTIM}:unsigned:{LIAR}")


@contextmanager
def taken_over(cluster: Companies, wallet: Wallet) -> Iterator[TakenOver]:
    """Take the liar over, as a holder of this key. Its `listen` is frozen, so that the test gets its letters."""
    taken = TakenOver(cluster, wallet)
    [(own_inbox,)] = cluster.sql(LIAR, "SELECT address FROM keys_inbox")
    cluster.sql(VICTIM, "DELETE FROM audit_refusal")  # so the next refusal of each kind has an event at once
    with cluster.frozen(LIAR, "listen"):
        taken.direct_letters_to(taken.inbox)
        yield taken
        taken.clean_up()
        taken.relay.put_letterboxes(taken.inbox, [])
        taken.direct_letters_to(own_inbox)


@pytest.fixture
def liar(cluster: Companies, wallets: Wallets) -> Iterator[TakenOver]:
    """The taken-over holder of a 2-of-3 Ed25519 key."""
    with taken_over(cluster, wallets(VICTIM + HONEST + LIAR)) as taken:
        yield taken
