"""Each DELETED receipt states what its vertex had seen of the new holders, and the report shows that offline."""

import msgspec
import pytest

from reshare.proofs.lines import BadProof
from reshare.proofs.reading import read
from tests.reshare.attempts import public
from tests.reshare.proofs.made import Made, verdict_on

AFTER_COMPLETION = {"after_completion": True}


def seen(**holders):
    """Return evidence with these statuses. One that ends in `!` is waived."""
    described = {name: {"status": each.rstrip("!"), "waived": each.endswith("!")} for name, each in holders.items()}
    return {"holders": {public(name).hex(): each for name, each in described.items()}}


ALL_PROVED = seen(a="proved", b="proved", d="proved")
FEW_PROOFS, TOO_LITTLE = "c erased its share with proofs from only 1 of the 2", "c erased its share with TOO LITTLE"
# The evidence of c, the words of its row, and the warning.
STATEMENTS = {
    "all proved": (ALL_PROVED, "a, b, d: proved", None),
    "spare holder waived": (seen(a="proved", b="proved", d="silent!"), "d: UNPROVED, silent, WAIVED", None),
    "spare holder lost": (seen(a="proved", b="proved", d="lost"), "d: LOST", None),
    "pair state missing": (seen(a="proved", b="pair_state_missing"), "b: proved, but in need of repair", None),
    "after completion": (AFTER_COMPLETION, "needed no proofs", None),
    "needed holder waived": (seen(a="proved", b="silent!", d="silent"), "b: UNPROVED, silent, WAIVED", FEW_PROOFS),
    "not checked": (seen(a="proved", b="not_checked", d="not_checked"), "b, d: UNPROVED, not checked", FEW_PROOFS),
    "silent": (seen(a="proved", b="silent", d="silent"), "b, d: UNPROVED, silent", TOO_LITTLE),
    "waived loss": (seen(a="proved", b="lost!", d="lost!"), "b, d: LOST, WAIVED", TOO_LITTLE),
    "holder of another quorum": (seen(a="proved", c="proved"), "b, d: UNPROVED, silent", TOO_LITTLE),
    "malformed": ({"holders": [1]}, "a, b, d: UNPROVED, silent", TOO_LITTLE),
}


@pytest.mark.parametrize("case", STATEMENTS)
def test_report_shows_each_statement_and_flags_too_little_evidence(case):
    evidence, row, warning = STATEMENTS[case]
    made = Made()
    settled, text = verdict_on(made.proof(made.receipt("c", evidence=evidence), erased="ab"))
    assert row in text
    assert text.count("states nothing") == 2
    assert [each for each in (FEW_PROOFS, TOO_LITTLE) if each in text] == ([warning] if warning else [])
    assert settled == (warning != TOO_LITTLE)
    assert "lacks the erasures before it" not in text


def test_completion_that_the_file_does_not_show_is_remarked_on():
    made = Made()
    followers = [made.receipt(name, evidence=AFTER_COMPLETION) for name in "bc"]
    assert verdict_on(made.proof(*followers, erased="a"))[1].count("lacks the erasures before it") == 2


@pytest.mark.parametrize("forged", [ALL_PROVED, AFTER_COMPLETION, None])
def test_altered_or_removed_evidence_fails_verification(forged):
    made, true = Made(), seen(a="proved", b="silent!", d="silent!")
    receipt = made.receipt("c", evidence=true)
    other = made.receipt("c", **({"evidence": forged} if forged else {}))
    spliced = msgspec.msgpack.encode([msgspec.msgpack.decode(other)[0], msgspec.msgpack.decode(receipt)[1]])
    read(made.proof(receipt, erased="ab"))
    with pytest.raises(BadProof, match="not signed by"):
        read(made.proof(spliced, erased="ab"))
