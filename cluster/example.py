"""The example keys of `make cluster`: a 2-of-3 key of each scheme, which signs with one call to the first vertex.

`example` in `.cluster/cluster.json` describes them, and `. .cluster/env.sh` loads them into a shell. They aren't
created with `VERTEX_TWO_PERSON=1`.
"""

import shlex
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from cluster.cluster import Cluster
from cluster.peers import VertexShare, allow, call, make_key, new_user, wait_for_names
from cluster.transfers import ETHER, daily_limit, transfer
from cluster.vertex import Vertex
from transactions.ethereum import address_of

HOLDERS = 3
VARIABLES_FILE = "env.sh"
CHAIN_ID = 31337  # that of Anvil and Hardhat
ETHEREUM_NODES = f"{CHAIN_ID}=http://127.0.0.1:8545"  # where both listen by default
# The rules of each key. A key without rules gets the waiver, and signs any message.
RULES: dict[str, dict[str, Any]] = {
    "ecdsa": {"transfers": daily_limit(10 * ETHER, CHAIN_ID)},
    "ed25519": {},
    "bip340": {},
}
# It has neither a value nor a fee, so it leaves the day's limit whole.
_NO_PAYMENT = transfer(0, chain_id=CHAIN_ID, price=0)


def make_example(cluster: Cluster) -> dict[str, str]:
    """Make the keys at the first three vertices, and sign once with each. All vertices must be peers of each other.

    Return the owner's `api_key` at the first vertex, each scheme's public key, and the ECDSA key's `address` and
    `wallet_url`. Each vertex has a user, whose API key is `api_key_a` and so on. Raise Refused if a call fails.
    """
    holders, callers = cluster.vertices[:HOLDERS], [vertex.name for vertex in cluster.vertices]
    api_keys = [new_user(vertex, "example") for vertex in cluster.vertices]
    example = {"api_key": api_keys[0]}
    example |= {f"api_key_{name}": api_key for name, api_key in zip(callers, api_keys, strict=True)}
    made: list[VertexShare] = []
    for scheme, rules in RULES.items():
        shares = make_key(holders, scheme, api_keys=api_keys[:HOLDERS], name="Treasury" if scheme == "ecdsa" else "")
        for share in shares:
            allow(share, callers, rules, sign_anything=not rules)
        _sign(shares[0], scheme)
        example[scheme] = shares[0].public_key
        made += shares
    for share in made:
        wait_for_names(share)
    wallet_url = wallet_url_of(holders[0], api_keys[0])
    return example | {"address": address_of(bytes.fromhex(example["ecdsa"])), "wallet_url": wallet_url}


def wallet_url_of(vertex: Vertex, api_key: str) -> str:
    """Return the URL with which an Ethereum program uses a user's keys on the local chain."""
    return f"http://any:{api_key}@127.0.0.1:{vertex.port}/wallets/ethereum/{CHAIN_ID}"


def _sign(share: VertexShare, scheme: str) -> None:
    hashed = {"hash_algo": "keccak256"} if scheme == "ecdsa" else {}
    body = {"key_id": share.public_key, "msg": _NO_PAYMENT.encode().hex(), **hashed}
    call(share.vertex, f"POST /{scheme}/sign", body, token=share.api_key)


def wallet_variables(example: Mapping[str, str]) -> str:
    """Return a shell command that sets the variables which the documents' Ethereum programs read."""
    return shlex.join(["export", f"WALLET_URL={example['wallet_url']}", f"ADDRESS={example['address']}"])


def write_variables(cluster: Cluster, example: Mapping[str, str]) -> Path:
    """Write a shell script that sets the variables which the manual's commands read, and return its path."""
    url, api_key = cluster.vertices[0].url, example["api_key"]
    variables = {"VERTEX": url, "API_KEY": api_key, "PUBLIC_KEY": example["ecdsa"]}
    variables |= {"ED25519_KEY": example["ed25519"], "BIP340_KEY": example["bip340"]}
    variables |= {name.upper(): value for name, value in example.items() if name.startswith("api_key_")}
    for vertex in cluster.vertices:
        variables[f"CONSOLE_{vertex.name.upper()}"] = f"{vertex.url}/console/"
        variables[f"ADMIN_TOKEN_{vertex.name.upper()}"] = vertex.admin_token
        variables[f"PASSWORD_{vertex.name.upper()}"] = vertex.admin_password
    lines = [
        shlex.join(["export", f"VERTEX_CLIENT_URL={url}", f"VERTEX_CLIENT_TOKEN={api_key}"]),
        wallet_variables(example),
        *(f"{name}={shlex.quote(value)}" for name, value in variables.items()),
    ]
    return cluster.write_private(VARIABLES_FILE, "\n".join(lines) + "\n")


def signing_command(run_dir: Path) -> str:
    """Return a shell command that signs with an example key."""
    arguments = ["--cluster", str(run_dir), "sign", "example:ed25519", "--message", "hello"]
    module = [sys.executable, "-m", "vertex_client"]
    return shlex.join([*(["vertex-client"] if shutil.which("vertex-client") else module), *arguments])
