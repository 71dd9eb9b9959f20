"""The example keys of `make cluster`: a 2-of-3 key of each scheme, which signs with one call to the first vertex."""

import shlex
import shutil
import sys
from pathlib import Path
from typing import Any

from cluster.cluster import CHECKOUT, Cluster
from cluster.peers import Share, allow, call, make_key, new_user, wait_for_names
from cluster.transfers import ETHER, transfer

HOLDERS = 3
CHAIN_ID = 31337  # that of Anvil and Hardhat
# The rules of each key. A key without rules gets the waiver, and signs any message.
RULES: dict[str, dict[str, Any]] = {
    "ecdsa": {"ethereum": {"chain_ids": [CHAIN_ID], "max_value_per_day": str(10 * ETHER)}},
    "ed25519": {},
    "bip340": {},
}
# It has neither a value nor a fee, so it leaves the day's limit whole.
_NO_PAYMENT = transfer(0, chain_id=CHAIN_ID, price=0)


def make_example(cluster: Cluster) -> dict[str, str]:
    """Make the keys at the first three vertices, and sign once with each. All vertices must be peers of each other.

    Return the owner's `api_key` at the first vertex, and each scheme's public key. Raise Refused if a call fails.
    """
    holders, callers = cluster.vertices[:HOLDERS], [vertex.name for vertex in cluster.vertices]
    api_keys = [new_user(vertex, "example") for vertex in holders]
    example = {"api_key": api_keys[0]}
    made: list[Share] = []
    for scheme, rules in RULES.items():
        shares = make_key(holders, scheme, api_keys=api_keys)
        for share in shares:
            allow(share, callers, rules, sign_anything=not rules)
        _sign(shares[0], scheme)
        example[scheme] = shares[0].public_key
        made += shares
    for share in made:
        wait_for_names(share)
    return example


def _sign(share: Share, scheme: str) -> None:
    hashed = {"hash_algo": "keccak256"} if scheme == "ecdsa" else {}
    body = {"key_id": share.public_key, "msg": _NO_PAYMENT.encode().hex(), **hashed}
    call(share.vertex, f"POST /{scheme}/sign", body, token=share.api_key)


def signing_command(run_dir: Path) -> str:
    """Return a shell command that signs with an example key. In a checkout, the client is not installed."""
    arguments = ["--cluster", str(run_dir), "sign", "example:ed25519", "--message", "hello"]
    source, module = CHECKOUT / "client" / "src", [sys.executable, "-m", "vertex_client"]
    if source.is_dir():
        return f"PYTHONPATH={shlex.quote(str(source))} {shlex.join([*module, *arguments])}"
    return shlex.join([*(["vertex-client"] if shutil.which("vertex-client") else module), *arguments])
