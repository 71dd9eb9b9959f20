"""A process with a vertex's settings that records the metrics of signatures in a loop, and prints the times as JSON."""

import json
import statistics
import sys
import time
from importlib import import_module

import django

from vertex import metrics

ROUTES, FLUSHES = 30, 20  # the other series of requests that each flush must read, and the flushes that are timed


def main(loops: int) -> None:
    """Print the CPU seconds of one signature's recording, and the seconds of one flush with Redis's work."""
    django.setup()
    counts = import_module("keys.services.signature_counts")  # it needs Django's models

    def record() -> None:
        counts.count_in_metrics(counts.Ending("peers", "done", signers={"b": "done"}))
        for phase in ("queue", "join", "compute", "wait"):
            metrics.phases.labels("sign", phase).observe(0.02)
        metrics.requests.labels("/ecdsa/sign", 200).observe(0.05)

    for route in range(ROUTES):
        metrics.requests.labels(f"/route/{route}", 200).observe(0.01)
    metrics.counts.share()
    begun = time.process_time()
    for _ in range(loops):
        record()
    recording, flushes = (time.process_time() - begun) / loops, []
    for _ in range(FLUSHES):
        record()
        begun = time.perf_counter()
        metrics.counts.share()
        flushes.append(time.perf_counter() - begun)
    print(json.dumps({"recording": recording, "flush": statistics.median(flushes)}))


if __name__ == "__main__":
    main(int(sys.argv[1]))
