"""`python -m tests.bench.worker_memory`: a worker's resident memory, compared with that of the last release.

Each of two clusters has three vertices, whose workers have generated a key, reshared it, and signed with it.
"""

import statistics
import tempfile
from contextlib import ExitStack
from pathlib import Path

from tests.bench.footprint import megabytes
from tests.tools.bench.figures import Figure
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import Installation
from tests.upgrade.releases import RELEASES
from tests.vertices.outside import key_state, keygen, new_party, reshared, sign, until, vote


def memory_after_use(cluster):
    """Return the megabytes of each vertex's worker."""
    parties = [new_party(vertex.url, vertex.admin_token) for vertex in cluster.vertices]
    keygen(parties, 2)
    new = reshared(parties, 2)
    for party in parties[:2]:
        vote(party, "confirm-deletion")
    until(lambda: {key_state(party, party.key_id) for party in new}, {"active"})
    sign(new)
    return [megabytes([vertex.pids["worker"]], "VmRSS") for vertex in cluster.vertices]


def main():
    release = RELEASES[-1]
    with tempfile.TemporaryDirectory(prefix="vertex-bench-") as folder, ExitStack() as stack:
        old = export(resolve(release.commit), Path(folder, "source"))
        both = [stack.enter_context(Installation(release, old, Path(folder, name))) for name in ("today", "old")]
        for name in "abc":
            both[0].upgrade(name)
        today, earlier = map(memory_after_use, both)
    ratios = [now / then for now, then in zip(today, earlier, strict=True)]
    more = {"min": min(ratios), "max": max(ratios), "today MB": statistics.median(today)}
    Figure(f"memory ratio of a worker to {release.commit}", statistics.median(ratios), "", 0.85, more).show()


if __name__ == "__main__":
    main()
