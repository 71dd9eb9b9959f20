"""Python client for the Vertex API. `Vertex` and `AsyncVertex` call one vertex; `Quorum` and `AsyncQuorum`, several."""

from vertex_client.errors import BadAnswer, MoveRejected, QuorumError, StillPending, Unreachable, VertexError
from vertex_client.quorum import AsyncQuorum, Key, Progress, Quorum, Reshared, Share
from vertex_client.request_keys import RequestKey, sign_request
from vertex_client.routes.signing import ToSign
from vertex_client.vertex import AsyncVertex, Vertex
from vertex_client.wallets import WalletKey, read_wallet_key
from vertex_client.watching import OperationProgress

__all__ = [
    "AsyncQuorum",
    "AsyncVertex",
    "BadAnswer",
    "Key",
    "MoveRejected",
    "OperationProgress",
    "Progress",
    "Quorum",
    "QuorumError",
    "RequestKey",
    "Reshared",
    "Share",
    "StillPending",
    "ToSign",
    "Unreachable",
    "Vertex",
    "VertexError",
    "WalletKey",
    "read_wallet_key",
    "sign_request",
]
