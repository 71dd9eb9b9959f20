"""Tests of the format number in proofs of moves. `stored/` has a proof that the client of 15820cbd wrote."""

import json
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

STORED = Path(__file__).with_name("stored") / "moves-15820cbd.jsonl"


def with_format(name, file):
    move, *keys = STORED.read_text().splitlines()
    file.write_text("\n".join([json.dumps({"format": name, **json.loads(move)}), *keys]))
    return file


def test_proof_is_verified_with_and_without_the_number(tmp_path, capsys):
    for file in (STORED, with_format("vertex-moves/1", tmp_path / "proof")):
        with pytest.raises(CommandError, match=r"^no company was verified"):
            call_command("verify_moves", file)
        assert "If the parties are real, 1 of 1 keys have moved" in capsys.readouterr().out


def test_proof_of_a_newer_format_is_not_called_wrong(tmp_path):
    file = tmp_path / "proof"
    file.write_text('{"format": "vertex-moves/3"}\nlines of another kind\n')
    with pytest.raises(CommandError, match=r"^the file was not checked: it uses format 3, .*: upgrade") as refused:
        call_command("verify_moves", file)
    assert refused.value.returncode == 2


@pytest.mark.parametrize("name", ["vertex-backup/1", "vertex-moves/0", "", 1, None])
def test_file_of_another_format_is_refused(tmp_path, name):
    with pytest.raises(CommandError, match="failed verification: line 1"):
        call_command("verify_moves", with_format(name, tmp_path / "proof"))
