"""The record of each recovery kit that may exist: in the keystore's journal first, and then in the ledger."""

from datetime import datetime

import msgspec

from audit.models import Kit
from keys import clock
from keystore import keystore
from mpc.kit.header import certified

JOURNAL = "kit/"  # then the kit's id


class Record(msgspec.Struct, frozen=True, array_like=True):
    """A kit in the journal."""

    certificate: bytes
    since: datetime


def record_kit(certificate: bytes) -> Kit:
    """Record a kit, unless it is recorded. Raise Malformed for an invalid certificate. Only workers can call this."""
    header, journal = certified(certificate), keystore().journal
    name = JOURNAL + header.id.hex()
    if (stored := journal.read(name)) is None:
        stored = msgspec.msgpack.encode(Record(certificate, clock.now()))
        journal.replace(name, stored)
    record = msgspec.msgpack.decode(stored, type=Record)
    fields = {"public_key": header.public_key, "certificate": record.certificate, "since": record.since}
    return Kit.objects.get_or_create(id=header.id.hex(), defaults=fields)[0]
