"""Tests of DELETED receipts that prove no erasure, in proofs whose writer's ledger has accepted them."""

import pytest

from audit import declarations
from keys.receipts import vertex_signatures
from keys.receipts.file_signers import with_file_signature
from reshare.proofs.erasures import with_original
from reshare.proofs.reading import read
from tests.mpc.simulator import identity
from tests.reshare.proofs.made import VERTICES, Made, verdict_on
from tests.reshare.proofs.test_verifier import STORED, run

__all__ = ["run"]
# The proof, its cards, the exit status, and words of the report. The commit in a file's name has written it.
# None of them rules out copies of the keystores, so their best status is 5.
RELEASED = [
    ("moves-828711d7", "cards-828711d7", 5, "but erased shares MAY SURVIVE"),
    ("moves-828711d7-forged", "cards-828711d7", 1, "in the name of a MAY BE FORGED"),
    ("moves-828711d7-restored", "cards-828711d7-restored", 1, "may still exist to sign"),
    ("moves-2-recovered", "cards-2-recovered", 1, "at b: a copy restored"),
    ("moves-2-erasure-claims", "cards-2-erasure-claims", 5, "the holder's claim, signed by its vertex"),
    ("moves-2-absent", "cards-2-absent", 1, "at b: its data key was missing"),
    ("moves-2-absent-destroyed", "cards-2-absent", 5, "missing at its erasure, stated as destroyed"),
    ("moves-2-held", "cards-2-held", 1, "[not responding since 2027-01-04 15:05:29]"),
    ("moves-2-waived-missing", "cards-2-held", 5, "waived the proof of d"),
    ("moves-2-waived-missing", "cards-2-held", 5, "MISSING, and not erased, at d"),
    ("moves-2-evidence", "cards-2-evidence", 5, "b: proved; d: UNPROVED, silent, WAIVED by its operators"),
]


@pytest.mark.parametrize(("proof", "cards", "status", "words"), RELEASED)
def test_released_proof_verifies_with_a_true_verdict(run, proof, cards, status, words):
    code, printed = run((STORED / f"{proof}.jsonl").read_text(), [(STORED / f"{cards}.txt").read_text()])
    assert (code, words in printed, "What signatures prove" in printed) == (status, True, True), printed
    assert "0.2.0" not in printed


def test_stored_outcomes_say_that_their_vertices_sign_receipts(run):
    proof = (STORED / "moves-2-signing-vertices.jsonl").read_text()
    assert run(proof, [(STORED / "cards-2-signing-vertices.txt").read_text()])[0] == 0
    [key] = read(proof).keys.values()
    assert [stated.signs_receipts for stated in key.completed[0].parties.values()] == [True] * 4


def receipt_of_c(made, kind, outcome, signer, signs_receipts=False):
    about = {"subject": made.about.rid, "gid": made.about.old.gid, "k": 1, "digest": made.about.digest}
    body = {"outcome": made.outcome("c", outcome, signs_receipts)} if outcome else {}
    return vertex_signatures.issue(identity("c"), VERTICES.get(signer), kind=kind, **about, body=body)


# The vertices that sign the outcome and the receipt, first of c's vote and then of its DELETED. Then whether it counts.
SIGNERS = {
    "both signed": (("c", "c"), ("c", "c"), True),
    "release 0.3.0": (("c", None), ("c", None), True),
    "upgraded from 0.2.0": ((None, None), ("c", "c"), True),
    "upgraded from 0.3.0": (("c", None), ("c", "c"), True),
    "nothing signed": (("c", "c"), (None, None), False),
    "no outcome after one of 0.3.0": (("c", None), (None, None), False),
    "outcome copied from the vote": (("c", "c"), ("c", None), False),
    "outcome copied, and signed by a stranger": (("c", "c"), ("c", "x"), False),
    "signed by another company": (("c", "c"), ("a", "a"), False),
    "both signed again by a stranger": (("c", "x"), ("c", "x"), False),
}


@pytest.mark.parametrize("case", SIGNERS)
def test_vertex_that_has_signed_the_vote_must_sign_the_erasure(case):
    made, (vote, deletion, counts) = Made(), SIGNERS[case]
    receipts = receipt_of_c(made, "ABORTED", *vote), receipt_of_c(made, "DELETED", *deletion)
    for ordered in (receipts, receipts[::-1]):
        settled, text = verdict_on(made.proof(*ordered, erased="ab"))
        assert (settled, "has not signed the erasure" in text) == (counts, not counts), text
        assert not (counts and "FORGED" in text), text


@pytest.mark.parametrize("vote", ["omitted", None, "x"], ids="vote {}".format)
@pytest.mark.parametrize("signer", ["c", None, "x", "a"], ids="erasure {}".format)
def test_exporter_with_a_backup_cannot_hide_that_the_vertex_signs_its_receipts(vote, signer):
    made = Made()
    votes = [] if vote == "omitted" else [receipt_of_c(made, "ABORTED", "c", vote, signs_receipts=True)]
    deletion = receipt_of_c(made, "DELETED", "c", signer, signs_receipts=True)
    settled, text = verdict_on(made.proof(*votes, deletion, erased="ab"))
    assert settled is (signer == "c" and vote != "x"), text


def test_exporter_with_a_backup_cannot_pose_as_the_first_vertex_of_another_companys_party():
    made = Made()
    signed = [("ABORTED", "a"), ("ABORTED", "c"), ("DELETED", "a")]
    receipts = [receipt_of_c(made, kind, vertex, vertex, signs_receipts=True) for kind, vertex in signed]
    settled, text = verdict_on(made.proof(*receipts, erased="ab"))
    assert (settled, "MAY BE FORGED" in text) == (False, True), text


@pytest.mark.parametrize("kind", ["ABORTED", "CONFIRMED"])
@pytest.mark.parametrize("signer", ["c", "a", "x"])
def test_vote_that_another_vertex_has_signed_first_may_be_forged(kind, signer):
    made = Made()
    _, text = verdict_on(made.proof(receipt_of_c(made, kind, "c", signer, signs_receipts=True), erased="ab"))
    assert ("FORGED" in text) is (signer != "c"), text


def test_outcome_of_a_failed_attempt_shows_that_the_vertex_signs_its_receipts():
    failed, made = Made(), Made(1)
    votes = receipt_of_c(failed, "ABORTED", "c", "c", signs_receipts=True), failed.receipt("b", "ABORTED")
    proofs = failed.proof(*votes, erased=""), made.proof(receipt_of_c(made, "DELETED", None, None), erased="ab")
    assert "has not signed the erasure" in verdict_on("".join(proofs))[1]


def test_stranger_that_signs_the_vote_again_cannot_state_that_the_original_is_destroyed():
    made = Made()
    stated = with_original(declarations.parse(made.declared("c", "restored", destroyed_at=2)), VERTICES["x"])
    receipts = receipt_of_c(made, "ABORTED", "c", "x"), receipt_of_c(made, "DELETED", "c", "x")
    settled, text = verdict_on(made.proof(*receipts, erased="ab", declared=[declarations.issue(identity("c"), stated)]))
    assert (settled, "MAY BE FORGED" in text) == (False, True), text


def test_forged_deletion_of_a_file_does_not_count_as_its_only_declaration():
    made, gone = Made(), declarations.FileStatement(declarations.FileState.REPLACED, uncopied=True)
    deletion = declarations.parse(made.declared("c", "automatic", destroyed_at=2, file=gone))
    for signer in "cx":
        encoded = declarations.issue(identity("c"), with_file_signature(deletion, VERTICES[signer]))
        settled, text = verdict_on(made.proof(declared=[encoded]))
        assert settled is (signer == "c"), text


def test_another_company_cannot_state_that_the_original_is_destroyed():
    made = Made()
    stated = with_original(declarations.parse(made.declared("c", "restored", destroyed_at=2)), VERTICES["a"])
    receipts = receipt_of_c(made, "ABORTED", "c", "c"), receipt_of_c(made, "DELETED", "a", "a")
    settled, text = verdict_on(made.proof(*receipts, erased="ab", declared=[declarations.issue(identity("c"), stated)]))
    assert (settled, "MAY BE FORGED" in text) == (False, True), text
