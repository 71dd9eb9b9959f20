"""Tests that the overview, `doctor` and the metrics agree about overdue erasures."""

from datetime import timedelta
from unittest.mock import Mock

import pytest
import redis
from django.core.management import CommandError, call_command
from django.utils import timezone

from console.pages import overview
from keys.erasures import alarms, snapshots
from keys.models import Erasure
from node import doctor
from node.gauges import ledger
from node.replacement import RESTART
from vertex import liveness

CLEARED = {"memory_cleared_at": timezone.now()}
PROTECTED = CLEARED | {"has_snapshot_protection": True}
CASES = {  # the erasure's age in hours and its fields, the rotation's fault, the text shown, and the three gauges
    "advice is no failure": (1, {}, "", RESTART, [0, 0, 0]),
    "memory overdue": (2, {}, "", RESTART, [1, 0, 0]),
    "cleared and not covered": (99, CLEARED, "", "", [0, 0, 0]),
    "rotation pending": (7, PROTECTED, "", "", [0, 0, 0]),
    "rotation overdue": (8, PROTECTED, "", "rotation is overdue", [0, 1, 0]),
    "rotated": (8, PROTECTED | {"root_key_rotated_at": timezone.now()}, "", "", [0, 0, 0]),
    "rotation fails": (0, CLEARED, "foreign TPM", "foreign TPM", [0, 0, 1]),
}


@pytest.mark.django_db
@pytest.mark.parametrize("case", CASES)
def test_overview_doctor_and_metrics_agree(case, monkeypatch, capsys):
    hours, fields, fault, text, gauges = CASES[case]
    Erasure.objects.create(cause="share", **fields)
    Erasure.objects.update(created_at=timezone.now() - timedelta(hours=hours))
    monkeypatch.setattr(liveness, "memory_advice", lambda: RESTART)
    monkeypatch.setattr(snapshots, "rotation_fault", lambda: fault)
    monkeypatch.setattr(doctor, "CHECKS", {"erasures": doctor.CHECKS["erasures"]})
    values = [sample.value for gauge in (*ledger.erasures(), *ledger.rotation()) for sample in gauge.samples]
    assert (values[:3], any(values[3:])) == (gauges, False)
    assert [text in f"{item.title} {item.detail}." for item in overview._ledger_alarms()] == ([True] if text else [])
    if any(gauges):
        with pytest.raises(CommandError, match="1 problem"):
            call_command("doctor")
    else:
        call_command("doctor")
    assert (text or "erasures: ok\nnothing is wrong") in capsys.readouterr().out


@pytest.mark.django_db
def test_nobody_is_told_to_stop_workers_while_the_state_of_the_root_key_is_unknown(monkeypatch):
    Erasure.objects.create(cause="share")
    Erasure.objects.update(created_at=timezone.now() - timedelta(hours=2))
    assert ["Stop all workers" in notice.remedy for notice in alarms.notices()] == [True]
    monkeypatch.setattr("vertex.redis_commands.send", Mock(side_effect=redis.ConnectionError))
    assert ["Stop all workers" in notice.remedy for notice in alarms.notices()] == [False]
