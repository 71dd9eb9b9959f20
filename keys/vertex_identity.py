"""The vertex's own ES256 identity key. Only workers can open its sealed private half.

The key signs heads of the audit log, requests to rule servers, party lists, letters and the vertex's card. These can't
be confused: a head's statement starts with ``{``, a card with ``vertex-card`` and a JWT with ``ey``. Party lists and
letters have types of their own in the JWT's header. Plans start with ``vertex-plan``, outcomes with ``vertex-outcome``,
and receipts with ``vertex-receipt``.
"""

from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_der_private_key,
)
from django.conf import settings
from django.db import IntegrityError, transaction

from audit import services as audit
from audit.models import AuditHead
from keys import queries
from keys.models import Node
from keystore import KeystoreError, keystore

_AAD = b"vertex/node/es256/1"


class WrongKeystore(KeystoreError):
    """The error if the database and the keystore don't belong together. The process must then use neither of them."""


def public_pem() -> str | None:
    """Return the public half of the vertex's identity key as PEM, or None if no worker has made the key yet.

    This needs no keystore.
    """
    return queries.vertex_public_key()


def ensure_node() -> Node:
    """Return the row with the vertex's identity key. Create key and row at the first start. Called by workers.

    Raise WrongKeystore, KeystoreClosed or KeystoreUnavailable.
    """
    return known_node() or _check_keystore(_make())


def known_node() -> Node | None:
    """Return the row with the vertex's identity key, or None if there is none yet. Called by workers.

    Raise WrongKeystore, KeystoreClosed or KeystoreUnavailable.
    """
    node = Node.objects.first()
    return None if node is None else _check_keystore(node)


def _check_keystore(node: Node) -> Node:
    if node.keystore_id != keystore().id:
        raise WrongKeystore(
            f"the database belongs to keystore {node.keystore_id}, but the settings point to keystore "
            f"{keystore().id}: check DATABASE_URL and the keystore settings, such as VERTEX_KEYSTORE or "
            "VERTEX_VAULT_PREFIX. If the keystore is lost, set up a new vertex with an empty database: "
            "docs/run/recovery.md"
        )
    return node


def sign_audit_head() -> AuditHead:
    """Return the signed head of the audit log. Called by workers.

    If the log's last event is signed already, the stored signature is returned.
    """
    return audit.head_sign(vertex=settings.VERTEX_NAME, sign=sign)


def sign(message: bytes) -> bytes:
    """Sign a message with the vertex's identity key. Return the ECDSA signature (P-256, SHA-256, DER).

    Called by workers. `message` must be the statement of an audit-log head.
    """
    return private_key().sign(message, ec.ECDSA(SHA256()))


def sign_jwt(claims: dict[str, Any], *, kind: str = "JWT") -> str:
    """Return a JWT with these claims, signed with the vertex's identity key (ES256). Called by workers.

    `kind` is the type (`typ`) in the JWT's header.
    """
    return jwt.encode(claims, jwt.Key.load(private_key(), "ES256"), headers={"typ": kind})


def private_key() -> ec.EllipticCurvePrivateKey:
    """Return the private half of the vertex's identity key. Called by workers."""
    node = ensure_node()
    secret = keystore().keys.unwrap(node.data_key, bytes(node.sealed_secret), _AAD)
    key = load_der_private_key(secret, password=None)
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise KeystoreError("the vertex's identity key is not an elliptic-curve key")
    return key


def _make() -> Node:
    key = ec.generate_private_key(ec.SECP256R1())
    secret = key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    ref = keystore().keys.make()
    node = Node(
        keystore_id=keystore().id,
        public_pem=key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode(),
        sealed_secret=keystore().keys.wrap(ref, secret, _AAD),
        data_key=ref,
    )
    try:
        with transaction.atomic():
            node.save(force_insert=True)
            data = {"keystore": node.keystore_id, "public_key": node.public_pem}
            audit.record(action="node.created", actor="system", subject=settings.VERTEX_NAME, data=data)
    except IntegrityError:  # another worker was faster, so use its row
        keystore().keys.destroy(ref)
        return Node.objects.get()
    except BaseException:  # the database row was not stored, so destroy its key
        keystore().keys.destroy(ref)
        raise
    return node
