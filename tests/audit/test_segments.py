"""Tests of sealed segments: old events move into files, and a missing or changed file is noticed."""

import os
from collections.abc import Callable
from datetime import timedelta
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import IntegrityError, OperationalError, connection, transaction
from django.utils import timezone

from audit import chain, log, selectors
from audit import verify as offline
from audit.heads import PublicKey
from audit.models import AuditHead, Event, Segment
from audit.services import head_sign, record, seal, segments
from keys import audit_head, vertex_identity
from keys.models import Node
from keys.safeguards import host_changes
from node.jobs import JOBS
from tests.audit.logged import PEM, append, as_owner, rechain, sign, verify

NAME = "audit-{:012}-{:012}.jsonl"


def seal_all(directory: Path, **options: Any) -> Segment | None:
    """Seal all events up to the newest signed head."""
    soon = timezone.now() + timedelta(seconds=1)
    return seal(directory=directory, before=soon, key=PublicKey.from_pem(PEM), **options)


def sealed(directory: Path, *, times: int = 1) -> list[Path]:
    """Move all events of the log into a new file, and repeat this `times` times. Return the files.

    Each repetition first adds new events to the log.
    """
    files = []
    for _ in range(times):
        head_sign(vertex="a", sign=sign)
        append(100)
        segment = seal_all(directory)
        assert segment is not None
        files.append(directory / segment.file)
    return files


def first_event() -> int:
    return Event.objects.order_by("seq").values_list("seq", flat=True)[0]


def test_events_move_into_a_file_that_is_verified_with_the_table(events: list[Event], tmp_path: Path) -> None:
    before = [event.entry.to_line() for event in events]
    [file] = sealed(tmp_path)
    assert file.name == NAME.format(1, 5)
    assert file.read_text().splitlines()[1:6] == before
    assert first_event() == 6
    assert verify(file).startswith("ok: 7 events")
    data = Event.objects.latest("seq").data
    assert (data["first"], data["last"], data["hash"], data["file"]) == (1, 5, bytes(events[4].hash).hex(), file.name)


def test_segments_and_an_export_are_verified_without_a_database(
    events: list[Event], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    files = sealed(tmp_path, times=3)
    head_sign(vertex="a", sign=sign)
    export, key = tmp_path / "log.jsonl", tmp_path / "key.pem"
    export.write_text("".join(f"{line}\n" for line in log.export()))
    key.write_bytes(PEM)

    def check(*arguments: object) -> tuple[int, str]:
        code = offline.main([*map(str, arguments), "--key", str(key)])
        return code, "".join(capsys.readouterr())

    assert check(*files, export) == (0, f"ok: 11 events, head {selectors.chain_head()[1].hex()}\n")
    one, two, three = files
    changed = tmp_path / "changed"
    changed.write_text(two.read_text().replace('"n":100', '"n":101'))
    cut = tmp_path / "cut"
    cut.write_text(export.read_text().split("\n", 1)[1])
    for parts, (status, message) in {
        (export,): (2, "events 1 to 9 are archived"),
        (two, three, export): (2, "events 1 to 5 are archived"),
        (one, three, export): (2, "events 6 to 7 are archived"),
        (one, two, export): (2, "events 8 to 9 are archived"),
        (cut,): (1, "event 1: is missing: found event 11 instead. If a sealed segment"),
        (two, one, three, export): (1, "event 8: is missing: found event 1"),
        (one, changed, three, export): (1, "event 6: was changed"),
    }.items():
        code, printed = check(*parts)
        assert (code, message in printed) == (status, True), printed


def test_missing_segment_hides_no_forgery_in_the_later_events(events: list[Event], tmp_path: Path) -> None:
    sealed(tmp_path)
    append(8)
    as_owner("UPDATE audit_event SET subject = 'x' WHERE seq = 8")
    with pytest.raises(CommandError, match="event 8: was changed") as failure:
        verify()
    assert failure.value.returncode == 1


def test_events_after_a_known_one_are_verified_without_the_segments(events: list[Event], tmp_path: Path) -> None:
    sealed(tmp_path)
    with pytest.raises(CommandError, match=f"--after 5:{bytes(events[4].hash).hex()}") as unchecked:
        verify()
    assert unchecked.value.returncode == 2
    printed = verify(after=f"5:{bytes(events[4].hash).hex()}")
    assert printed.startswith("ok: 2 events")
    assert "neither events 1 to 5" in printed
    with pytest.raises(CommandError, match="event 5: its hash differs"):
        verify(after=f"5:{'00' * 32}")
    with pytest.raises(CommandError, match="events 5 to 5 are archived"):
        verify(after=f"4:{bytes(events[3].hash).hex()}")


def test_only_sealed_events_can_be_deleted(events: list[Event], tmp_path: Path) -> None:
    head_sign(vertex="a", sign=sign)
    append(6)
    Segment.objects.create(first=1, last=3, hash=events[2].hash, file="f", sha256=b"")
    for statement in (
        "DELETE FROM audit_event WHERE seq = 4",
        "DELETE FROM audit_audithead",
        "DELETE FROM audit_event",
    ):
        with pytest.raises(IntegrityError, match="append-only"), transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(statement)
    with pytest.raises(IntegrityError, match="append-only"), transaction.atomic():
        Event.objects.filter(seq=1).update(subject="x")
    Event.objects.filter(seq__lte=3).delete()
    assert first_event() == 4


class Killed(BaseException):
    """An exception that simulates the death of the process."""


def kill_at(owner: Any, name: str, *, after: bool) -> Callable[[pytest.MonkeyPatch], None]:
    """Return a patch that simulates the death of the process before the function `name` runs, or `after` it has run."""

    def patch(monkeypatch: pytest.MonkeyPatch) -> None:
        call = getattr(owner, name)

        def killed(*args: Any, **named: Any) -> Any:
            if after:
                call(*args, **named)
            raise Killed

        monkeypatch.setattr(owner, name, killed)

    return patch


KILLS = {
    "before the file is durable": kill_at(os, "fsync", after=False),
    "before the file is read back": kill_at(segments, "verify_files", after=False),
    "before the file has its name": kill_at(Path, "replace", after=False),
    "after the file has its name": kill_at(Path, "replace", after=True),
    "before the name is durable": kill_at(segments, "_sync", after=False),
    "before the deletion": kill_at(segments, "_delete", after=False),
    "before the event": kill_at(segments, "record", after=False),
    "before the commit": kill_at(segments, "record", after=True),
}


@pytest.mark.parametrize("name", KILLS)
def test_interrupted_seal_loses_nothing_and_can_be_repeated(
    events: list[Event], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    head_sign(vertex="a", sign=sign)
    with monkeypatch.context() as killing:
        KILLS[name](killing)
        with pytest.raises(Killed):
            seal_all(tmp_path)
    assert verify().startswith("ok: 5 events"), "the table still has all events"
    append(6)
    segment = seal_all(tmp_path)
    assert segment is not None
    assert [path.name for path in tmp_path.iterdir()] == [segment.file] == [NAME.format(1, 5)]
    assert verify(tmp_path / segment.file).startswith("ok: 7 events")


def test_damaged_log_is_not_sealed(events: list[Event], tmp_path: Path) -> None:
    head_sign(vertex="a", sign=sign)
    as_owner("UPDATE audit_event SET subject = 'x' WHERE seq = 2")
    with pytest.raises(chain.Broken, match="event 2: was changed"):
        seal_all(tmp_path)
    assert Event.objects.count() == 5
    assert list(tmp_path.glob("*.jsonl")) == []


def test_file_of_a_log_that_was_restored_is_kept(
    events: list[Event], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head_sign(vertex="a", sign=sign)
    with monkeypatch.context() as killing:
        KILLS["before the deletion"](killing)
        with pytest.raises(Killed):
            seal_all(tmp_path)
    as_owner("DELETE FROM audit_event WHERE seq > 3", "DELETE FROM audit_audithead")
    append(4)
    head_sign(vertex="a", sign=sign)
    with pytest.raises(chain.Broken, match=r"event 5: .*restored"):
        seal_all(tmp_path)
    assert (tmp_path / NAME.format(1, 5)).exists()
    assert Event.objects.count() == 4


def test_nothing_is_sealed_without_a_new_signed_head(events: list[Event], tmp_path: Path) -> None:
    assert seal_all(tmp_path) is None
    head_sign(vertex="a", sign=sign)
    assert seal(directory=tmp_path, before=timezone.now() - timedelta(days=1), key=PublicKey.from_pem(PEM)) is None
    assert seal_all(tmp_path) is not None
    assert seal_all(tmp_path) is None
    assert verify(tmp_path / NAME.format(1, 5)).startswith("ok: 6 events")


# --- tests of `manage.py audit_seal`, and of a vertex whose old events are in files -------------------------------


@pytest.fixture
def node(db: None) -> None:
    Node.objects.create(keystore_id="k", public_pem=PEM.decode(), sealed_secret=b"", data_key="d")


def run(directory: Path, **options: Any) -> str:
    out = StringIO()
    call_command("audit_seal", str(directory), keep_days=options.pop("keep_days", 0), stdout=out, **options)
    return out.getvalue()


@pytest.mark.usefixtures("node")
def test_command_seals_events_older_than_the_given_days(events: list[Event], tmp_path: Path) -> None:
    assert vertex_identity.public_pem() is not None
    head_sign(vertex="a", sign=sign)
    assert run(tmp_path, keep_days=1).startswith("nothing to seal")
    assert run(tmp_path).startswith(f"{NAME.format(1, 5)}: events 1 to 5, sha256 ")
    head_sign(vertex="a", sign=sign)
    with pytest.raises(CommandError, match="nothing was deleted, because the segment can't be written"):
        run(tmp_path / "absent")
    assert AuditHead.objects.filter(seq=5).exists(), "the last sealed event's signed head stays"


def backdate(**days_by_seq: int) -> None:
    """Make events older. `e1=100` stands for event 1."""
    for name, days in days_by_seq.items():
        as_owner(f"UPDATE audit_event SET time = time - interval '{days} days' WHERE seq = {name[1:]}")
    rechain()


@pytest.mark.usefixtures("node")
def test_old_events_are_sealed_although_no_head_was_signed_in_their_time(events: list[Event], tmp_path: Path) -> None:
    backdate(e1=300, e2=200, e3=100)
    with pytest.raises(CommandError, match="no signed head yet: start a worker"):
        run(tmp_path, keep_days=90)
    head_sign(vertex="a", sign=sign)
    assert run(tmp_path, keep_days=90).startswith(f"{NAME.format(1, 3)}: events 1 to 3,")
    (tmp_path / "key").write_bytes(PEM)
    assert verify(tmp_path / NAME.format(1, 3), key=tmp_path / "key").startswith("ok: 6 events")


@pytest.mark.parametrize("forged", ["chain", "signature"])
def test_segment_without_a_head_must_lead_to_a_genuine_one(events: list[Event], tmp_path: Path, forged: str) -> None:
    if forged == "chain":
        head_sign(vertex="a", sign=sign)
    backdate(e1=300, e2=200)
    if forged == "signature":
        head_sign(vertex="a", sign=lambda message: sign(b"other"))
    with pytest.raises(chain.Broken, match="event 5"):
        seal(directory=tmp_path, before=timezone.now() - timedelta(days=90), key=PublicKey.from_pem(PEM))
    assert Event.objects.count() == 5


@pytest.mark.parametrize(("age", "end"), [(100, 1), (200, 3)], ids=["near", "far"])
def test_segment_ends_at_a_signed_head_only_if_one_is_near(db: None, tmp_path: Path, age: int, end: int) -> None:
    append(1)
    backdate(e1=age)
    head_sign(vertex="a", sign=sign)
    for number in (2, 3, 4):
        append(number)
    backdate(e2=age, e3=100)
    head_sign(vertex="a", sign=sign)
    segment = seal(directory=tmp_path, before=timezone.now() - timedelta(days=90), key=PublicKey.from_pem(PEM))
    assert segment.last == end


def test_vertex_signs_a_head_each_hour_in_which_the_log_has_grown(db: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vertex_identity, "sign", sign)
    monkeypatch.setattr(audit_head, "enqueue", lambda task, **_: task())
    [job], start = (job for job in JOBS if job.name == "own-audit-head"), timezone.now()
    for minutes, grows, signed in (
        (0, False, []),
        (1, True, [1]),
        (59, True, [1]),
        (62, False, [1, 2]),
        (200, False, [1, 2]),
    ):
        monkeypatch.setattr(timezone, "now", lambda minutes=minutes: start + timedelta(minutes=minutes))
        if grows:
            append(minutes)
        job.run()
        assert list(AuditHead.objects.order_by("pk").values_list("seq", flat=True)) == signed, minutes


@pytest.mark.usefixtures("node")
def test_command_refuses_the_application_role(events: list[Event], tmp_path: Path) -> None:
    head_sign(vertex="a", sign=sign)
    with connection.cursor() as cursor:
        cursor.execute("CREATE ROLE sealing_app")
        cursor.execute("GRANT SELECT, INSERT ON ALL TABLES IN SCHEMA public TO sealing_app")
        cursor.execute("SET LOCAL ROLE sealing_app")
        with pytest.raises(CommandError, match="only the owner of the tables"):
            run(tmp_path)
        cursor.execute("RESET ROLE")
        cursor.execute("DROP OWNED BY sealing_app")
        cursor.execute("DROP ROLE sealing_app")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.usefixtures("node")
def test_changed_settings_are_noticed_after_their_last_event_was_sealed(settings: Any, tmp_path: Path) -> None:
    settings.VERTEX_TWO_PERSON = True
    host_changes.check_settings()
    head_sign(vertex="a", sign=sign)
    run(tmp_path)
    host_changes.check_settings()
    kept = [
        data["now"]["VERTEX_TWO_PERSON"]
        for data in Event.objects.filter(action="settings.changed").values_list("data", flat=True)
    ]
    assert kept == [True], "the event was repeated, and only once"


def test_sealed_events_count_as_present(events: list[Event], tmp_path: Path) -> None:
    sealed(tmp_path)
    assert selectors.log_contains(3, bytes(events[2].hash))
    assert selectors.log_contains(5, bytes(events[4].hash))
    assert not selectors.log_contains(5, bytes(32))
    assert not selectors.log_contains(99, bytes(32))


def test_event_list_survives_a_disk_that_is_full(
    events: list[Event], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head_sign(vertex="a", sign=sign)

    def full(*args: Any, **named: Any) -> None:
        raise OperationalError("no space left on device")

    monkeypatch.setattr(segments, "record", full)
    with pytest.raises(OperationalError):
        seal_all(tmp_path)
    monkeypatch.undo()
    assert verify().startswith("ok: 5 events")
    with transaction.atomic():
        record(action="test.happened", actor="system", subject="", data={})


def test_gap_inside_a_segment_is_not_archived(events, tmp_path):
    claim = {"first": 1, "last": 3, "hash": bytes(events[2].hash).hex()}
    record(action="audit.sealed", actor="system", subject="x", data=claim)
    head_sign(vertex="a", sign=sign)
    exported, key = tmp_path / "log", tmp_path / "key"
    key.write_bytes(PEM)
    exported.write_text("".join(f"{line}\n" for line in log.export() if '"seq":3,' not in line))
    assert offline.main([str(exported), "--key", str(key)]) == 1
