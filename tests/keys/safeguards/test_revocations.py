"""A revocation is acknowledged only once a restore that loses it would stop the vertex."""

from types import SimpleNamespace

import pytest

from keys.models import Stop
from keys.safeguards import host_changes, revocations
from keys.safeguards.lost_events import REVOKING, STOPPING
from tests.database_copies import copy_rows, load_rows


@pytest.fixture
def pauses(transactional_db, heartbeats, settings, tmp_path, monkeypatch):
    """Return a list of steps, of which each pause of `web` runs one. Its time is over after the last."""
    settings.VERTEX_KEYSTORE, settings.VERTEX_NAME, steps = str(tmp_path / "keystore"), tmp_path.name, []
    clock = SimpleNamespace(now=0, monotonic=lambda: clock.now)
    clock.sleep = lambda _: steps.pop(0)() if steps else setattr(clock, "now", 10**6)
    monkeypatch.setattr(revocations, "time", clock)
    return steps


def revoke(admin, alice):
    return admin.call("DELETE /admin/revoke-api-key", {"api_key": alice.token})


def test_restore_that_loses_an_acknowledged_revocation_stops_the_vertex(pauses, admin, alice):
    replica = copy_rows()
    pauses.append(host_changes.MarkKeeper().update)
    assert revoke(admin, alice).status_code == 200
    load_rows(replica)
    host_changes.check_restore()
    assert Stop.objects.exists()


def test_revocation_without_a_worker_takes_effect_and_is_not_acknowledged(pauses, admin, alice):
    assert revoke(admin, alice).json()["err_type"] == "not_ready"
    assert alice.call("GET /wallets/payments").status_code == 401


def test_revocation_that_a_failover_loses_before_its_mark_is_not_acknowledged(pauses, admin, alice):
    def stop_vertex():
        assert admin.call("POST /admin/stop", {"reason": "its event has the lost one's number"}).status_code == 200

    replica = copy_rows()
    pauses += [lambda: load_rows(replica), stop_vertex, host_changes.MarkKeeper().update]
    assert revoke(admin, alice).json()["err_type"] == "not_ready"


def test_workers_mark_each_kind_of_revocation():
    assert STOPPING.keys() >= REVOKING
