"""Tests of `vertex verify_moves` with a stored proof of format 2, and the cards of its four real vertices.

In it, c has rejected a move. The key has then moved without c, which has erased its share later. No holder has
ruled out copies of its keystore, so the best status is 5.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from textwrap import wrap

import pytest

from keys.cards.signed import parse_card
from reshare import verify_moves
from tests.peers.made import new_keys
from tests.saved import saved_forms

STORED = Path(__file__).parents[1] / "stored"
PROOF, CARDS = (STORED / "moves-2.jsonl").read_text(), (STORED / "cards-2.txt").read_text()
LINES, EACH_CARD = PROOF.splitlines(keepends=True), CARDS.split()
RECOVERED = (STORED / "moves-2-original-destroyed.jsonl").read_text()  # `test_gaps` describes it
*PRESENT_CARDS, OLD_CARD = (STORED / "cards-2-original-destroyed.txt").read_text().split()
PUBLIC_KEY = json.loads(LINES[1])["public_key"]


@pytest.fixture
def run(capsys, tmp_path):
    def verify(proof=PROOF, cards=(CARDS,), options=()):
        files = [tmp_path / str(number) for number in range(1 + len(cards))]
        for file, data in zip(files, (proof, *cards), strict=True):
            file.write_bytes(data if isinstance(data, bytes) else data.encode())
        code = verify_moves.main([str(files[0]), *(f"--cards={each}" for each in files[1:]), *options])
        return code, "".join(capsys.readouterr())

    return verify


def test_stored_proof_is_verified_without_django(tmp_path):
    code = "import runpy, sys; sys.modules['django'] = None; runpy.run_module('reshare.verify_moves', None, '__main__')"
    options = ["--cards", STORED / "cards-2.txt", "--key", f"0x{PUBLIC_KEY.upper()}", "--page", tmp_path / "page"]
    command = [sys.executable, "-c", code, STORED / "moves-2.jsonl", *options]
    done = subprocess.run(command, cwd=STORED.parents[2], env={}, capture_output=True, text=True)
    assert (done.returncode, "copies of their keystores" in done.stderr) == (5, True)
    proven, claims = done.stdout.split("What the file only claims")
    assert proven.startswith("1 of 1 keys have moved, but erased shares MAY SURVIVE")
    assert re.search(r"\n  c +leaves, absent .* rejected a request .* erased 2026-12-29 ", proven)
    assert re.findall("^Request .*: (.*)", claims, re.M) == ["NOT carried out", "1 of 1 keys reshared"]
    assert all("Left: c. Joined: d." in each for each in (proven, (tmp_path / "page").read_text()))


def test_cards_may_come_before_the_proof(capsys):
    proof, cards = str(STORED / "moves-2.jsonl"), str(STORED / "cards-2.txt")
    assert verify_moves.main(["--cards", cards, proof]) == verify_moves.main([proof, "--cards", cards]) == 5
    assert verify_moves.main(["--cards", cards]) == 2
    assert "name at least one proof" in capsys.readouterr().err


def test_names_come_from_cards_and_never_from_the_file(run):
    renamed = PROOF.replace(':"c"', ':"bank] [x"')
    assert run(renamed) == run()
    assert "Left: [bank) (x]. Joined: [d]." in run(renamed, cards=())[1]


def test_verdict_claims_no_success_without_cards(run):
    code, printed = run(cards=())
    assert (code, printed.splitlines()[0], "add --cards FILE" in printed) == (
        1,
        "NOT verified: you gave no cards",
        True,
    )


def test_verdict_claims_no_success_if_a_card_is_missing(run, tmp_path):
    code, printed = run(cards=EACH_CARD[:3], options=["--page", str(tmp_path / "page")])
    verdict = "NOT verified: some parties match none of your cards"
    assert (code, printed.splitlines()[0]) == (1, verdict)
    assert f'"verdict unsettled">\n<strong>{verdict}' in (tmp_path / "page").read_text()


def test_missing_card_does_not_displace_an_unsettled_key(run):
    status, printed = run(re.sub('"lost_at":"[^"]*"', '"lost_at":null', RECOVERED), [*PRESENT_CARDS[1:], OLD_CARD])
    assert (status, printed.splitlines()[0]) == (1, "1 of 1 keys are NOT settled")
    assert "Also NOT verified: some parties match none of your cards" in printed
    assert f"The card of [a] with the digits {parse_card(PRESENT_CARDS[0]).digits} is missing" in printed


def test_replaced_card_is_named_and_must_come_from_the_reader(run, tmp_path):
    digits = parse_card(OLD_CARD).digits
    status, printed = run(RECOVERED, PRESENT_CARDS, ["--page", str(tmp_path / "page")])
    assert (status, printed.splitlines()[0]) == (1, f"NOT verified: you also need the old card of [b] ({digits})")
    for shown in (printed, (tmp_path / "page").read_text()):
        assert re.search(r"get it from \[a\].* `vertex-client peers former-cards`", shown)
    status, printed = run(RECOVERED, [*PRESENT_CARDS, OLD_CARD])
    assert (status, "Recorded as lost, and NOT erased: old share" in printed) == (5, True)
    assert re.search(rf"\n  b +{digits} +matches \[old card, replaced ", printed)
    assert "Losses, thefts and refusals are claimed" in printed


def test_page_says_whose_cards_were_used(run, tmp_path):
    for name, cards in {"none provided": (), "those passed to": [CARDS]}.items():
        assert run(cards=cards, options=["--page", str(tmp_path / name)])[0] == (5 if cards else 1)
        assert f"Cards: {name}" in (tmp_path / name).read_text()


def test_saved_proofs_and_cards_give_the_same_report(run):
    clean = run()
    for form, proof in saved_forms(PROOF).items():
        assert run(proof, [saved_forms(CARDS)[form]]) == clean, form
    wrapped = [f"> {each[:70]}\n> {each[70:]}\n" for each in EACH_CARD]
    for cards in (wrapped, [json.dumps({"card": each}) for each in EACH_CARD], ["".join(EACH_CARD)], [CARDS, CARDS]):
        assert run(cards=cards) == clean, cards
    assert run(PROOF + PROOF) == clean


@pytest.mark.parametrize(
    "form",
    [
        "{card}\ndigits {digits}\n030 1234567",
        "{number}. A\n{card}\ndigits {digits}",
        "Hi, our vertex-card:\n{wrapped}\nBye",
    ],
)
def test_text_around_cards_is_not_read_as_data(run, form):
    parts = [
        form.format(
            card=card, digits=parse_card(card).digits, number=number, wrapped="\n> ".join(wrap(card, 9 * number))
        )
        for number, card in enumerate(EACH_CARD, 1)
    ]
    assert run(cards=parts) == run(cards=["\n".join(parts)]) == run()


def test_proof_that_lacks_any_line_is_refused(run):
    for number in range(1, len(LINES)):
        code, printed = run("".join(LINES[:number]))
        assert (code, "the proof is truncated" in printed) == (1, True), printed
    for number in range(len(LINES)):
        code, printed = run("".join(LINES[:number] + LINES[number + 1 :]) + PROOF)
        assert (code, bool(re.search("is missing|lines, but has", printed))) == (1, True), printed


BAD = {
    "proof cut inside a line": ({"proof": PROOF[:3_000]}, 2, "wrapped or truncated"),
    "proof relabelled": ({"proof": PROOF.replace(f'"{PUBLIC_KEY}"', '"00"')}, 1, f"different key, {PUBLIC_KEY}"),
    "another key expected": ({"options": ["--key", "02ab"]}, 1, "doesn't cover the key 02ab"),
    "card missing": ({"cards": EACH_CARD[:3]}, 1, "who is behind [d]"),
    "card of a namesake": ({"cards": [*EACH_CARD[:3], new_keys().card("d")]}, 1, "who is behind [d]"),
    "card renamed": ({"cards": [CARDS.replace(":c:", ":bank:")]}, 2, "line 3: it was changed or cut off"),
    "card cut off": ({"cards": [CARDS[:-9]]}, 2, "line 4: it was changed or cut off"),
    "card with other digits": ({"cards": [f"{EACH_CARD[0]}\ndigits {'1' * 30}"]}, 2, "fingerprint"),
    "no card": ({"cards": ["hello"]}, 2, "contains no card"),
    "empty cards": ({"cards": [""]}, 2, "is empty"),
    "proof as cards": ({"cards": [PROOF]}, 2, "is a proof"),
    "cards as proof": ({"proof": CARDS}, 2, "is not a proof"),
    "answer of the API": ({"proof": json.dumps({"verdict": "", "proof": PROOF})}, 2, "GET /report response"),
    "a list": ({"proof": '[{"move_id": "1"}]'}, 2, "is not a proof"),
    "a move": ({"proof": json.dumps({"move_id": "1", "state": "done"})}, 2, "is not a proof"),
    "cards too large": ({"cards": [CARDS * 2_000]}, 2, "larger than the limit"),
    "proof too large": ({"proof": PROOF * 3}, 2, "the limit of"),
}


@pytest.mark.parametrize("case", BAD)
def test_bad_input_gets_its_cause(run, case, monkeypatch):
    monkeypatch.setattr(verify_moves, "MAX_PIPED", 2 * len(PROOF))
    given, status, cause = BAD[case]
    code, printed = run(**given)
    assert (code, cause in printed) == (status, True), printed


def test_stored_proof_of_a_period_keeps_its_theft_refusal_and_automatic_backups(run):
    code, printed = run(
        (STORED / "moves-2-write-offs.jsonl").read_text(), [(STORED / "cards-2-write-offs.txt").read_text()]
    )
    assert (code, printed.startswith("Old shares: 1 of 1 keys are NOT settled")) == (1, True)
    assert re.search(r"\n  a +thief's copy of a share .*\[recorded as stolen ", printed)
    assert re.findall(r"\n  \[c\] +(automatic backup|old share) .*\[recorded as refused", printed) == [
        "automatic backup",
        "old share",
    ]
    assert re.findall(r"\n  (\w) +automatic backup +fa9fbc12c02e +2027", printed) == ["a", "b"]
    assert "2 [a, b], 2 needed" in printed
