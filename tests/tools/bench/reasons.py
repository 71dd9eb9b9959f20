"""The time of a search for a ticket number among 200,000 events, compared with that among 20,000.

A tenth of the events are operators' answers, each with a reason, a decision and an old share. All reasons share most of
their words. The requests are made in turns, so that changes of the machine's speed affect both vertices.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from time import perf_counter

import httpx

from cluster.cluster import Cluster
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.growth import compared, signed_in
from tests.tools.bench.large_database import add_reasons

PARTIES = 2
EVENTS = (20_000, 200_000)
BAR, RUNS = 3, 15
PAGES = ("audit/event", "audit/decision", "audit/deletion", "search")
SEARCHES = {"CHG-1042": True, "1042": True, "minute CHG-1042 approv": True, "CHG-999999": False}  # whether it is found


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Fill both vertices' databases, and yield how many times as long each search takes in the larger one."""
    for vertex, events in zip(cluster.vertices, EVENTS, strict=True):
        add_reasons(cluster.owner_url(vertex.name), events)
    clients = [signed_in(vertex) for vertex in cluster.vertices]
    say("   small      large  ratio")
    for page in PAGES:
        for text in SEARCHES:
            calls = [partial(_search, client, page, text) for client in clients]
            yield replace(compared(f"{page} {text}", calls, runs=RUNS), name=f"reasons {page} {text}", bar=BAR)


def _search(client: httpx.Client, page: str, text: str) -> float:
    """Return the time of a search. Raise RuntimeError if its result is wrong."""
    begun = perf_counter()
    response = client.get(f"/console/{page}/", params={"q": text}).raise_for_status()
    seconds = perf_counter() - begun
    if ("/change/" in response.text) != SEARCHES[text]:
        raise RuntimeError(f"the search for {text} in {page} has a wrong result")
    return seconds
