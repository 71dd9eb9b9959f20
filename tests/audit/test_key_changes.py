"""Tests of an event log whose vertex has renewed its identity key."""

from datetime import timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from django.db import transaction
from django.utils import timezone

from audit import chain, log
from audit.exported import Checks, UnreadableInput, verify_files
from audit.heads import RENEWED, PublicKey
from audit.services import head_sign, record, seal
from keys.vertex_identity import pem_of
from tests.audit.logged import append

OLD, NEW, THIRD = (ec.derive_private_key(number, ec.SECP256R1()) for number in (2, 3, 4))
pytestmark = pytest.mark.django_db(transaction=True)


def public(key):
    return PublicKey.from_pem(pem_of(key).encode())


def write(*steps):
    """Write a log. A key signs a head, and a key in a list is the previous one of a renewal."""
    for step in steps:
        append(2)
        if isinstance(step, list):
            with transaction.atomic():
                record(action=RENEWED, actor="system", subject="a", data={"previous_key": pem_of(step[0])})
        else:
            head_sign(vertex="a", sign=lambda message, key=step: key.sign(message, ec.ECDSA(SHA256())))


CASES = {
    "the present key verifies all heads": ([OLD, [OLD], NEW], NEW, None),
    "also after two renewals": ([OLD, [OLD], NEW, [NEW], THIRD], THIRD, None),
    "the old key verifies a log that no later head covers": ([OLD, [OLD]], OLD, None),
    "the old key verifies nothing after its replacement": ([OLD, [OLD], NEW], OLD, UnreadableInput),
    "not even if its thief signs that": ([OLD, [OLD], OLD], OLD, UnreadableInput),
    "a head of the old key after the renewal is forged": ([OLD, [OLD], OLD, NEW], NEW, chain.Broken),
    "an event that the present key doesn't cover vouches for no key": ([THIRD, [THIRD]], NEW, chain.Broken),
    "nor does one that only the forger covers": ([THIRD, [THIRD], THIRD], NEW, chain.Broken),
}


@pytest.mark.parametrize("name", CASES)
def test_a_log_verifies_across_a_renewal_only_with_the_present_key(name):
    steps, key, error = CASES[name]
    write(*steps)
    if error is None:
        assert log.verify_table(Checks(key=public(key))).signed > 0
    else:
        with pytest.raises(error):
            log.verify_table(Checks(key=public(key)))


def seal_all(directory):
    return seal(directory=directory, before=timezone.now() + timedelta(seconds=1), key=public(NEW))


def test_events_from_before_a_renewal_can_be_sealed_and_verified(tmp_path):
    write(OLD, [OLD], NEW)
    segment = seal_all(tmp_path)
    assert verify_files([tmp_path / segment.file], Checks(key=public(NEW))).signed == segment.last


def test_a_forged_renewal_lets_no_forged_head_be_sealed(tmp_path):
    write(THIRD, [THIRD])
    with pytest.raises(chain.Broken):
        seal_all(tmp_path)
