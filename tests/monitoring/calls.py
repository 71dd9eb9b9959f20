"""Calls that change the metrics."""

from cluster.peers import VertexShare
from cluster.vertex import Vertex
from tests.vertices.outside import Answer, Caller


def sign_with(share: VertexShare, signer: str, *, through: Vertex | None = None) -> Answer:
    """Ask a share's vertex to sign with one peer. `through` is another `web` of that vertex."""
    body = {"key_id": share.public_key, "msg": "616263", "signers": [signer]}
    return Caller((through or share.vertex).url, share.api_key).call("POST /ed25519/sign", body)
