"""Helpers that create rules and policies at a running vertex over REST, and an external rule server."""

import time
from typing import Any
from uuid import uuid4

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from tests.vertices.contract import routes
from tests.vertices.listener import Listener, Received
from tests.vertices.outside import Answer, Caller, Party, parallel_map, room, sign_body

NOTHING = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"
METHODS = {route.path: route.method for route in routes()}


def route(name: str) -> str:
    path = f"/admin/policies/{name}"
    return f"{METHODS[path]} {path}"


class RuleServer:
    """An external rule server that puts `claims` into its signed answers, and records the requests of vertices."""

    def __init__(self, listener: Listener) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self.url = f"http://{listener.host}/rules"
        self.claims: dict[str, Any] = {"verdict": "approve"}
        self.requests: list[dict[str, Any]] = []
        self.vertex_keys: list[str] = []
        listener.answer = self.answer

    @property
    def pubkey(self) -> str:
        return self._key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()

    def answer(self, received: Received) -> bytes:
        """Verify the vertex's signature on the request, and return an answer that the rule server has signed."""
        signed_request = jwt.decode(received.body.decode(), jwt.Key.load(self.vertex_keys[0], "ES256"))
        self.requests.append(signed_request)
        pem = self._key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        claims = {"request_id": signed_request["request_id"], "exp": int(time.time()) + 60, **self.claims}
        return jwt.encode(claims, jwt.Key.load(pem, "ES256")).encode()


def add_external_rule(admin: Caller, server: RuleServer) -> str:
    fields = {"name": f"rule {uuid4()}", "url": server.url, "pubkey": server.pubkey, "jwt_alg": "ES256"}
    made = admin.ok(route("add-external-rule"), fields)
    assert set(made) == {"rule_id"}
    return str(made["rule_id"])


def add_built_in_rule(admin: Caller, kind: str, **parameters: Any) -> str:
    fields = {"name": f"{kind} {uuid4()}", "kind": kind, "parameters": parameters}
    return str(admin.ok(route("add-built-in-rule"), fields)["rule_id"])


def create_policy(admin: Caller, *rules: str, **more: Any) -> str:
    made = admin.ok(route("create-policy"), {"name": f"policy {uuid4()}", "rules": list(rules), **more})
    assert set(made) == {"policy_id"}
    return str(made["policy_id"])


def try_to_sign(signers: list[Party], **fields: Any) -> list[Answer]:
    name = room(signers[0], len(signers))
    return parallel_map(
        signers, lambda party: party.user.call("POST /ed25519/sign", sign_body(party, name, **fields), prefer="wait=10")
    )
