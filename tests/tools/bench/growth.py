"""Times of a vertex whose database has few rows, compared with those of one with millions.

The requests are made in turns, so that changes of the machine's speed affect both.

The run needs 12 GB of disk.
"""

import re
import secrets
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

import httpx
import psycopg

from cluster.caller import TIMEOUT, User, all_at_once, new_room
from cluster.cluster import CHECKOUT, Cluster
from cluster.process import python
from cluster.vertex import Vertex
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.large_database import Size, examples, fill, journal_names, make_auditors

PARTIES = 3  # the vertices with few and with many rows, and the one that signs with both
SMALL, LARGE = Size(1_000, 1_000, 1_000), Size(100_000, 1_000_000, 10_000_000)
BAR = 1.2  # the large database may take at most this many times as long as the small one
RUNS, SIGNATURES, SWEEPS, RECONCILES = 30, 100, 5, 2
_PAYMENTS = (
    *("", "key={key}", "chain=10", "chain=solana", "outcome=refused", "outcome=reverted", "caller=bank"),
    *("since=2020-01-01", "until=2020-01-01", "key={key}&outcome=failed"),
    *(f"q=0x{5:040}", f"q=0x{5:064}", "q={key}", "q=wallet 501x", "q=wallet", "q=nothing"),
)
# Requests of an API user, of the admin and of an operator. `examples` has the ids.
REQUESTS = {
    "user": (
        *(f"/payments?limit=20&{each}" for each in ("", "outcome=refused", "key={key}", f"q=0x{5:040}")),
        "/keys",
        "/keys?after={other_key}",
        "/operations",
        "/operations?after={operation}",
    ),
    "admin": (
        "/keys",
        "/keys?after={other_key}",
        "/operations",
        "/operations?after={operation}",
        "/audit/events?after={event}",
        "/audit/events?subject={key}",
        "/audit/events?action=share.active",
        "/audit/events?action=share.active&subject={key}",
        "/decisions?state=void",
        "/decisions?kind=move",
        "/metrics",
    ),
    "operator": (
        *(f"/console/payments/all/?{each}" for each in _PAYMENTS),
        "/console/keys/keyshare/",
        "/console/keys/keyshare/?q=wallet 5x",
        "/console/keys/keyshare/?q=wallet",
        "/console/keys/keyshare/?q={key}",
        "/console/keys/keyshare/?state__exact=retiring",
        "/console/keys/keyshare/?scheme__exact=ed25519",
        "/console/keys/keyshare/{key}/change/",
        "/console/keys/protocolsession/",
        "/console/keys/protocolsession/?q={session}",
        "/console/keys/protocolsession/?q={room}",
        "/console/keys/protocolsession/?q={key}",
        "/console/keys/protocolsession/?kind=keygen",
        "/console/keys/protocolsession/?outcome=open",
        "/console/keys/protocolsession/?outcome=failed",
        "/console/audit/event/",
        "/console/audit/event/?q={key}",
        "/console/audit/event/?q={event}",
        "/console/audit/event/?q=operator",
        "/console/audit/event/?action=share.active",
        "/console/audit/event/?q=Treasury",
        "/console/audit/event/?until={day}",
        *(f"/console/audit/decision/{each}" for each in ("", "?q=Treasury", "?state__exact=void", "?kind=move")),
        *(f"/console/audit/deletion/{each}" for each in ("", "?q=Treasury", "?state__exact=pending")),
        "/console/audit/deletion/?remaining=overdue",
        "/console/keys/keyshare/?q=trésor",
        "/console/keys/keyshare/?q={public_key}",
        *(f"/console/search/?q={each}" for each in ("Treasury", "{address}", "{txid}", "{short}", "no-such-name")),
        "/console/reshare/reshare/",
        "/console/keys/recipient/",
        "/console/changes/",
        "/console/changes/?kind=key",
        "/console/changes/?kind=refresh",
        "/console/changes/?q=wallet 5x",
        "/console/changes/?q=wallet",
        "/console/keys/webhookdelivery/",
    ),
}


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Fill the databases of the first two vertices, and yield how many times as long the larger one takes."""
    *measured, third = cluster.vertices[:PARTIES]
    with ThreadPoolExecutor(2) as pool:
        partner = User.at(third)
        sides = [Side(vertex, cluster.owner_url(vertex.name), partner, pool) for vertex in measured]
        for side, size in zip(sides, (SMALL, LARGE), strict=True):
            say(f"making {size.keys} keys, {size.signatures} signatures and {size.events} events")
            side.fill(size)
        say("   small      large  ratio")
        yield compared("sweep", [side.sweep for side in sides], runs=SWEEPS)
        yield compared("sign", [side.sign for side in sides], runs=SIGNATURES)
        for caller, paths in REQUESTS.items():
            for path in paths:
                yield compared(f"{caller} {path}", [partial(side.get, caller, path) for side in sides], runs=RUNS)
        # The keystore's journal is listed, so this time grows with the number of keys.
        yield replace(compared("reconcile", [side.reconcile for side in sides], runs=RECONCILES), bar=None)


def compared(name: str, calls: Sequence[Callable[[], float]], *, runs: int) -> Figure:
    """Make both calls in turns, and take the median of the turns' ratios.

    The shortest times can't be compared, because a shared machine has single moments in which it is much faster.
    """
    times = [[call() for call in calls] for _ in range(runs)]
    ratios = [large / small for small, large in times]
    ratio = statistics.median(ratios)
    small, large = (1000 * statistics.median(each) for each in zip(*times, strict=True))
    say(f"{small:8.1f} {large:10.1f} {ratio:6.2f}  {name}")
    spread = {"min": min(ratios), "max": max(ratios)}
    return Figure(f"growth {name}", ratio, "", BAR, {"small": small, "large": large} | spread)


class Side:
    """One of the compared vertices, with a 2-of-2 key that it shares with `partner`. All times are in seconds."""

    def __init__(self, vertex: Vertex, database_url: str, partner: User, pool: ThreadPoolExecutor) -> None:
        self._vertex, self._database_url, self._partner, self._pool = vertex, database_url, partner, pool
        user = User.at(vertex)
        self._key = [user.create(), partner.create()]
        ids = [party.keygen_id for party in self._key]
        self._together("keygen", {"num_parties": 2, "threshold": 2, "others_keygen_ids": ids})
        self.sign()
        self._callers = {"user": user.user, "admin": user.admin}
        self.key_id = self._key[0].key_id

    def fill(self, size: Size) -> None:
        """Copy the rows of the key and its signature until the database has the given size."""
        fill(self._database_url, self.key_id, size)
        with psycopg.connect(self._database_url) as connection:
            self._examples = examples(connection, self.key_id)
            make_auditors(connection)
            entries = journal_names(connection)
        # A key has three records and three data keys. These are empty, because `reconcile` only lists their names.
        for entry in entries:
            for kind in ("share", "keygen", "stored"):
                (self._vertex.keystore / "journal" / f"{kind}.{entry}").touch(mode=0o600)
                (self._vertex.keystore / "keys" / secrets.token_hex(16)).touch(mode=0o600)

    def disconnect(self) -> None:
        """Close the connections to both vertices, as is necessary after a restart."""
        for caller in (*self._callers.values(), self._partner.user):
            caller.close()

    @cached_property
    def _operator(self) -> httpx.Client:
        """A client at the console. It signs in at its first use, because its session could expire during `fill`."""
        return signed_in(self._vertex)

    def get(self, caller: str, path: str) -> float:
        """Make a request, and return its time."""
        path = path.format(**self._examples)
        operator = self._operator if caller == "operator" else None
        begun = time.perf_counter()
        if operator:
            if "/login/" in operator.get(path).raise_for_status().url.path:
                raise RuntimeError("the operator's session has ended")
        else:
            self._callers[caller].repeat(path, 1)
        return time.perf_counter() - begun

    def sign(self) -> float:
        """Make a signature together with the partner, and return its time."""
        return self._together("sign", {"msg": "00" * 32, "hash_algo": "none"})

    def _together(self, call: str, body: dict[str, Any]) -> float:
        room = new_room(2)
        begun = time.perf_counter()
        all_at_once(self._pool, [party.calls(f"/ecdsa/{call}", body | room) for party in self._key])
        return time.perf_counter() - begun

    def sweep(self) -> float:
        """Do the work that `listen` does every few seconds, and return its time."""
        return self._timed(
            "from node.jobs import JOBS, run_jobs, sweep_sessions\ndef call(): run_jobs(JOBS), sweep_sessions()",
            runs=20,
        )

    def reconcile(self) -> float:
        """Compare the database with the keystore, as after a restart, and return the time of this."""
        return self._timed("from reshare.services.reconcile import reconcile as call", runs=1)

    def _timed(self, load: str, *, runs: int) -> float:
        """Call a function in a process of the vertex, and return its shortest time."""
        setup = f"import django; django.setup(); {load}"
        command = python("-W", "ignore", "-m", "timeit", "-n", "1", "-r", str(runs), "-u", "sec", "-s", setup, "call()")
        settings = {**self._vertex.worker_env, "DJANGO_SETTINGS_MODULE": "vertex.settings"}
        said = subprocess.run(command, env=settings, cwd=CHECKOUT, check=True, capture_output=True, text=True).stdout
        [seconds] = re.findall(r"best of \d+: ([\d.e-]+) sec", said)
        return float(seconds)


def signed_in(vertex: Vertex) -> httpx.Client:
    """Return a client that is signed in to the vertex's console."""
    client = httpx.Client(base_url=vertex.url, timeout=TIMEOUT, follow_redirects=True)
    page = client.get("/console/login/").text
    [field] = set(re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', page))
    form = {"csrfmiddlewaretoken": field, "username": vertex.admin_user, "password": vertex.admin_password}
    client.post("/console/login/", data=form).raise_for_status()
    return client
