"""A real vertex journals the evidence on which it accepts a reshare, and states it in each DELETED receipt."""

from datetime import timedelta

import pytest

from keys.models import Receipt
from keys.receipts import receipts
from reshare.engine.executor import advance
from reshare.proofs.erasure_evidence import stated_by
from tests.decided import decide
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.scene import age, audit_report, old_states, row_at

pytestmark = pytest.mark.check


def own_evidence(row):
    found = [receipt for _, receipt in receipts.find(bytes(row.rid)) if receipt.kind == "DELETED"]
    return [stated_by(receipt) for receipt in found if receipt.party == bytes(row.identity.public)]


@pytest.fixture
def waived_by_b(sites):
    """The rows of a reshare from a, b and c to b and d, in which b waived d and a has not yet erased its share."""
    rows = pending_reshare(sites, "abc", "bd")
    sites.down = {"d"}
    age(sites)
    sites.vote(rows, "b")
    age(sites, timedelta(seconds=20))
    assert decide("waive", row_at(sites, rows, "b").id, "admin", acknowledged=True)
    sites.run()
    sites.vote(rows, "c")
    age(sites, timedelta(seconds=20))
    sites.down = {"a", "d"}
    assert decide("waive", row_at(sites, rows, "c").id, "admin", acknowledged=True)
    sites.run()
    assert old_states(sites, rows, "abc") == ["retiring", "erased", "erased"]
    return rows


def test_waiver_at_one_company_shows_in_the_export_of_another(sites, waived_by_b):
    sites.down = set()
    sites.run()
    sites.become("a")
    lines = [" ".join(line.replace("[", "").replace("]", "").split()) for line in audit_report().splitlines()]
    assert "b b: proved; d: UNPROVED, silent, WAIVED by its operators" in lines
    assert "a needed no proofs, because the reshare was already complete" in lines


def test_receipt_that_is_signed_again_states_the_same_evidence(sites, waived_by_b):
    sites.down = set()
    sites.run()
    row = row_at(sites, waived_by_b, "b")
    [first] = own_evidence(row)
    assert sorted(each.waived for each in first.holders.values()) == [False, True]

    Receipt.objects.filter(kind="DELETED", party=row.identity.public).delete()
    advance(bytes(row.identity.public), bytes(row.gid))

    assert own_evidence(row) == [first]
