"""Tests that the console's and the mails' own texts have none of the words that need the glossary."""

import ast
import re

from audit.services.decisions import DECISION_KINDS
from console.toolkit.forms import terms
from tests.suites.table import CHECKOUT

JARGON = re.compile(
    r"(?<![\w/`-])(?:(?:the|its|these|new|old) digits|grant(?:s|ed)?|reshares?|(?:a|the|this) move|callers?|waiver"
    r"|terms|part(?:y|ies)|quarantined|parked|ledger|initiator|driver|dealers?|letterbox|keygen id)(?![\w/`:])",
    re.IGNORECASE,
)
# The messages of the API that the console translates.
TRANSLATED = set(terms._WORDS)


def sentences_in(file):
    tree = ast.parse(file.read_text())
    docstrings = {node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        if (
            isinstance(node, ast.Constant)
            and isinstance(node.value, str)
            and " " in node.value
            and node not in docstrings
        ):
            yield node.value


def test_no_template_sentence_or_decision_has_a_word_of_the_glossary():
    texts = [file.read_text() for file in CHECKOUT.glob("console/templates/**/*.html")]
    for file in (*CHECKOUT.glob("console/**/*.py"), *CHECKOUT.glob("node/notices/*.py")):
        texts += sentences_in(file)
    texts += [f"{kind.title} {kind.meaning} {kind.done} {kind.reject_title}" for kind in DECISION_KINDS.values()]
    shown = (re.sub("<[^<>]*>", "", re.sub(r"\{.*?\}", "", text)) for text in set(texts) - TRANSLATED)
    assert [line.strip() for text in shown for line in text.splitlines() if JARGON.search(line)] == []
