"""Work that a process of tests does once, instead of for each test. Real vertices take no such shortcut."""

import os
from functools import cache
from hashlib import shake_128
from types import SimpleNamespace

import pytest
from httpx._transports import default as httpx_transports

from mpc.ot import base

_PAIR = bytes(32)


def _draw(label, length):
    return shake_128(label.encode()).digest(length)


_answer, _pads = cache(base.answer), cache(base.pads)
# Base transfers take most of an ECDSA key generation's time. With this in place of `mpc.ot.base`, all pairs get the
# same valid transfers. A changed message is still checked by the real code.
SHARED_TRANSFERS = SimpleNamespace(
    start=lambda draw: base.start(_draw),
    answer=lambda pair, key, draw: _answer(_PAIR, key, _draw),
    pads=lambda pair, secret, message: _pads(_PAIR, secret, message),
)


@pytest.fixture(scope="session", autouse=True)
def shortcuts():
    """Hash passwords with one round, and load certificate authorities once."""
    create = httpx_transports.create_ssl_context
    usual = cache(lambda trust_env, *_: create(trust_env=trust_env))

    def create_once(verify, cert, trust_env):
        if verify is not True or cert:
            return create(verify, cert, trust_env)
        return usual(trust_env, os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR"))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("django.contrib.auth.hashers.PBKDF2PasswordHasher.iterations", 1)
        patch.setattr(httpx_transports, "create_ssl_context", create_once)
        yield
