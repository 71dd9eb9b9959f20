"""The overview and `doctor` list the same steps that a new vertex lacks, and neither treats them as faults."""

import pytest
from django.contrib.auth.models import Group
from django.core.management import call_command
from django.utils import timezone

from keys.accounts.operators import groups_ensure
from keys.models import Operator
from node import doctor, queries
from node.remaining_steps import STEPS
from tests.console import cases
from tests.console.pages import visible
from tests.peers.made import new_peer

pytestmark = pytest.mark.django_db
REPORT = "copy=20261217T010000Z attempt=ok"


def add_operator(name):
    operator = Operator.objects.create(username=name, is_staff=True)
    operator.groups.set(Group.objects.filter(name__in=("operator", "approver")))
    return operator


DONE = {
    "peers": lambda settings, monkeypatch: new_peer("beta"),
    "relay": lambda settings, monkeypatch: setattr(settings, "VERTEX_RELAY_ALLOWED", {"relay.example.org": "key"}),
    "backups": lambda settings, monkeypatch: monkeypatch.setattr(queries, "report_of_copies", lambda: REPORT),
    "operators": lambda settings, monkeypatch: add_operator("cleo"),
    "rehearsal": lambda settings, monkeypatch: cases.reshare(cases.new_key("Rehearsal"), completed_at=timezone.now()),
}


@pytest.mark.parametrize("done", [(), *((step.name,) for step in STEPS), tuple(DONE)], ids=str)
def test_step_is_listed_until_it_is_done(done, client, settings, monkeypatch, capsys):
    groups_ensure()
    add_operator("ann")
    client.force_login(add_operator("ben"))
    settings.VERTEX_RELAY_ALLOWED = {}
    monkeypatch.setattr(queries, "report_of_copies", lambda: f"{REPORT} place=volume")
    monkeypatch.setattr(doctor, "CHECKS", {"setup": doctor.CHECKS["setup"]})
    for name in done:
        DONE[name](settings, monkeypatch)

    call_command("doctor")

    printed, page = capsys.readouterr().out, visible(client.get("/console/"))
    remaining = [step.name for step in STEPS if step.name not in done]
    assert [step.name for step in STEPS if step.title in printed] == remaining
    assert [step.name for step in STEPS if step.title in page] == remaining
    assert (printed.startswith("setup: ok"), printed.splitlines()[-1]) == (not remaining, "nothing is wrong")
