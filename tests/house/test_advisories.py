"""Tests of when the check of advisories passes. A function stands for pip-audit, which needs pypi.org."""

import json
from subprocess import CompletedProcess

import pytest

from tests.house import advisories

LOCK = """\
idna==3.22 \\
    --hash=sha256:00
numpy==2.4.0 ; python_full_version < '3.12' \\
    --hash=sha256:01
numpy==2.6.0 ; python_full_version >= '3.12' \\
    --hash=sha256:02
"""
CONTROL = advisories.KNOWN_VULNERABLE
INDEXES = {  # the pins with advisories, the pins that the index doesn't answer for, and the exit status
    "no advisory": ({CONTROL}, set(), 0),
    "an advisory": ({CONTROL, "idna==3.22"}, set(), 1),
    "an advisory about the pin for an older Python": ({CONTROL, "numpy==2.4.0"}, set(), 1),
    "an advisory about the pin for a newer Python": ({CONTROL, "numpy==2.6.0"}, set(), 1),
    "no answer about one package": ({CONTROL}, {"idna==3.22"}, 1),
    "a mirror that omits advisories": (set(), set(), 2),
    "no answer at all": (set(), {CONTROL}, 2),
}


@pytest.mark.parametrize(("vulnerable", "unanswered", "status"), INDEXES.values(), ids=INDEXES)
def test_check_passes_only_if_the_index_has_advisories_but_none_about_a_pin(
    tmp_path, monkeypatch, vulnerable, unanswered, status
):
    def audit(program, pins, *options):
        assert len({pin.partition("==")[0] for pin in pins}) == len(pins)
        if unanswered & set(pins):
            return CompletedProcess(program, 1, "", "could not be audited")
        found = {"dependencies": [{"vulns": [{"id": "PYSEC-1"}] if pin in vulnerable else []} for pin in pins]}
        return CompletedProcess(program, int(bool(vulnerable & set(pins))), json.dumps(found), "")

    monkeypatch.setattr(advisories, "audit", audit)
    (tmp_path / "lock").write_text(LOCK)
    assert advisories.main(["pip-audit", f"--lock={tmp_path / 'lock'}"]) == status
