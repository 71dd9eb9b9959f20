"""False receipts (signed statements about a reshare), which a malicious vertex signs with both of its keys."""

import json
import subprocess

from cluster.cluster import CHECKOUT
from cluster.process import python
from cluster.vertex import Vertex

_SIGN = """
import json, sys
from keys.receipts import vertex_signatures
from keys.shares.identities import identity_open
from reshare.models import Reshare

request = json.load(sys.stdin)
row = Reshare.objects.select_related("identity").get(rid=bytes.fromhex(request["rid"]))
for kind in request["kinds"]:
    digest = b"" if kind in ("ABORTED", "FAILED") else bytes(row.digest)
    me = identity_open(row.identity)
    fields = {"kind": kind, "subject": bytes(row.rid), "gid": bytes(row.gid), "k": row.k, "digest": digest}
    print("signed", vertex_signatures.issue(me, vertex_signatures.own_key(), body={}, **fields).hex())
"""


def false_receipts(vertex: Vertex, rid: str, *kinds: str) -> list[str]:
    """Return false receipts (hex) of these kinds about a reshare attempt, signed by this vertex's party."""
    done = subprocess.run(
        [*map(str, python("manage.py", "shell", "-c", _SIGN))],
        input=json.dumps({"rid": rid, "kinds": kinds}),
        env=vertex.worker_env,
        cwd=CHECKOUT,
        capture_output=True,
        text=True,
        check=True,
        timeout=120,
    )
    return [line.split()[1] for line in done.stdout.splitlines() if line.startswith("signed ")]
