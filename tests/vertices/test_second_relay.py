"""Tests of four peers with two relays. The company of c runs the first, and uses it against its own removal."""

import signal
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPException
from threading import Event
from typing import Any
from urllib.parse import parse_qs, urlsplit

import msgspec
import pytest
import redis

from cluster.embedded import open_servers
from cluster.peers import introduce, wait_for_letterboxes
from relay.wire import Exchanged, Joined, RoomAnswer
from tests.faults.proxy import TIMEOUT, Proxy
from tests.mpc.kits import custodian_key
from tests.servers import without_embedded_servers
from tests.vertices import kits
from tests.vertices.outside import until
from tests.vertices.peers.companies import NAMES, Companies
from tests.vertices.peers.plans import Users
from tests.vertices.peers.test_kits import Owner
from tests.vertices.peers.wallets import confirm_deletions

pytestmark = pytest.mark.long
FAULTS = ("drops everything", "is off", "drops rooms", "hangs")
Answer = tuple[int, str, bytes]


class FirstRelay(Proxy):
    """The proxy in front of the first relay.

    `on_erasure` is called once, before it would pass on a DELETED receipt of one of `watched_parties`. Receipts for
    the keys of earlier tests can still be in transit.
    """

    def __init__(self, target_port: Callable[[str], int]) -> None:
        super().__init__(target_port, seed=0)
        self.fault, self.repaired = "", Event()
        self.on_erasure: list[Callable[[], None]] = []
        self.watched_parties: list[bytes] = []

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> Answer:
        with self._lock:
            if b"DELETED" in body and self.on_erasure and any(party in body for party in self.watched_parties):
                self.on_erasure.pop()()
        if not self._drops(path):
            answer = super().forward(method, path, headers, body)
            if not self._drops(path):  # the fault may have begun during a wait
                return answer
        wait = TIMEOUT if self.fault == "hangs" else int(parse_qs(urlsplit(path).query).get("wait", ["0"])[0]) / 1000
        if self.repaired.wait(wait) or self.fault == "hangs":
            raise HTTPException
        return _no_news(urlsplit(path).path.rpartition("/")[2], body)

    def _drops(self, path: str) -> bool:
        is_room = path.startswith(("/relay/rooms", "/relay/exchanges"))
        return self.fault in ("drops everything", "hangs") or (self.fault == "drops rooms" and is_room)


def _no_news(route: str, body: bytes) -> Answer:
    """Return a relay's answer that it has done what was asked, and that no other vertex has come or written."""
    nothing, found = Exchanged((), "", None), dict[str, Any]()
    if route in ("letters", "exchanges"):
        each = None if route == "letters" else RoomAnswer(nothing)
        return 200, "application/msgpack", msgspec.msgpack.encode([each] * len(msgspec.msgpack.decode(body)))
    if route == "exchange":
        return 200, "application/msgpack", msgspec.msgpack.encode(nothing)
    if route == "join":
        found = msgspec.to_builtins(Joined(False, msgspec.json.decode(body)["room_size"], 1, None, None))
    return 200, "application/json", msgspec.json.encode(found or {"news": [], "cursor": "", "epoch": "0"})


class TwoRelays(Companies):
    """The vertices, whose default relay is `first`."""

    first: FirstRelay

    def settings_of(self, name: str) -> dict[str, str]:
        return super().settings_of(name) | {"VERTEX_RELAY_URL": self.first.url, "VERTEX_PEER_TIMEOUT": "2"}

    def begin_fault(self, fault: str) -> None:
        self.first.repaired.clear()
        self.first.fault = fault
        if fault == "is off":
            self.relay.child.kill()

    def signal_leaver(self, number: int) -> None:
        for child in self.vertex("c").children.values():
            child.send(number)

    def restore(self) -> None:
        """End all faults, and let the vertices forget which relay has failed."""
        fault, self.first.fault, self.first.on_erasure = self.first.fault, "", []
        self.first.repaired.set()
        self.signal_leaver(signal.SIGCONT)
        if fault == "is off":
            self.relay.start()
        self.wait_ready()
        wait_for_letterboxes(self, self.vertices)
        for vertex in self.vertices:
            with redis.Redis.from_url(vertex.redis_url) as client:
                for key in client.keys(f"{vertex.name}:relay-health:*"):
                    client.delete(key)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TwoRelays]:
    with closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers:
        made = TwoRelays(len(NAMES), tmp_path_factory.mktemp("relays"), servers=servers, relays=2, operators=False)
        made.first = FirstRelay(lambda _: made.relay.port)
        made.first.start()
        try:
            with made:
                introduce(made)
                yield made
                made.signal_leaver(signal.SIGCONT)
        finally:
            made.first.stop()


@pytest.fixture
def users(cluster: TwoRelays) -> Users:
    """New users, at vertices that have forgotten all failures of the first relay."""
    cluster.restore()
    return Users(cluster)


@pytest.mark.parametrize("fault", FAULTS)
def test_move_completes_although_the_leaver_and_its_relay_fail_after_the_first_erasure(
    cluster: TwoRelays, users: Users, fault: str
) -> None:
    key = users.make_key()
    [(parties,)] = cluster.sql("a", "SELECT parties FROM keys_keyshare WHERE id = %s", key["a"].key_id)
    cluster.first.watched_parties = list(map(bytes.fromhex, parties))
    cluster.first.on_erasure.append(lambda: (cluster.signal_leaver(signal.SIGSTOP), cluster.begin_fault(fault)))
    call = users.reshare(key, "abd")
    call.decide("abc")
    users.accept(call, "d", callers=["a"])
    call.result()
    assert cluster.first.fault == fault
    moved = users.wallet(key.public_key, "abd")
    moved.sign(moved.body(signers=["d"]))


@pytest.mark.parametrize("fault", FAULTS)
def test_others_remove_a_leaver_whose_relay_has_failed_before_the_move(
    cluster: TwoRelays, users: Users, fault: str
) -> None:
    key = users.make_key()
    cluster.begin_fault(fault)
    call = users.reshare(key, "abd", absent=["c"])
    call.decide("ab")
    users.accept(call, "d", callers=["a"])
    call.result()
    moved = users.wallet(key.public_key, "abd")
    moved.sign(moved.body(signers=["d"]))
    until(lambda: users.states(key.public_key)["c"], ["erased"])  # by the ledger's letters


@pytest.mark.parametrize("fault", FAULTS)
def test_key_is_made_and_refreshed_without_the_first_relay(cluster: TwoRelays, users: Users, fault: str) -> None:
    cluster.begin_fault(fault)
    key = users.make_key(scheme="ecdsa")
    confirm_deletions(key, "b")
    refresh = users.begin("POST /ecdsa/refresh", {"key_id": key.public_key})
    refresh.result()
    until(lambda: users.states(key.public_key), {name: ["erased", "active"] for name in "abc"})


def test_kit_is_made_although_the_first_relay_drops_rooms(cluster: TwoRelays, users: Users) -> None:
    for number, name in enumerate("abc", 1):
        kits.enrol(cluster.vertices[:3], f"safe{number}", name, custodian_key(number))
    owner = Owner(cluster, "ed25519")
    cluster.begin_fault("drops rooms")
    owner.ask("abc")
    assert list(owner.outcome()["kits"]) == [owner.shares[0].public_key]
