"""Tests of proofs from which reshares were removed, with a stored proof of a key's three reshares.

In the first, d has replaced c, which has destroyed its backup. The second is a refresh. Then b was restored at a new
vertex, and the third has removed the lost d. The original of b is stated as destroyed. The present share of a has a
backup.
"""

import json

import pytest

from audit import chain, declarations
from audit.declarations import Declaration
from mpc.identity import encode_keygen_id
from mpc.reshare import verify_preimage
from reshare.proofs.reading import read
from reshare.proofs.report import report_of
from tests.mpc.simulator import identity
from tests.reshare.proofs.cuts import TRACES, without
from tests.reshare.proofs.made import CARDS, NOW, Made, public
from tests.reshare.proofs.test_verifier import RECOVERED, run

__all__ = ["run"]
_, KEY, FIRST, SECOND, THIRD, _ = map(json.loads, RECOVERED.splitlines())
[LOST] = [each for each in KEY["held"] if each["is_old"]]
[BACKUP] = [each for each in KEY["held"] if not each["is_old"]]
OF_A_PERIOD = {"scope": "all keys, from 2026-01-01"}
REPLACED, LEDGER = "reshare that replaced generation", "which its ledger names"


def settlement(proof):
    """Return what a proof shows if its parties are real: `settled`, `lost` if only lost shares remain, or `open`."""
    report = report_of(read(proof), {})
    has_losses = any("Recorded as lost" in warning for warning in report.warnings)
    return "open" if not report.is_final else "lost" if has_losses else "settled"


def cut(*numbers, **changes):
    return without(RECOVERED, *numbers, **changes)


def move_of(reshare):
    keys = [{"public_key": KEY["public_key"], "rid": reshare["rid"], "reason": None}]
    return {"line": "move", "move_id": "m", "time": reshare["time"], "unsigned_decisions": [], "keys": keys}


def undescribed(state):
    return THIRD | {"preimage": None, "receipts": [], "decisions": {}, "state": state}


def first_format(reshare):
    """Return the proof in format 1 of a move that has made this reshare."""
    about = verify_preimage(bytes.fromhex(reshare["preimage"]))
    facts = {"name": "wallet", "public_key": KEY["public_key"], "gid": about.old.gid.hex()}
    for name, parties in {"old": about.old.identities, "new": about.new_identities}.items():
        facts[name] = {
            "parties": {encode_keygen_id(each): KEY["names"][each.hex()] for each in parties},
            "threshold": 2,
        }
    statement = {"all_facts": chain.statement_hash({"keys": [facts]}).hex()}
    decision = {"statement": statement, "statement_hash": chain.statement_hash(statement).hex(), "state": "proposed"}
    lines = {"decision": decision | {"created_at": reshare["time"]}}, {"key": {"facts": facts}, "receipts": reshare}
    return "".join(json.dumps({"move_id": reshare["rid"]} | each) + "\n" for each in lines)


GAPS = {
    "middle, in format 1": (first_format(FIRST) + first_format(THIRD), REPLACED),
    "middle, between two formats": (first_format(FIRST) + cut(1, 2, key={"held": [LOST]}), REPLACED),
    "middle": (cut(2), REPLACED),
    "middle, with the times exchanged": (cut(2, 3, more=[THIRD | {"time": "2001-01-01T00:00:00Z"}]), REPLACED),
    "middle, between two joined proofs": (cut(2, 3) + cut(1, 2, key={"held": [LOST]}), REPLACED),
    "middle, from a filtered proof of 0.3.0": (cut(2, start=OF_A_PERIOD, key={"reshares": None}), REPLACED),
    "middle, from the proof of a joiner": (cut(2, start={"vertex": "d"}, keep=["names"]), REPLACED),
    "receipts of the middle": (cut(2, more=[SECOND | {"receipts": [], "decisions": {}}]), REPLACED),
    "first, which the key's line lists": (cut(1, 3, keep=["reshares"]), f"the reshare {FIRST['rid'][:12]}, which"),
    "first, whose leaver is named": (cut(1, 3, keep=["names"]), "the reshares in which [c] took part"),
    "first, whose backup is declared": (cut(1, key={"declarations": KEY["declarations"]}), LEDGER),
    "first, whose move stays": (cut(1, 3, more=[move_of(FIRST)]), f"the reshare {FIRST['rid'][:12]}, which"),
    "last, whose new share has a backup": (cut(3, key={"held": [BACKUP]}), LEDGER),
    "last, from a filtered proof": (cut(3, start=OF_A_PERIOD, key={"held": [BACKUP]}), LEDGER),
    "last, from a whole proof of 0.3.0": (cut(3, key={"held": [BACKUP], "reshares": None}), LEDGER),
    "last, whose old share is lost": (cut(3, key={"held": [LOST]}), REPLACED),
    "both last, from a filtered proof of 0.3.0 with a loss": (
        cut(2, 3, start=OF_A_PERIOD, key={"held": [LOST], "reshares": None}),
        LEDGER,
    ),
    "attempt whose parked share is lost": (
        cut(3, key={"held": [BACKUP | LOST | {"kind": "parked", "gid": "1" * 64}]}),
        LEDGER,
    ),
    "description of the last": (cut(3, more=[undescribed("complete")]), "lacks the signed description"),
    "description of an open attempt": (cut(3, more=[undescribed("voting")]), "lacks the signed description"),
}
NO_GAPS = {
    "first alone": cut(2, 3),
    "first two, in format 1": first_format(FIRST) + first_format(SECOND),
    "first two, in joined proofs": cut(1, 3) + cut(2, 3),
    "attempt that failed before its dealing": cut(3, more=[undescribed("aborted")]),
    "the same, beside an earlier proof": cut(3, more=[undescribed("aborted")]) + cut(3, more=[undescribed("running")]),
    "filtered proof of 0.3.0": cut(
        1, 3, keep=TRACES, start=OF_A_PERIOD, key={"held": [BACKUP], "declarations": [], "reshares": None}
    ),
}


@pytest.mark.parametrize("case", GAPS)
def test_proof_with_a_gap_is_not_settled(run, case):
    proof, words = GAPS[case]
    status, printed = run(proof, cards=())
    assert (status, printed.splitlines()[0], words in printed) == (1, "1 of 1 keys are NOT settled", True), printed


@pytest.mark.parametrize("case", NO_GAPS)
def test_unbroken_part_of_a_history_is_settled(run, case):
    printed = run(NO_GAPS[case], cards=())[1]
    assert (settlement(NO_GAPS[case]), "covers only part" in printed) == ("settled", "0.3.0" in case), printed


def test_lost_share_of_an_attempt_without_a_description_is_final():
    parked = LOST | {"kind": "parked", "gid": THIRD["rid"], "threshold": 2}
    assert settlement(cut(3, key={"held": [parked]}, more=[undescribed("aborted")])) == "lost"


@pytest.mark.parametrize(
    ("joiner", "reshares", "status"), [(True, None, "settled"), (False, None, "open"), (True, [], "open")]
)
def test_destroyed_copy_of_an_unknown_generation_is_inherited_only_by_a_joiner_of_0_3_0(joiner, reshares, status):
    made = Made()
    earlier = Declaration(party=public("a"), gid=bytes(32), kind="backup", since=1, destroyed_at=2, serial=1)
    start, key, *rest = map(json.loads, made.proof(declared=[declarations.issue(identity("a"), earlier)]).splitlines())
    lines = start | {"vertex": "d" if joiner else "a"}, key | {"reshares": reshares}, *rest
    assert settlement("".join(json.dumps(line) + "\n" for line in lines)) == status


@pytest.mark.parametrize("is_new", [True, False])
def test_claimed_loss_spares_no_present_holder_its_card(is_new):
    made = Made()
    lost = made.held("b", "share", new=is_new, is_old=not is_new, lost_at=NOW)
    report = report_of(read(made.proof(erased="ac", held=[lost])), CARDS)
    assert report.unproven


def test_gap_names_its_generation_and_holders_and_another_proof_fills_it(run):
    [key] = read(RECOVERED).keys.values()
    gid = key.completed[1].statement.old.gid.hex()
    printed = run(cut(2, keep=["names"]), cards=())[1]
    assert f"generation {gid[:12]}. Get another holder's proof (one of [a], [b], [d])" in printed
    assert settlement(cut(2, keep=TRACES) + cut(1, 3)) == "lost"
