"""The gauges of things that grow old: the copy of the database, and certificates."""

import math
import ssl
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime
from functools import lru_cache
from pathlib import Path

import httpx2
from cryptography import x509
from django.conf import settings
from django.utils import timezone
from prometheus_client import Metric

from keys.sessions import relays
from node import queries
from node.copies_check import newest_copy
from node.gauges.families import age, gauge, gauges
from server.settings.kinds import certificates as read_certificates

RELAY_CACHED_FOR = 600  # seconds


def backup() -> Iterator[Metric]:
    """Yield the age of the database's newest copy, unless other means than deploy/backup.sh make the copies."""
    if (report := queries.report_of_copies()) is not None:
        copied = newest_copy(report)
        seconds = age(copied) if copied else math.inf
        yield gauge(
            "vertex_backup_age_seconds", "Age of the latest database backup; infinite if there is none", seconds
        )


def certificates() -> Iterator[Metric]:
    """Yield the time left of this vertex's certificate, which is read again each time, and of each relay's."""
    urls = tuple(relays.urls())
    names = ["relay", *(f"relay {relays.name_of(url)}" for url in urls[1:])]
    ends = dict(zip(names, _ends_of_servers(urls, time.monotonic() // RELAY_CACHED_FOR), strict=True))
    if settings.VERTEX_CERTIFICATE:
        ends["own"] = _end(read_certificates(Path(settings.VERTEX_CERTIFICATE)))
    left = {name: (end - timezone.now()).total_seconds() for name, end in ends.items() if end}
    yield gauges("vertex_certificate_expiry_seconds", "Time until a certificate expires", "certificate", left)


@lru_cache(maxsize=1)
def _ends_of_servers(addresses: tuple[str, ...], period: float) -> list[datetime | None]:
    with ThreadPoolExecutor(len(addresses)) as threads:
        return list(threads.map(_end_of_server, addresses))


def _end_of_server(address: str) -> datetime | None:
    """Return when a server's certificate expires, or None. It is not verified, so that an expired one is reported."""
    if (url := httpx2.URL(address)).scheme == "https":
        with suppress(OSError, ValueError):
            return _end(ssl.get_server_certificate((url.host, url.port or 443), timeout=2))
    return None


def _end(chain: str) -> datetime:
    return x509.load_pem_x509_certificate(chain.encode()).not_valid_after_utc
