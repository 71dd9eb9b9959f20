"""The CPU time that metrics and a signed request cost a signer, each compared with that of a signature."""

import json
import statistics
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from cluster.bench import service
from cluster.bench.figures import Figure, say
from cluster.bench.rest import Bench
from cluster.caller import User
from cluster.cluster import Cluster
from cluster.process import manage
from cluster.vertex import PROCESSES, Vertex
from server.counts import EVERY

ROUNDS, EACH, LOOPS = 3, 50, 20_000  # signatures and recordings take turns, because the machine's speed varies
BAR = 3.0  # percent


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield both costs in percent of a signer's CPU time for a 2-of-3 ECDSA key over REST.

    Each process flushes its counts every `EVERY` seconds. The signatures that one client makes meanwhile share that.
    """
    say(f"CPU of {ROUNDS * EACH} signatures, and of recording their metrics")
    rounds = []
    with ThreadPoolExecutor(3) as pool:
        bench, idle = Bench([User.at(vertex) for vertex in cluster.vertices[:3]], pool), service.idle_load()
        _, key = bench.keygen()
        bench.sign(key[:2])
        for _ in range(ROUNDS):
            begun, before = time.monotonic(), sum(service.cpu_of_children().values())
            for _ in range(EACH):
                bench.sign(key[:2])
            seconds, used = time.monotonic() - begun, sum(service.cpu_of_children().values()) - before
            signature = (used - sum(idle.values()) * seconds) / (2 * EACH)
            times = _times_of("node.metrics_cost", LOOPS, cluster.vertices[0])
            times |= _times_of("node.signed_request_cost", LOOPS // 100, cluster.vertices[0])
            flushes = len(PROCESSES) * times["flush"] * seconds / EACH / EVERY
            rounds.append({"signature": signature, "share of flushes": flushes, **times})
    percent = statistics.median(100 * (x["recording"] + x["share of flushes"]) / x["signature"] for x in rounds)
    more = {f"{name} ms": 1000 * statistics.median(each[name] for each in rounds) for name in rounds[0]}
    yield Figure("metrics cpu of a signature", percent, "%", BAR, more)
    for keys in "Ed25519", "P-256":
        percent = statistics.median(100 * times[keys] / times["signature"] for times in rounds)
        yield Figure(f"cpu of checking a request signed with {keys}", percent, "%", BAR)


def _times_of(module: str, loops: int, vertex: Vertex) -> dict[str, float]:
    """Return the times of a module's `measure`. It runs under another name, so that the vertex's totals stay true."""
    env = vertex.worker_env | {"VERTEX_NAME": "bench-metrics"}
    program = f"import json; from {module} import measure; print(json.dumps(measure({loops})))"
    argv = manage(vertex.checkout, "shell", "--no-imports", "--command", program)
    done = subprocess.run(argv, env=env, cwd=vertex.checkout, stdout=subprocess.PIPE, check=True)
    return dict(json.loads(done.stdout))
