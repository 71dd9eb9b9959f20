"""The vertex's own ES256 identity key. Only workers can open its sealed private half.

The key signs heads of the audit log, requests to rule servers, party lists, letters and the vertex's card. These can't
be confused: a head's statement starts with ``{``, a card with ``vertex-card`` and a JWT with ``ey``. Party lists and
letters have types of their own in the JWT's header. Plans start with ``vertex-plan``, outcomes with ``vertex-outcome``,
and receipts with ``vertex-receipt``.
"""

from typing import Any, NamedTuple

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


class SealedKey(NamedTuple):
    """An identity key, with its private half encrypted under `data_key`. `Node` and `Renewal` have these columns."""

    public_pem: str
    sealed_secret: bytes
    data_key: str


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
    return open_key(SealedKey(node.public_pem, bytes(node.sealed_secret), node.data_key))


def open_key(sealed: SealedKey) -> ec.EllipticCurvePrivateKey:
    """Decrypt an identity key. Raise KeyGone or Tampered if the keystore can't. Called by workers."""
    secret = keystore().keys.unwrap(sealed.data_key, sealed.sealed_secret, _AAD)
    key = load_der_private_key(secret, password=None)
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise KeystoreError("the vertex's identity key is not an elliptic-curve key")
    return key


def pem_of(key: ec.EllipticCurvePrivateKey) -> str:
    """Return the public half of an identity key as PEM."""
    return key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


def new_key() -> SealedKey:
    """Generate an identity key, and encrypt it under a data key of its own. Called by workers."""
    key = ec.generate_private_key(ec.SECP256R1())
    secret = key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    ref = keystore().keys.make()
    return SealedKey(pem_of(key), keystore().keys.wrap(ref, secret, _AAD), ref)


def _make() -> Node:
    node = Node(keystore_id=keystore().id, **new_key()._asdict())
    try:
        with transaction.atomic():
            node.save(force_insert=True)
            data = {"keystore": node.keystore_id, "public_key": node.public_pem}
            audit.record(action="node.created", actor="system", subject=settings.VERTEX_NAME, data=data)
    except IntegrityError:  # another worker was faster, so use its row
        keystore().keys.destroy(node.data_key)
        return Node.objects.get()
    except BaseException:  # the database row was not stored, so destroy its key
        keystore().keys.destroy(node.data_key)
        raise
    return node
