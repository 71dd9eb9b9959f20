"""Three callers with keys of their own, and the parameters of a rule `signed_by` that requires two of them."""

from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from vertex_client import RequestKey, sign_request

PRIVATE = {
    "Alice": ed25519.Ed25519PrivateKey.generate(),
    "Bob": ec.generate_private_key(ec.SECP256R1()),
    "Carol": ed25519.Ed25519PrivateKey.generate(),
}
ALICE, CAROL = (RequestKey("EdDSA", PRIVATE[name].sign) for name in ("Alice", "Carol"))
BOB = RequestKey("ES256", lambda data: PRIVATE["Bob"].sign(data, ec.ECDSA(SHA256())))
STRANGER = RequestKey("EdDSA", ed25519.Ed25519PrivateKey.generate().sign)


def pem_of(public):
    return public.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


LISTED = [{"name": name, "public_key": pem_of(key.public_key())} for name, key in PRIVATE.items()]
TWO_OF_THREE = {"keys": LISTED, "required": 2}


def signed(scheme, body, keys=(ALICE, BOB), **options):
    """Return a body with its callers' signatures."""
    return body | {"request_signatures": sign_request(scheme, body, keys, **options)}
