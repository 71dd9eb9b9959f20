"""Each kind of block is read after mail programs and forms have changed its layout. Only a damaged one is refused."""

import re
from base64 import b64decode
from random import Random
from textwrap import wrap

import pytest
from vertex_input.errors import InputError

from tests.vertex.kits.offline import CORPUS, MACHINE, shown
from vertex.kits import custodians
from vertex.kits.files import CHALLENGE, DRILL, KIT, PIECE, SECRET_KEY, SHARE, block, blocks_in

pytestmark = pytest.mark.check

PUBLIC, FINGERPRINT = shown(MACHINE)
BACKUP = f"my a.backup: ecdsa key {'02' * 33}, generation 1 ({'ab' * 8}), party vtx1{'q' * 58}, threshold 2 of 3"
SAMPLES = {
    "key": (SECRET_KEY, MACHINE.read_text()),
    "pieces": (PIECE, (CORPUS / "pieces-1.txt").read_text()),
    "drill": (DRILL, (CORPUS / "drill-dated.txt").read_text()),
    "undated drill": (DRILL, (CORPUS / "drill-undated.txt").read_text()),
    "challenge": (CHALLENGE, custodians.challenge(custodians.parse_public(PUBLIC), "code")),
    "share": (SHARE, block(SHARE, Random(0).randbytes(500), backup=BACKUP, machine=FINGERPRINT)),
    "downloaded kit": (KIT, block(KIT, Random(0).randbytes(1_000), Key="02" * 33, Kit="ab" * 32)),
    "frozen kit": (KIT, (CORPUS / "ed25519.txt").read_text()),
}
CHANGES = {
    "wrap at spaces": lambda text, width: "\n".join(
        row for line in text.splitlines() for row in wrap(line, width, break_long_words=False)
    ),
    "wrap anywhere": lambda text, width: re.sub(f"(.{{{width}}})", "\\1\n", text),
    "join with spaces": lambda text, width: " ".join(text.splitlines()),
    "join": lambda text, width: "".join(text.splitlines()),
    "quote": lambda text, width: "".join(f"> {line}\n" for line in text.splitlines()),
    "indent": lambda text, width: text.replace("\n", "\n\t"),
    "add empty lines": lambda text, width: text.replace("\n", " \r\n\r\n"),
    "use the spaces of HTML": lambda text, width: text.replace(" ", "\u00a0").replace("/", "/\u200b"),
    "surround": lambda text, width: f"-----Original Message-----\nDate: 2026-12-31\nHi Ann: {text}\n-- \nBob",
}


def data_of(text):
    bodies = re.findall("-----\n([^-].*?)-----END", text, re.DOTALL)
    return [b64decode("".join(line for line in body.splitlines() if ":" not in line)) for body in bodies]


def mangled(text, random):
    for name in random.choices([*CHANGES], k=random.randint(1, 4)):
        text = CHANGES[name](text, random.choice([64, 72, 76, 78, random.randint(10, 130)]))
    return text


@pytest.mark.parametrize("sample", SAMPLES)
def test_mangled_block_is_read_unless_a_character_is_wrong(sample):
    kind, text = SAMPLES[sample]
    cut = text.index("\n-----END") - 9
    for seed in range(8 if sample == "frozen kit" else 300):
        assert list(blocks_in(mangled(text, Random(seed)), kind, "mail")) == data_of(text), seed
        damaged = text[:cut] + re.sub(r"\w", "?", text[cut:], count=1)
        with pytest.raises(InputError, match="are not base64"):
            list(blocks_in(mangled(damaged, Random(seed)), kind, "mail"))


@pytest.mark.parametrize("dashes", ["\u2014\u2014-", "\u2014\u2013", "\u2013\u2013-", "---\u2014"])
def test_block_is_read_after_a_word_processor_has_joined_its_hyphens(dashes):
    for kind, text in SAMPLES.values():
        assert list(blocks_in(text.replace("-----", dashes), kind, "letter")) == data_of(text)


def test_word_after_a_note_is_no_data_even_if_it_is_base64():
    text = MACHINE.read_text()
    assert list(blocks_in(text.replace(FINGERPRINT, f"{FINGERPRINT} mine"), SECRET_KEY, "key")) == data_of(text)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (FINGERPRINT, f"{FINGERPRINT} (Ann)"),
        (FINGERPRINT, f"{FINGERPRINT}, in the safe\nOwner: Ann"),
        (FINGERPRINT, f"{FINGERPRINT}ok"),
        ("\n", "\\n"),
        ("-----BEGIN", "It starts with ----- BEGIN VERTEX SECRET KEY -----\n-----BEGIN"),
        (FINGERPRINT, "ask Ann"),
        (f"Fingerprint: {FINGERPRINT}\n", ""),
        ("-----END", "Date: 2026-12-31\n-----END"),
    ],
)
def test_custodian_may_change_the_notes(old, new):
    text = MACHINE.read_text()
    for form in (text, re.sub(r"(\S{76})\n", r"\1", text)):
        assert list(blocks_in(form.replace(old, new), SECRET_KEY, "key")) == data_of(text)
