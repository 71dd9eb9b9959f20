"""Tests of changes on the host: a vertex stops itself if its database was restored and lacks the last change of rules.
It also records changed settings."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import Mock, patch

import msgspec
import pytest
from django.db import transaction
from pytest_django import Settings

from audit.models import Event
from audit.services import record
from keys.models import Stop
from keys.safeguards import host_changes
from keystore import KeystoreUnavailable, keystore
from tests.audit.logged import as_owner
from tests.reshare.acts import CALLS, isolated

__all__ = ["isolated"]


@pytest.fixture(autouse=True)
def own_keystore(db: None, settings: Settings, tmp_path: Path) -> None:
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")


def revoke() -> Event:
    record(action="api_key.revoked", actor="admin", subject="k", data={})
    return Event.objects.latest("seq")


def restore_to_before(event: Event) -> None:
    """Delete this event and all later ones, as the restore of an older database does."""
    as_owner(f"DELETE FROM audit_event WHERE seq >= {event.seq}")


@contextmanager
def lost_in_a_restore() -> Iterator[None]:
    """Undo the block's changes in the database but not in the keystore, and then start a worker."""
    with transaction.atomic():
        yield
        host_changes.MarkKeeper().update()
        transaction.set_rollback(True)
    host_changes.check_rules()


def test_vertex_runs_if_its_database_has_the_last_change_of_rules() -> None:
    revoke()
    host_changes.check_rules()
    record(action="sign.done", actor="system", subject="k", data={})
    host_changes.check_rules()
    assert not Stop.objects.exists()


def test_vertex_stops_once_after_a_restore_to_older_rules() -> None:
    revoke()
    revoked = revoke()
    host_changes.check_rules()
    restore_to_before(revoked)
    host_changes.check_rules()
    assert Stop.objects.get().stopped_by == "system"
    Stop.objects.all().delete()  # simulates that two operators start the vertex again
    host_changes.check_rules()
    assert not Stop.objects.exists()


def test_lost_change_of_rules_is_noticed_if_another_event_has_its_number() -> None:
    revoked = revoke()
    host_changes.check_rules()
    restore_to_before(revoked)
    record(action="sign.done", actor="system", subject="k", data={})
    host_changes.check_rules()
    assert Stop.objects.exists()


@pytest.mark.parametrize(
    ("action", "stops"),
    [
        ("move.paused", True),
        ("plan.cancelled", True),
        ("decision.rejected", True),
        ("share.exported", True),
        ("operator.disabled", True),
        ("user.created", False),
    ],
)
def test_restore_stops_the_vertex_if_it_undoes_a_protection(isolated: None, action: str, stops: bool) -> None:
    call = CALLS[action]()
    with lost_in_a_restore():
        call()
        assert Event.objects.filter(action=action).exists()
    assert Stop.objects.exists() == stops


def test_mark_is_tried_again_until_it_is_written(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host_changes, "connections", Mock())
    keeper, revoked = host_changes.MarkKeeper(), revoke()
    with patch.object(keystore().journal, "swap", side_effect=KeystoreUnavailable("down")):
        keeper.try_update()
    assert keystore().journal.read(host_changes.RECORD) is None
    keeper.try_update()
    restore_to_before(revoked)
    keeper.try_update()
    assert Stop.objects.exists()


def test_mark_of_a_faster_worker_does_not_suffice_for_a_later_event(monkeypatch: pytest.MonkeyPatch) -> None:
    earlier, later, journal = revoke(), revoke(), keystore().journal
    swap = journal.swap

    def swap_after_another(name: str, expected: bytes | None, data: bytes) -> None:
        monkeypatch.setattr(journal, "swap", swap)
        journal.swap(name, expected, msgspec.msgpack.encode((earlier.seq, bytes(earlier.hash))))
        journal.swap(name, expected, data)

    monkeypatch.setattr(journal, "swap", swap_after_another)
    host_changes.mark_commits()
    restore_to_before(later)
    host_changes.check_mark()
    assert Stop.objects.exists()


def test_idle_vertex_makes_no_call_to_the_keystore() -> None:
    keeper = host_changes.MarkKeeper()
    revoke()
    keeper.update()
    with patch.object(host_changes, "keystore") as opened:
        keeper.update()
    opened.assert_not_called()


def test_changed_settings_are_recorded_once(settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = True
    for _ in range(2):
        host_changes.check_settings()
    settings.VERTEX_TWO_PERSON = False
    for _ in range(2):
        host_changes.check_settings()
    events = Event.objects.filter(action="settings.changed").order_by("seq")
    assert [event.data["now"]["VERTEX_TWO_PERSON"] for event in events] == [True, False]
