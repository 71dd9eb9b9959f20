"""The fields that contradict a call which records a fact, such as a theft or a holder's refusal to erase."""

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
        ({"refuse": False}, True),
        ({"decision": "refuse"}, True),
    ],
    ids=str,
)
def test_refused_means_yes_in_the_call_that_records_a_refusal(fields, contradicts):
    with pytest.raises(ValidationError) if contradicts else nullcontext():
        check_verdict("/ledger/refused", fields)


@pytest.mark.parametrize("fact", ["stolen", "lost", "found", "destroyed"])
def test_call_that_records_a_fact_is_rejected_if_a_field_denies_it(fact):
    check_verdict(f"/ledger/{fact}", {fact: True, "status": fact})
    for name in (fact, f"is_{fact}"):
        with pytest.raises(ValidationError):
            check_verdict(f"/ledger/{fact}", {name: False})
