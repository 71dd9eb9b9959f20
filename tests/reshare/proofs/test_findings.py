"""Tests of what a report concludes from valid signatures: what may still exist, and which party has lied."""

import pytest
from msgspec.structs import replace

from reshare.proofs.reading import read
from reshare.proofs.report import report_of
from tests.reshare.proofs.made import CARDS, NOW, RECORD, Made, verdict_on


def aborted(destroyed):
    other = Made(1)
    declared = [other.declared(name, "parked", new=True, destroyed_at=9) for name in destroyed]
    return other.proof(other.receipt("a", "ABORTED"), other.receipt("b", "ABORTED"), erased="", declared=declared)


def destroyed(made, kind="backup", **fields):
    return made.declared("c", kind, 2, destroyed_at=9, **fields)


SETTLED = {
    "all erased": (lambda m: m.proof(), "erased 2026-01-02 03:04:05"),
    "an earlier proof beside a later one": (lambda m: m.proof(erased="ab") + m.proof(), "1 of 1 keys have moved"),
    "backup destroyed later": (
        lambda m: m.proof(m.receipt("c", declarations=[m.declared("c", "backup")]), declared=[destroyed(m)]),
        "Declared as destroyed",
    ),
    "copies of 0.2.0 destroyed later": (
        lambda m: m.proof(m.receipt("c", exports=2), declared=[destroyed(m, count=2)]),
        "2 copies",
    ),
    "parked shares destroyed": (lambda m: m.proof() + aborted(destroyed="abd"), ": aborted"),
    "current backup": (
        lambda m: m.proof(held=[m.held("a", "backup", new=True, is_old=False)]),
        "current shares exist: 1",
    ),
    "erasure without a time": (lambda m: m.proof(m.receipt("c", time=7), erased="ab"), "erased at an unknown time"),
}
UNSETTLED = {
    "receipt withheld": (lambda m: m.proof(erased="ab"), "May still exist: old share at [c]."),
    "too few erased": (lambda m: m.proof(erased="a"), "It has not been reshared"),
    "erased under two ballots": (lambda m: m.proof(m.receipt("b", k=2), erased="a"), "It has not been reshared"),
    "lost share": (
        lambda m: m.proof(erased="ab", held=[m.held("c", "share", lost_at=NOW)]),
        "MAY STILL EXIST [recorded as lost]",
    ),
    "share that only the ledger has": (lambda m: m.proof(held=[m.held("c", "share")]), "[the writer's ledger]"),
    "backup that the writer leaves out": (
        lambda m: m.proof(m.receipt("c", declarations=[m.declared("c", "backup")])),
        "but A COPY MAY EXIST",
    ),
    "old backup that the writer calls current": (
        lambda m: m.proof(held=[m.held("c", "backup", is_old=False)]),
        "backup of a share at c",
    ),
    "backup after a destruction": (
        lambda m: m.proof(declared=[m.declared("c", "backup", 3), destroyed(m)]),
        "backup of a share at c",
    ),
    "one of two copies of 0.2.0 destroyed": (
        lambda m: m.proof(m.receipt("c", exports=2), declared=[destroyed(m)]),
        "backup of a share at c",
    ),
    "backup and absent share": (lambda m: m.proof(erased="ab", declared=[m.declared("a", "backup")]), "exist to sign"),
    "current export": (lambda m: m.proof(held=[m.held("a", "export", new=True, is_old=False)]), "without a quorum"),
    "parked share": (lambda m: m.proof() + aborted(destroyed="ad"), "parked share at b."),
    "two complete attempts": (lambda m: m.proof() + Made(1).proof(), "several quorums can sign"),
    "two votes": (lambda m: m.proof(m.receipt("c", "ABORTED"), m.receipt("c", "CONFIRMED")), "c signed receipts that"),
    "outcome of another party": (lambda m: m.proof(m.receipt("c", outcome=m.outcome("a")), erased="ab"), "[c] sent a"),
    "outcome of another attempt": (lambda m: m.proof(m.receipt("c", outcome=Made(1).outcome("c"))), "forged outcome"),
    "vertex without a card": (
        lambda m: m.proof(m.receipt("c", outcome=m.outcome("c", "x")), erased="ab"),
        "No card proves which company is behind [c].",
    ),
}


@pytest.mark.parametrize("case", SETTLED | UNSETTLED)
def test_only_signatures_settle_a_key(case):
    make, words = (SETTLED | UNSETTLED)[case]
    settled, text = verdict_on(make(Made()))
    assert (settled, words in text) == (case in SETTLED, True), text


def lost(made, *holdings, erased="ab", **more):
    """Return a proof in which these holdings, such as "c share", are recorded as lost."""
    return made.proof(erased=erased, held=[made.held(*each.split(), lost_at=NOW) for each in holdings], **more)


def parked_and_lost(names, destroyed):
    other = Made(1)
    return aborted(destroyed) + other.proof(erased="", held=[other.held(x, "parked", True, lost_at=NOW) for x in names])


FINAL, NOT_FINAL = "one obsolete share lost, too few of any one generation to sign", "are NOT settled"
LOSSES = {
    "share of a party that has signed nothing": (lambda m: lost(m, "c share"), FINAL),
    "share and its backup": (lambda m: lost(m, "c share", "c backup"), FINAL),
    "parked share": (lambda m: m.proof() + parked_and_lost("d", destroyed="ab"), FINAL),
    "shares of two generations": (
        lambda m: lost(m, "c share") + parked_and_lost("d", destroyed="ab"),
        "2 obsolete shares lost",
    ),
    "share whose backup is not lost": (lambda m: lost(m, "c share", declared=[m.declared("c", "backup")]), NOT_FINAL),
    "share and another party's backup": (lambda m: lost(m, "c share", "a backup"), NOT_FINAL),
    "enough parked shares": (lambda m: m.proof() + parked_and_lost("bd", destroyed="a"), NOT_FINAL),
    "share beside a parked one": (lambda m: lost(m, "c share") + aborted(destroyed="ab"), NOT_FINAL),
    "whole key": (lambda m: lost(m, "c share", "c export"), NOT_FINAL),
    "share of a key that has not moved": (lambda m: lost(m, "c share", erased="a"), NOT_FINAL),
}


@pytest.mark.parametrize("case", LOSSES)
def test_losses_are_final_only_if_they_are_all_that_remains_and_cannot_sign(case):
    make, verdict = LOSSES[case]
    report = report_of(read(make(Made())), CARDS)
    assert verdict in report.verdict, report.warnings
    assert (report.is_settled, report.only_lost_shares_stand) == (False, verdict != NOT_FINAL)


@pytest.mark.parametrize(
    ("fields", "by"),
    [
        ({}, "two operators"),
        ({"approved": False}, "one operator"),
        ({"proposed_by": RECORD.decided_by}, "one operator"),
        ({"proposed_by": None, "decided_by": "user:7"}, "an API user"),
    ],
)
def test_outcome_counts_only_the_operators_that_decided(fields, by):
    assert replace(RECORD, **fields).public(bytes(32)).by == by
