"""The memory of a web process while it sends a long list as a CSV file."""

import csv
import re
import time
from pathlib import Path

import httpx

from cluster.bench.figures import Figure

BAR = 1.2  # the highest memory, as a multiple of that before the download


def export_figure(console: httpx.Client, path: str, *, pid: int, rows: int) -> Figure:
    """Download a file of `rows` rows from the process `pid`, and return by which factor its memory has grown."""
    before, begun, first_row, count = _megabytes(pid), time.perf_counter(), 0.0, 0
    sizes: list[float] = []
    with console.stream("GET", path) as answer:
        for count, _ in enumerate(csv.DictReader(answer.raise_for_status().iter_lines()), 1):
            first_row = first_row or time.perf_counter() - begun
            if count % 100 == 0 or count == rows:
                sizes.append(_megabytes(pid))
    if count != rows:
        raise RuntimeError(f"{path} has {count} rows instead of {rows}")
    times = {"first row s": first_row, "all rows s": time.perf_counter() - begun}
    more = {"rows": rows, "MB before": before, "MB at most": max(sizes), **times}
    return Figure(f"growth memory {path}", max(sizes) / before, "", BAR, more)


def _megabytes(pid: int) -> float:
    [kilobytes] = re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kilobytes) / 1024
