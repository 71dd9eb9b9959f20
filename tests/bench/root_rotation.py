"""`python -m tests.bench.root_rotation`: a worker's time to rotate the root key while it signs.

It needs swtpm and tpm2-tools.
"""

import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import psycopg

from cluster.caller import User
from cluster.cluster import Cluster
from cluster.steady import steadily
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.growth import Side
from tests.tpm.swtpm import Swtpm, open_keystore, switch
from tests.vertices.outside import until

SIZES = (4_000, 40_000)
BAR = 12
PATIENCE = 3_600
# An erasure that waits only for a rotation.
ERASE = "INSERT INTO keys_erasure (cause, created_at, epoch, memory_cleared_at) VALUES ('session', now(), 1, now())"
# Rotations wait until each share has a backup.
BACK_UP = """
    INSERT INTO audit_holding (id, key_id, gid, origin, threshold, is_old, party, kind, since)
    SELECT gen_random_uuid(), identity_id, gid, gid, threshold, false, public, 'backup', now()
      FROM keys_keyshare JOIN keys_partyidentity ON keys_partyidentity.id = identity_id WHERE state = 'active'
"""
ROTATED = "SELECT root_key_rotated_at FROM keys_erasure WHERE cause = 'session' ORDER BY id DESC LIMIT 1"
UNCLEARED = "SELECT count(*) FROM keys_erasure WHERE memory_cleared_at IS NULL"


def add_vertex_with_tpm(cluster, tpm):
    """Start a vertex that rotates soon after each erasure, and turn its TPM on."""
    intervals = {"VERTEX_ROTATE_ROOT_KEY_EVERY": "2", "VERTEX_REPLACE_WORKERS_EVERY": "5"}
    cluster.worker_mode = "supervised"
    settings = {"VERTEX_TPM": tpm.address, "VERTEX_TPM_UNCOPIED": "1", "VERTEX_BACKUP": "plaintext"}
    vertex = cluster.add_vertex(settings | intervals)
    switch(vertex, "on")
    return vertex


def measure(cluster, tpm, sizes=SIZES):
    """Yield the time of a rotation for each number of data keys, and then their ratio."""
    vertex, times = add_vertex_with_tpm(cluster, tpm), []
    store, url = open_keystore(vertex.worker_env), cluster.owner_url(vertex.name)
    with ThreadPoolExecutor(8) as pool, psycopg.connect(url, autocommit=True) as database:

        def value(query):
            return database.execute(query).fetchone()[0]

        side = Side(vertex, url, User.at(cluster.vertices[0]), pool)
        database.execute(BACK_UP)
        for size in sizes:
            say(f"making {size} data keys")
            list(pool.map(lambda _: store.keys.make(), range(size - len(store.keys.list()))))
            until(lambda: value(UNCLEARED), 0, PATIENCE, pause=1)  # the last rotation has replaced the worker
            with steadily(side.sign, pause=0.2) as calls:
                calls.wait_for_next()
                database.execute(ERASE)
                until(lambda: value(ROTATED) is not None, True, PATIENCE, pause=1)
                calls.wait_for_next()
            times.append(value(ROTATED).timestamp() - store.root.state().note["begun_at"])
            more = {"data keys": size, "signatures": len(calls.ends), "failed signatures": len(calls.errors)}
            more["longest gap s"] = max(later - earlier for earlier, later in pairwise(calls.ends))
            yield Figure("root key rotation", times[-1], "s", None, more)
    yield Figure("root key rotation, ten times the data keys", times[1] / times[0], "", BAR)


if __name__ == "__main__":
    with (
        tempfile.TemporaryDirectory(prefix="vertex-bench-") as folder,
        closing(Swtpm()) as simulator,
        Cluster(1, Path(folder), operators=False, say=say) as started,
    ):
        for figure in measure(started, simulator):
            figure.show()
