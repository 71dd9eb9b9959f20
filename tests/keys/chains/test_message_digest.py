"""Tests of the hash functions for messages, against second implementations."""

import hashlib
from random import Random

import pytest
from Crypto.Hash import SHA256

from keys.chains.message_digest import digest_of
from tests.references import keccak
from vertex.errors import ApiError


@pytest.mark.parametrize("length", [0, 3, 55, 56, 64, 135, 136, 137, 300])
def test_hashes_equal_those_of_a_second_implementation(length: int) -> None:
    message = Random(length).randbytes(length)
    once = SHA256.new(message).digest()
    assert digest_of(message, "sha256") == once
    assert digest_of(message, "sha256d") == SHA256.new(once).digest()
    assert digest_of(message, "keccak256") == keccak.digest(message)
    assert keccak.digest(message, padding=0x06) == hashlib.sha3_256(message).digest(), "the reference is wrong"


def test_message_that_is_not_hashed_is_its_own_digest() -> None:
    assert digest_of(bytes(range(32)), "none") == bytes(range(32))


@pytest.mark.parametrize("length", [0, 31, 33, 64])
def test_message_that_is_not_hashed_must_have_32_bytes(length: int) -> None:
    with pytest.raises(ApiError) as refusal:
        digest_of(bytes(length), "none")
    assert refusal.value.err_type == "bad_request_params"
