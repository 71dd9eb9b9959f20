"""Attacks on a vertex and its relay by strangers and by another API user. All attacks run at the same time."""

import random
import secrets
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from threading import Event
from urllib.parse import urlsplit

from cluster.cluster import Cluster
from cluster.embedded import Servers
from tests.vertices.outside import Caller, Party, keygen, new_party, parallel_map, room, sign_body

SECONDS = 9  # seconds for which a slow attacker keeps its connections, and for which a call waits
PACE = 1.0  # average number of seconds between two calls of one attacker
SLOW = 80  # connections that each slow attacker opens at once
Attack = Callable[[], object]
GET = b"GET /static/drf_spectacular_sidecar/swagger-ui-dist/swagger-ui-bundle.js HTTP/1.1\r\nHost: localhost\r\n\r\n"
POST = b"POST /create-room HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\nx"


@contextmanager
def attackable(run_dir: Path, servers: Servers | None = None) -> Iterator[tuple[Cluster, str]]:
    """Yield two vertices, and the host of a server that never answers."""
    with socket.create_server(("127.0.0.1", 0), backlog=4096) as listener:
        silent = f"127.0.0.1:{listener.getsockname()[1]}"
        settings = {"VERTEX_WEBHOOK_HOSTS": silent, "VERTEX_RULE_HOSTS": silent}
        with Cluster(2, run_dir, servers=servers, settings=settings) as started:
            yield started, silent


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

    patience = f"wait={SECONDS}"  # the vertex answers within this time, so calls end soon after their round

    def send_slowly(address: str, begun: bytes) -> None:
        """Open connections whose clients send half a request, or don't read the answer."""
        parts = urlsplit(address)
        for _ in range(SLOW):
            connection = stack.enter_context(socket.create_connection((parts.hostname, parts.port)))
            connection.sendall(begun)
        time.sleep(SECONDS)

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
def repeated(calls: Sequence[Attack], pace: float = PACE) -> Iterator[list[Attack]]:
    """Repeat each call in a thread of its own until the `with` block ends. Yield the calls that have begun."""
    ended, made = Event(), list[Attack]()

    def repeat(call: Attack) -> None:
        # With equal pauses, all attackers would call at the same moment, and the test would measure the cores' speed.
        while not ended.wait(random.uniform(0, 2 * pace)):
            made.append(call)
            call()

    with ThreadPoolExecutor(len(calls)) as pool:
        running = [pool.submit(repeat, call) for call in calls]
        try:
            yield made
        finally:
            ended.set()
        for each in running:
            each.result()
