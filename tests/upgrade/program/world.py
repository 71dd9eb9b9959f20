"""The clients that the program's steps use, and the calls that several steps share."""

import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import cached_property

from coincurve import PublicKey, PublicKeyXOnly
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from vertex_client import Quorum, QuorumError, Vertex

from tests.upgrade.checks import Checks, same, until
from tests.upgrade.program import dialects


class World(ExitStack):
    """The vertices a, b and c as the program sees them. The attributes of `kept` are stored between its runs."""

    def __init__(self, folder, setup, kept):
        super().__init__()
        self.folder, self.setup, self.kept = folder, setup, kept
        self.check = Checks(folder.parent)
        self.dialect = getattr(dialects, setup["dialect"])()

    def client(self, name, api_key=None):
        url, admin_token = self.setup["vertices"][name]
        return self.enter_context(Vertex(url, api_key, admin_token))

    def new_users(self):
        """Create a user at each vertex. Return their ids and API keys, by vertex."""
        return {name: self.client(name).create_user(unique("user")) for name in self.setup["vertices"]}

    def quorum_of(self, users):
        return self.enter_context(Quorum({name: self.client(name, user.api_key) for name, user in users.items()}))

    @cached_property
    def quorum(self):
        """The quorum of the users that own most keys."""
        return self.quorum_of(self.kept.users)

    def __getitem__(self, name):
        return self.quorum.vertices[name]

    def sign(self, key, by, message=None, *, public_key=None, quorum=None, **how):
        """Sign, and verify the signature with another library, by default under the public key of `key`."""
        message = message or secrets.token_bytes(32)
        signature = (quorum or self.quorum).sign(key, message, by=list(by), **how)
        verify(key.scheme, public_key or key.public_key, message, signature)

    def refusals(self, key, by, message=b"refused", *, quorum=None, **how):
        """Try to sign, and return the errors by vertex. Fail if a vertex returns a signature."""
        try:
            (quorum or self.quorum).sign(key, message, by=list(by), **how)
        except QuorumError as error:
            same(error.answers, {})
            return error.failures
        raise AssertionError("the vertices have signed")

    def reshare(self, key, to):
        """Reshare a key with threshold 2. If operators must approve first, wait for them and repeat the call."""
        try:
            return self.quorum.reshare(key, to, 2)
        except QuorumError as error:
            asked = {name: getattr(failure, "decision_id", None) for name, failure in error.failures.items()}
            if not any(asked.values()):
                raise
        until(lambda: {self[name].decision(each).state for name, each in asked.items() if each}, {"taken"})
        return self.quorum.reshare(key, to, 2)

    def hand_over(self, name, text):
        """Write a file for the operators."""
        (self.folder / name).write_text(text)


def verify(scheme, public_key, message, signature):
    public = bytes.fromhex(public_key)
    if scheme == "ecdsa":
        assert PublicKey(public).verify(bytes.fromhex(signature.der), message), "the signature is wrong"
    elif scheme == "bip340":
        assert PublicKeyXOnly(public).verify(bytes.fromhex(signature.signature), message), "the signature is wrong"
    else:
        Ed25519PublicKey.from_public_bytes(public).verify(bytes.fromhex(signature.signature), message)


def together(*calls):
    """Make calls that wait for each other, and return their answers."""
    with ThreadPoolExecutor(len(calls)) as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


def unique(name):
    return f"{name} {secrets.token_hex(4)}"
