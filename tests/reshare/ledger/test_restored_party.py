"""Tests of a party that goes on at a new vertex, which has another event log."""

import pytest

from audit.models import Event
from keys.receipts.audit_heads import compare_heads

pytestmark = pytest.mark.check


def test_restore_at_a_new_vertex_is_recorded_and_accuses_nobody(sites):
    sites.generate("ab")
    sites.restore_share("b", sites.back_up("b"))
    for _ in range(2):
        sites.reshare("ab", confirming="a")
    party = sites.at("b").keygen_id
    for name, expected in (("a", [("audit.log_replaced", party)]), ("b", [])):
        sites.become(name)
        compare_heads()
        assert list(Event.objects.filter(action__startswith="audit.").values_list("action", "subject")) == expected
