"""Tests of the format number in sealed segments. `stored/` has a segment that release 15820cbd sealed, and its key."""

from pathlib import Path

import pytest
from django.core.management import CommandError

from audit import log
from audit import verify as offline
from audit.exported import UnreadableInput, read_heads
from audit.models import Event
from audit.services import head_sign
from tests.audit.logged import sign, verify
from tests.audit.test_segments import NAME, seal_all, sealed

STORED = Path(__file__).with_name("stored") / "segment-15820cbd.jsonl"
NEWER = b'{"format":"vertex-audit-segment/2","more":true}\n\xff\n'


def test_segment_without_a_number_is_verified(capsys):
    assert offline.main([str(STORED), "--key", str(STORED.with_suffix(".pub"))]) == 0
    assert capsys.readouterr().out.startswith("ok: 5 events")


def test_segments_state_their_format_and_can_be_joined(events, tmp_path):
    files, joined = sealed(tmp_path, times=2), tmp_path / "joined"
    assert {file.read_text().splitlines()[0] for file in files} == {'{"format":"vertex-audit-segment/1"}'}
    joined.write_text("".join(file.read_text() for file in files) + "".join(f"{line}\n" for line in log.export()))
    assert offline.main([str(joined), "--head", f"5:{bytes(events[4].hash).hex()}"]) == 0
    assert [head.seq for head in read_heads(files[0])] == [5]


def test_line_with_the_format_can_hide_nothing(tmp_path, capsys):
    file = tmp_path / "segment"
    file.write_bytes(b'{"format":"vertex-audit-segment/1","action":"made.up"}\n' + STORED.read_bytes())
    assert offline.main([str(file)]) == 1
    assert "line 1" in capsys.readouterr().err


def test_segment_of_a_newer_format_is_not_called_damaged(db, tmp_path, capsys):
    file = tmp_path / "segment"
    file.write_bytes(NEWER)
    message = f"the audit log was not checked: {file} has format 2, and this release reads format 1: upgrade Vertex"
    for arguments in ([file], [STORED, file], [STORED, "--against", file]):
        assert offline.main(list(map(str, arguments))) == 2
        assert capsys.readouterr().err == f"{message}\n"
    with pytest.raises(CommandError) as refused:
        verify(file)
    assert (refused.value.returncode, str(refused.value)) == (2, message)


def test_nothing_is_deleted_for_a_segment_of_a_newer_format(events, tmp_path):
    head_sign(vertex="a", sign=sign)
    (tmp_path / NAME.format(1, 5)).write_bytes(NEWER)
    with pytest.raises(UnreadableInput, match="upgrade Vertex"):
        seal_all(tmp_path)
    assert Event.objects.count() == 5
