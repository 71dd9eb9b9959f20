"""Tests of the query that finds the lost attempts which a worker must update."""

import pytest
from django.utils import timezone

from audit.models import Holding
from keys.models import Receipt
from reshare.engine.queries import outdated_lost_attempts
from tests.console.cases import GID, PARTIES, RID, holding, new_key, reshare

OTHER = b"\x77" * 32
# The attempt's state, the holdings ("?" marks one that is not lost), g's receipts, and whether it is outdated.
CASES = {
    "all are lost": ("complete", ["b share", "g share", "g backup ?"], {"CONFIRMED": RID}, False),
    "one is found": ("complete", ["b share", "g share ?"], {}, True),
    "none remains": ("complete", ["g backup"], {}, True),
    "one is restored": ("complete", ["g share", "g restored ?"], {}, True),
    "and lost again": ("complete", ["g share", "g restored"], {}, False),
    "one is erased in another attempt": ("complete", ["b share", "g share"], {"DELETED": OTHER}, True),
    "its erasure is applied": ("complete", ["b share"], {"DELETED": RID}, False),
    "a parked share is lost": ("aborted", ["g parked"], {"DELETED": RID, "FAILED": OTHER}, False),
    "it is found": ("aborted", ["g parked ?"], {}, True),
    "it was never stored": ("aborted", ["g parked"], {"FAILED": RID}, True),
    "it was stored after all": ("aborted", ["g parked"], {"FAILED": RID, "STORED": RID}, False),
}


@pytest.mark.parametrize("case", CASES)
def test_lost_attempt_is_outdated_only_by_news(db, case):
    state, held, receipts, is_outdated = CASES[case]
    key, now = new_key(), timezone.now()
    row = reshare(key, state=state, lost_at=now, ended_at=now)
    for name, kind, *mark in map(str.split, held):
        made = holding(key, name, kind, RID if kind == "parked" else GID)
        Holding.objects.filter(id=made.id).update(origin=GID, lost_at=None if mark else now)
    for kind, subject in receipts.items():
        Receipt.objects.create(fingerprint=kind.encode(), subject=subject, gid=GID, kind=kind, party=PARTIES["g"])
    expected = [row] if is_outdated else []
    assert [outdated_lost_attempts(gid) for gid in (None, GID, OTHER)] == [expected, expected, []]
