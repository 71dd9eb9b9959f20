"""Helpers for tests of the Python client and its command line against real vertices."""

import coincurve
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from typer.testing import CliRunner, Result
from vertex_client import Vertex
from vertex_client.answers import Problem, Signature
from vertex_client.cli.app import app

from cluster.cluster import CHECKOUT, Cluster

README = (CHECKOUT / "client" / "README.md").read_text()


def admin(trio: Cluster, name: str) -> Vertex:
    return Vertex(trio.vertex(name).url, admin_token=trio.vertex(name).admin_token)


def command(vertex: Vertex, *words: str, typed: str | None = None) -> Result:
    """Run `vertex-client` with only this client's URL and tokens, in the environment."""
    variables = {"URL": vertex.url, "TOKEN": vertex.access.api_key, "ADMIN_TOKEN": vertex.access.admin_token}
    environment = {f"VERTEX_CLIENT_{name}": value for name, value in variables.items()}
    return CliRunner().invoke(app, words, input=typed, env=environment, catch_exceptions=False)


def verify(scheme: str, public_key: str, message: bytes, signature: Signature | Problem | dict[str, str]) -> None:
    fields, public = signature if isinstance(signature, dict) else vars(signature), bytes.fromhex(public_key)
    if scheme == "ecdsa":
        assert coincurve.PublicKey(public).verify(bytes.fromhex(fields["der"]), message)
    elif scheme == "bip340":
        assert coincurve.PublicKeyXOnly(public).verify(bytes.fromhex(fields["signature"]), message)
    else:
        Ed25519PublicKey.from_public_bytes(public).verify(bytes.fromhex(fields["signature"]), message)
