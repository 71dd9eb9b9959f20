"""Tests of the events for secrets that have changed on the host."""

import pytest

from audit.models import Event
from keys.models import SecretDigest
from keys.safeguards import secret_changes
from keys.safeguards.secret_changes import BACKUP_KEY, OF_PROCESS, OF_WORKER
from vertex import variables

pytestmark = pytest.mark.django_db
# Each setting that a test can replace without losing its servers, and its name in Django's settings.
REPLACEABLE = {
    name: "SECRET_KEY" if name == "VERTEX_SECRET_KEY" else name
    for name in (*OF_WORKER, *OF_PROCESS["web"], *OF_PROCESS["listen"], BACKUP_KEY)
    if name.startswith("VERTEX_") and not name.startswith(("VERTEX_PKCS11", "VERTEX_VAULT"))
}


@pytest.fixture(autouse=True)
def own_keystore(settings, tmp_path):
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")


def restart():
    """Start all processes, and return the changes that the log has so far."""
    secret_changes.check_worker_secrets()
    for process in OF_PROCESS:
        secret_changes.check_secrets_of(process)
    return list(Event.objects.filter(action="secret.changed").order_by("seq").values_list("data", flat=True))


def test_every_secret_setting_is_watched():
    secret = {name for name, setting in variables.SETTINGS.items() if setting.secret}
    rotated_by_command = {"VERTEX_MASTER_KEY", "VERTEX_MASTER_KEY_OTHER"}
    assert secret - rotated_by_command == {*OF_WORKER, *OF_PROCESS["web"], *OF_PROCESS["listen"]}


def test_secrets_replaced_together_get_one_event_each_with_only_their_name(settings):
    for attribute in REPLACEABLE.values():
        setattr(settings, attribute, "first value")
    assert restart() == restart() == []
    for attribute in REPLACEABLE.values():
        setattr(settings, attribute, "second value")
    events = restart()
    assert sorted(events, key=lambda data: data["setting"]) == [
        {"setting": name, "change": "replaced"} for name in sorted(REPLACEABLE)
    ]
    assert restart() == events


def test_setting_and_removing_a_token_are_events(settings):
    for settings.VERTEX_ADMIN_TOKEN in ("", "a" * 32, ""):
        events = restart()
    assert [data["change"] for data in events] == ["set", "removed"]


def test_turning_backups_off_neither_fakes_nor_hides_a_new_backup_key(settings):
    counts = []
    for settings.VERTEX_BACKUP_PUBLIC_KEY in ("", "5c" * 32, "", "5c" * 32, "", "6d" * 32):
        counts.append(len(restart()))
    assert counts == [0, 0, 0, 0, 0, 1]


def test_digest_of_a_password_depends_on_the_keystore(settings, tmp_path):
    settings.VERTEX_MAIL_URL = "smtp://vertex:1234@mail.example"
    secret_changes.check_worker_secrets()
    before = SecretDigest.objects.get(setting="VERTEX_MAIL_URL")
    settings.VERTEX_KEYSTORE = str(tmp_path / "another")
    secret_changes.check_worker_secrets()
    after = SecretDigest.objects.get(setting="VERTEX_MAIL_URL")
    assert (after.salt == before.salt, after.digest == before.digest) == (True, False)
