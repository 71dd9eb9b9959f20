"""Counters and histograms that several processes share through Redis, so that any of them can report the totals.

Counting stays in the process's memory. `share` adds the increases to one hash. A process that ends loses the increases
since its last `share`. If Redis loses data, the totals begin at 0, which Prometheus treats as a restart.
"""

import json
import secrets
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import cast

import redis
from prometheus_client import CollectorRegistry, Metric

EVERY = 5.0  # seconds between two calls of `share` by the thread
RUNNING_FOR = 15  # seconds after its last `share` for which a process counts as running

# A process repeats a batch until Redis confirms it. The batch's number lets Redis add it only once.
# If Redis lacks an earlier batch, it has returned with older data. Prometheus would take a total that has fallen a
# little for a restart and a large increase. So the first process that notices deletes the totals, in a new epoch.
_ADD = """
local totals, last, running, epoch = unpack(KEYS)
local number, process, seconds, known_epoch = unpack(ARGV, 1, 4)
local known = tonumber(redis.call('GET', last) or 0)
if known < number - 1 and (redis.call('GET', epoch) or known_epoch) == known_epoch then
    redis.call('DEL', totals)
    redis.call('SET', epoch, last .. ':' .. number)
end
if known ~= tonumber(number) then
    for i = 5, #ARGV, 2 do redis.call('HINCRBYFLOAT', totals, ARGV[i], ARGV[i + 1]) end
end
redis.call('SET', last, number, 'EX', 86400)
local now = tonumber(redis.call('TIME')[1])
redis.call('ZREMRANGEBYSCORE', running, '-inf', now)
if process ~= '' then redis.call('ZADD', running, now + seconds, process) end
return redis.call('GET', epoch) or ''
"""

Labels = tuple[tuple[str, str], ...]
Values = dict[tuple[str, str], float]  # the samples of one series, by their name and the bound of their bucket


class Counts:
    """The totals of the counters and histograms in `registry`, under the Redis keys that begin with `prefix()`."""

    def __init__(
        self, registry: CollectorRegistry, connection: Callable[[], redis.Redis], prefix: Callable[[], str]
    ) -> None:
        self._registry, self._connection, self._prefix = registry, connection, prefix
        self._id, self._process = secrets.token_hex(8), ""
        self._lock = threading.Lock()
        self._taken: dict[tuple[str, Labels], Values] = {}
        self._number, self._epoch = 0, b""
        self._unconfirmed: list[str | float] | None = None

    def start(self, process: str) -> None:
        """Start a daemon thread that calls `share` regularly. `running` counts this process under the given name."""

        def run() -> None:
            while True:
                with suppress(redis.RedisError):
                    self.share()
                time.sleep(EVERY)

        self._process = f"{process}:{self._id}"
        threading.Thread(target=run, name="counts", daemon=True).start()

    def share(self) -> None:
        """Add this process's increases to the totals. Raise RedisError, after which the next call adds them."""
        with self._lock:
            self._send()
            self._number += 1
            self._unconfirmed = list(self._take_increases())
            self._send()

    def totals(self) -> list[Metric]:
        """Return the totals of all processes, with this process's latest increases. Raise RedisError."""
        self.share()
        stored = cast("dict[bytes, bytes]", self._connection().hgetall(self._key("totals")))
        series: dict[str, dict[Labels, Values]] = defaultdict(lambda: defaultdict(dict))
        for (family, labels), values in self._series().items():
            series[family][labels] = dict.fromkeys(values, 0.0)  # Prometheus sees a first increase only after a 0
        for field, value in stored.items():
            family, labels, name, bound = json.loads(field)
            series[family][tuple(map(tuple, labels))][name, bound] = float(value)
        return [_with_samples(family, series[family.name]) for family in self._registry.collect()]

    def running(self) -> list[str]:
        """Return the name of each process that has called `start` and still runs. Raise RedisError."""
        members = cast("list[bytes]", self._connection().zrange(self._key("running"), 0, -1))
        return [member.decode().partition(":")[0] for member in members]

    def _key(self, name: str) -> str:
        return f"{self._prefix()}:counts:{name}"

    def _send(self) -> None:
        if self._unconfirmed is not None:
            keys = [self._key(name) for name in ("totals", f"last:{self._id}", "running", "epoch")]
            batch = self._number, self._process, RUNNING_FOR, self._epoch, *self._unconfirmed
            self._epoch = cast("bytes", self._connection().eval(_ADD, len(keys), *keys, *batch))
            self._unconfirmed = None

    def _take_increases(self) -> Iterator[str | float]:
        """Yield field and increase of each sample of the series that have changed, so that histograms stay whole."""
        for (family, labels), values in self._series().items():
            before = self._taken.get((family, labels), {})
            if values != before:
                self._taken[family, labels] = values
                for sample, value in values.items():
                    yield json.dumps([family, labels, *sample])
                    yield value - before.get(sample, 0.0)

    def _series(self) -> dict[tuple[str, Labels], Values]:
        series: dict[tuple[str, Labels], Values] = defaultdict(dict)
        for family in self._registry.collect():
            for sample in family.samples:
                if not sample.name.endswith("_created"):  # a time, which can't be added up
                    labels = tuple(label for label in sample.labels.items() if label[0] != "le")
                    series[family.name, labels][sample.name, sample.labels.get("le", "")] = sample.value
        return series


def _with_samples(family: Metric, series: dict[Labels, Values]) -> Metric:
    result = Metric(family.name, family.documentation, family.type)
    for labels, values in sorted(series.items()):
        for name, bound in sorted(values, key=lambda sample: (sample[0], float(sample[1] or 0))):
            result.add_sample(name, dict(labels) | ({"le": bound} if bound else {}), values[name, bound])
    return result
