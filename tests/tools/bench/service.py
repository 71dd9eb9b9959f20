"""CPU time of a signature over REST, in all processes of the cluster, compared with the same protocol in memory."""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import count
from typing import Any

from cluster.caller import Party, User
from cluster.cluster import Cluster
from cluster.in_memory import Run
from mpc.hashing import TH
from mpc.identity import Identity
from tests.tools.bench import cpu
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.payments import LIMITS, payment
from tests.tools.bench.processes import descendants
from tests.tools.bench.rest import Bench

# Measure EACH signatures over REST, then EACH in memory, and repeat this ROUNDS times. So changes of the machine's
# speed affect both.
ROUNDS, EACH = 15, 20
IDLE = 2.0  # seconds in which the idle cluster is measured, three times
RATIO_BAR, POLICY_BAR = 4.0, 4.5
RULES: dict[str, dict[str, Any]] = {
    "ethereum": {"chain_ids": [1], "recipients": ["0x" + "35" * 20], **LIMITS},
    "rate": {"calls": 1_000_000, "seconds": 86_400},
    "time_window": {"begin": "00:00", "end": "23:59"},
}


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the CPU time of one signer of a 2-of-3 ECDSA key over REST, and its ratio to the time in memory.

    Measure a key without a policy, then one with the rules in `RULES`.
    """
    with ThreadPoolExecutor(3) as pool:
        bench = Bench([User.at(vertex) for vertex in cluster.vertices[:3]], pool)
        named = sorted((Identity(TH("bench", bytes((number,)))) for number in range(3)), key=lambda one: one.public)
        in_memory = partial(cpu.run_sign, named[:2], cpu.run_keygen(named, 2).results)
        idle = idle_load()
        _, key = bench.keygen()
        yield from _compared("2-of-3", RATIO_BAR, partial(bench.sign, key[:2]), in_memory, idle)
        for party in key[:2]:
            _attach_rules(party)
        transfers = (payment(nonce) for nonce in count())

        def sign() -> float:
            return bench.sign(key[:2], signed=next(transfers))

        yield from _compared("2-of-3, three rules", POLICY_BAR, sign, in_memory, idle)


def _attach_rules(party: Party) -> None:
    admin, rules = party.at.admin, []
    for kind, parameters in RULES.items():
        rule = {"name": f"bench {kind}", "kind": kind, "parameters": parameters}
        rules.append(admin.post("/admin/policies/add-built-in-rule", rule)["rule_id"])
    policy = admin.post("/admin/policies/create-policy", {"name": "bench", "rules": rules})
    admin.post("/admin/policies/attach-policy-to-key", policy | {"key_id": party.key_id})


def _compared(
    name: str,
    bar: float,
    sign: Callable[[], float],
    in_memory: Callable[[], Run],
    idle: dict[str, float],
) -> Iterator[Figure]:
    say(f"CPU of {ROUNDS * EACH} signatures over REST and in memory, in turns: {name}")
    for _ in range(EACH):
        sign()
    spent: defaultdict[str, float] = defaultdict(float)
    ratios = []
    for _ in range(ROUNDS):
        begun, before = time.monotonic(), cpu_of_children()
        for _ in range(EACH):
            sign()
        seconds, after = time.monotonic() - begun, cpu_of_children()
        used = {
            kind: 1000 * max(0.0, after[kind] - before.get(kind, 0.0) - idle.get(kind, 0.0) * seconds) / (2 * EACH)
            for kind in after
        }
        alone = 1000 * statistics.median(each for _ in range(EACH) for each in in_memory().cpu.values())
        ratios.append(sum(used.values()) / alone)
        for kind, each in used.items():
            spent[kind] += each / ROUNDS
    yield Figure(f"service cpu per signer {name}", sum(spent.values()), "ms", more=dict(spent))
    more = {"min": min(ratios), "max": max(ratios)}
    yield Figure(f"service ratio {name}", statistics.median(ratios), "", bar, more)


def idle_load() -> dict[str, float]:
    """Return the share of a core that each kind of process uses while the cluster is idle.

    Take the quietest of several measurements, so that no work of earlier calls or of a clean-up is subtracted later.
    """
    return min((_load() for _ in range(3)), key=lambda load: sum(load.values()))


def _load() -> dict[str, float]:
    begun, before = time.monotonic(), cpu_of_children()
    time.sleep(IDLE)
    after, seconds = cpu_of_children(), time.monotonic() - begun
    return {kind: (after[kind] - before.get(kind, 0.0)) / seconds for kind in after}


def cpu_of_children() -> dict[str, float]:
    """Return the CPU seconds of all processes that this process or its children have started, by kind."""
    total: defaultdict[str, float] = defaultdict(float)
    for process in descendants():
        total[process.kind] += process.cpu
    return total
