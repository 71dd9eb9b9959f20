"""The fields that contradict the call which records a holder's refusal to erase."""

from contextlib import nullcontext

import pytest
from rest_framework.exceptions import ValidationError

from keys.validation.verdicts import check_verdict


@pytest.mark.parametrize(
    ("fields", "contradicts"),
    [
        ({"approve": False}, True),
        ({"refused": False}, True),
        ({"approve": True}, False),
        ({"refused": True}, False),
        ({"status": "refused"}, False),
    ],
    ids=str,
)
def test_refused_means_yes_in_the_call_that_records_a_refusal(fields, contradicts):
    with pytest.raises(ValidationError) if contradicts else nullcontext():
        check_verdict("/ledger/refused", fields)
