"""Tests that a call changes nothing if its audit event can't be written, for every service that records events.

After a call with a full disk, all tables must be as they were before. `test_events_of_workers` tests the steps that
workers take without an API call.
"""

import re
from typing import Any

import pytest
from django.db import OperationalError, connection

from audit.services import events as appending
from keystore import keystore
from tests.reshare.acts import CALLS, KEYSTORE_GOES_AHEAD, TESTED_ELSEWHERE, isolated
from tests.reshare.full_disk import WORKER_EVENTS, FullDisk
from tests.suites.table import CHECKOUT

pytestmark = pytest.mark.long

__all__ = ["isolated"]


def table_hashes() -> dict[str, str]:
    """Return a hash of each database table, without the leases that workers renew."""
    found = {}
    with connection.cursor() as cursor:
        for table in connection.introspection.table_names(cursor):
            row = "(to_jsonb(t) - 'lease_until')::text"
            cursor.execute(f"SELECT md5(string_agg({row}, E'\\n' ORDER BY {row})) FROM \"{table}\" t")
            found[table] = cursor.fetchone()[0] or ""
    return found


@pytest.mark.parametrize("action", CALLS)
def test_call_changes_nothing_if_its_event_cannot_be_written(
    isolated: None, monkeypatch: pytest.MonkeyPatch, action: str
) -> None:
    call = CALLS[action]()
    before, keys = table_hashes(), keystore().keys.list()
    refused: list[str] = []

    def refuse(fields: dict[str, Any]) -> bool:
        if fields["action"] in {"holding.declared", "decision.taken"} - {action}:  # these precede the call's own event
            return False
        refused.append(fields["action"])
        return True

    with monkeypatch.context() as failing:
        failing.setattr(appending, "append", FullDisk(refuse))
        with pytest.raises(OperationalError, match="no space left"):
            call()
    assert refused == [action]
    after = table_hashes()
    assert {table for table in before if before[table] != after[table]} == set()
    if action not in KEYSTORE_GOES_AHEAD:
        assert keystore().keys.list() == keys


def test_every_event_in_the_source_is_tested() -> None:
    # Skip `action=` in database queries, because they record no event.
    literal = re.compile(
        r'(?:(?<!Q\()(?<!filter\()(?<!unattended\()action=|(?:_record|record_change)\(\s*)"([a-z_]+\.[a-z_.]+)"'
    )
    apps = ("audit", "keys", "reshare", "peers", "wallets", "node", "console")
    sources = [path for app in apps for path in (CHECKOUT / app).rglob("*.py")]
    recorded = {
        action
        for path in sources
        if "views" not in path.parts and not path.name.endswith("views.py")
        for action in literal.findall(path.read_text())
    }
    assert recorded - CALLS.keys() - WORKER_EVENTS - TESTED_ELSEWHERE == set()
    assert CALLS.keys() - recorded == {"sign.requested", "keygen.failed"}, (
        "the source composes these from the kind of the session"
    )
