"""Test of attacks on a vertex and its relay while a user signs. The attackers are strangers and another API user, and
all attacks run at the same time.
"""

import random
import secrets
import socket
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from threading import Event
from urllib.parse import urlsplit

import pytest

from cluster.cluster import Cluster
from cluster.embedded import Servers
from tests.cluster.outside import Caller, Party, keygen, new_party, new_user, parallel_map, room, sign, sign_body

SECONDS = 6  # seconds of each round in which signatures are measured
WARM_UP = 3  # seconds between the start of the attacks and the measurement
# Number of rounds with attacks. After each one comes a round with harmless calls for comparison.
ROUNDS = 2
PACE = 1.0  # average number of seconds between two calls of one attacker
CALM = 10  # clients that make harmless calls; together they make as many calls as all attackers do
SLOW = 80  # connections that each slow attacker opens in each round, more than the 64 threads of `web`
SLOWER = 2.0  # signatures may take this many times as long during attacks as during harmless calls
TRIES = 3  # a shared machine can spoil one measurement, but an attack that blocks the vertex spoils all
Attack = Callable[[], object]
GET = b"GET /static/drf_spectacular_sidecar/swagger-ui-dist/swagger-ui-bundle.js HTTP/1.1\r\nHost: localhost\r\n\r\n"
POST = b"POST /create-room HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\nx"


@pytest.fixture(scope="module")
def silent() -> Iterator[str]:
    """The host of a server that accepts connections and never answers."""
    with socket.create_server(("127.0.0.1", 0), backlog=4096) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.fixture(scope="module")
def attacked(cluster_servers: Servers, silent: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Two vertices that limit calls with unknown tokens as in production."""
    settings = {"VERTEX_WEBHOOK_HOSTS": silent, "VERTEX_RULE_HOSTS": silent, "VERTEX_GUESS_RATE": "30/min"}
    run_dir: Path = tmp_path_factory.mktemp("attacked")
    with Cluster(2, run_dir, servers=cluster_servers, settings=settings, say=print) as started:
        yield started


def new_parties(cluster: Cluster) -> list[Party]:
    """Create a user at each vertex, and generate a 2-of-2 key for them."""
    made = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in cluster.vertices]
    keygen(made, 2)
    return made


def attacks(cluster: Cluster, silent: str, stack: ExitStack) -> list[Attack]:
    """Return the attacks on the first vertex and on the relay. The caller must repeat each of them."""
    mallory = new_parties(cluster)
    user, admin, url = mallory[0].user, mallory[0].admin, mallory[0].user.url
    hooks = [user.ok("POST /webhooks", {"url": f"http://{silent}/{number}"})["webhook_id"] for number in range(20)]
    pubkey = admin.ok("GET /identity-pubkey")
    rule = {"name": "silent", "url": f"http://{silent}/", "pubkey": pubkey, "jwt_alg": "ES256"}
    rules = [admin.ok("POST /admin/policies/add-external-rule", rule)["rule_id"]]
    policy = admin.ok("POST /admin/policies/create-policy", {"name": "silent", "rules": rules})["policy_id"]
    admin.ok("POST /admin/policies/attach-policy-to-key", {"key_id": mallory[0].key_id, "policy_id": policy})

    patience = f"wait={WARM_UP + SECONDS}"  # the vertex answers within this time, so calls end soon after their round

    def send_slowly(address: str, begun: bytes) -> None:
        """Open connections whose clients send half a request, or don't read the answer."""
        parts = urlsplit(address)
        for _ in range(SLOW):
            connection = stack.enter_context(socket.create_connection((parts.hostname, parts.port)))
            connection.sendall(begun)
        time.sleep(WARM_UP + SECONDS)

    def wait_for_nobody() -> None:
        user.call("POST /ed25519/sign", sign_body(mallory[0], room(mallory[0], 2)), prefer=patience)

    def sign_with_silent_rule_server() -> None:
        name = room(mallory[0], 2)
        parallel_map(
            mallory, lambda party: party.user.call("POST /ed25519/sign", sign_body(party, name), prefer=patience)
        )

    def evaluate() -> None:
        asked = {"key_id": mallory[0].key_id, "action": "sign", "request": {"msg": "00"}}
        user.call("POST /policies/evaluate", asked)

    return [
        *(partial(send_slowly, url, begun) for begun in (GET[:-2], POST, GET)),
        partial(send_slowly, cluster.relay.url, POST),
        *[wait_for_nobody] * 40,
        *[sign_with_silent_rule_server] * 10,
        *[evaluate] * 5,
        lambda: user.call(f"POST /webhooks/{secrets.choice(hooks)}/test"),
        lambda: Caller(url, secrets.token_hex(32)).call("GET /keys"),
        partial(Caller(url, None).call, "GET /health/ready"),
        partial(user.call, "POST /create-room", {"room_size": 2}),
    ]


@contextmanager
def repeated(calls: Sequence[Attack], pace: float = PACE) -> Iterator[list[float]]:
    """Repeat each call in a thread of its own until the `with` block ends. Yield a list of the calls' start times."""
    ended, made = Event(), list[float]()

    def repeat(call: Attack) -> None:
        # With equal pauses, all attackers would call at the same moment, and the test would measure the cores' speed.
        while not ended.wait(random.uniform(0, 2 * pace)):
            made.append(time.monotonic())
            call()

    with ThreadPoolExecutor(len(calls)) as pool:
        running = [pool.submit(repeat, call) for call in calls]
        try:
            yield made
        finally:
            ended.set()
        for each in running:
            each.result()


def signing_times(parties: list[Party], seconds: float = SECONDS) -> list[float]:
    """Sign again and again, and return the duration of each signature. Fail if one fails."""
    times: list[float] = []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        begun = time.monotonic()
        sign(parties)
        times.append(time.monotonic() - begun)
    return times


def test_attacks_delay_no_signature_of_others(attacked: Cluster, silent: str) -> None:
    alice, (bob, _) = new_parties(attacked), new_user(attacked.vertices[0].url, attacked.vertices[0].admin_token)
    with ExitStack() as stack:
        attackers, ratios = attacks(attacked, silent, stack), list[float]()
        while len(ratios) < TRIES and not any(ratio <= SLOWER for ratio in ratios):
            ratios.append(slowdown(alice, attackers, partial(bob.call, "POST /create-room", {"room_size": 2})))
            stack.close()
    assert min(ratios) <= SLOWER, ratios


def slowdown(signers: list[Party], attackers: list[Attack], harmless_call: Attack) -> float:
    """Return how many times as long signatures take (p95) during attacks as during equally many harmless calls."""
    harmless, beside_attacks = list[float](), list[float]()
    for _ in range(ROUNDS):
        with repeated(attackers) as made:
            signing_times(signers, WARM_UP)
            beside_attacks += signing_times(signers)
            assert signers[0].admin.call("GET /admin/policies/list-all-rules").status == 200
            calls = len(made) + 4 * SLOW
        with repeated([harmless_call] * CALM, CALM * (WARM_UP + SECONDS) / calls):
            harmless += signing_times(signers)
    usual, slowest = (statistics.quantiles(times, n=20, method="inclusive")[-1] for times in (harmless, beside_attacks))
    return slowest / usual
