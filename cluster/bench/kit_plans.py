"""The time of a plan of many recovery kits against that of a small one, with three vertices and 2 of 3 custodians."""

import time
from collections.abc import Iterator

from cluster.bench.figures import Figure, say
from cluster.cluster import Cluster
from cluster.kits import enrol_one_each, make_kits
from cluster.peers import introduce, make_key, new_user, wait_for_names

PARTIES = 3
FEW, MANY = 10, 100


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the ratio of the times for one key, from the request to the download. It is 1 if time grows linearly."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    enrol_one_each(vertices)
    say(f"{MANY} keys are made")
    tokens = [new_user(vertex) for vertex in vertices]
    shares = [make_key(vertices, api_keys=tokens)[0] for _ in range(MANY)]
    for share in shares:
        wait_for_names(share)
    make_kits(shares[-1:], vertices)  # a warm-up
    seconds = {}
    for number in (FEW, MANY):
        say(f"{number} kits are made")
        begun = time.monotonic()
        make_kits(shares[:number], vertices)
        seconds[number] = time.monotonic() - begun
    more = {f"seconds for {number}": each for number, each in seconds.items()}
    ratio = (seconds[MANY] / MANY) / (seconds[FEW] / FEW)
    yield Figure(f"time of a kit in a plan of {MANY} keys", ratio, f"× that in a plan of {FEW}", 1.25, more)
