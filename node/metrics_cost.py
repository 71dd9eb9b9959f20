"""The loop in which the benchmark records the metrics of signatures. It adds them to the totals of `VERTEX_NAME`."""

import statistics
import time

from keys.signing.outcomes import Ending, count_in_metrics
from vertex import metrics

ROUTES, FLUSHES = 30, 20  # the other series of requests that each flush must read, and the flushes that are timed


def measure(loops: int) -> dict[str, float]:
    """Return the CPU seconds of one signature's recording, and the seconds of one flush with Redis's work."""

    def record() -> None:
        count_in_metrics(Ending("peers", "done", signers={"b": "done"}))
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
    return {"recording": recording, "flush": statistics.median(flushes)}
