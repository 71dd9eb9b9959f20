"""The CPU time of a signature in all processes, compared with that of the last release on the same servers."""

import signal
import statistics
import tempfile
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path

from cluster import peers
from cluster.bench.figures import Figure
from cluster.bench.payments import RULES, payment
from cluster.bench.service import cpu_of_children
from cluster.caller import new_room
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import FourCompanies
from tests.upgrade.releases import RELEASES

ROUNDS, EACH, BAR = 20, 30, 1.05
_NONCES = count()


def _cpu(shares, threads):
    """Return the ms of one signature. With two shares the calls name a room."""
    before = sum(cpu_of_children().values())
    for _ in range(EACH):
        body = payment(next(_NONCES)) | {"key_id": shares[0].public_key} | (new_room(2) if len(shares) > 1 else {})
        calls = [threads.submit(peers.call, x.vertex, "POST /ecdsa/sign", body, token=x.api_key) for x in shares]
        assert all(each.result()["der"] for each in calls)
    return 1000 * (sum(cpu_of_children().values()) - before) / EACH


def main():
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    release = RELEASES[-1]
    with tempfile.TemporaryDirectory(prefix="vertex-bench-") as folder, ThreadPoolExecutor(2) as threads:
        old = export(resolve(release.commit), Path(folder, "source"))
        with FourCompanies(release, old, Path(folder)) as companies:
            keys = []
            for name in "ab":
                companies.upgrade(name)
            for pair in (companies.vertices[:2], companies.vertices[2:]):
                peers.introduce(companies, pair)
                keys.append(peers.make_key(pair))
                for share in keys[-1]:
                    peers.allow(share, [pair[0].name], RULES)
            for way, called in (("through one vertex", 1), ("with a room", 2)):
                _, *turns = ([_cpu(key[:called], threads) for key in keys] for _ in range(1 + ROUNDS))
                more = dict(
                    zip(("today ms", "release ms"), map(statistics.median, zip(*turns, strict=True)), strict=True)
                )
                ratio = statistics.median(today / before for today, before in turns)
                Figure(f"cpu of a signature {way}, to {release.commit}", ratio, "", BAR, more).show()


if __name__ == "__main__":
    main()
