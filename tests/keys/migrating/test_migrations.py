"""Tests of `migrate` from the first release, and of its refusal to downgrade."""

from typing import Any

import pytest
from django.contrib.auth.models import Group
from django.core.management import CommandError, call_command
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder

from audit import services as audit
from audit.models import Decision, Deletion
from audit.services import OperatorAnswer
from keys.accounts.operators import GROUPS, groups_ensure
from keys.models import CountedRequest, KeyShare, Operator, Policy
from keys.policies.as_approval import approval_of, approvals
from keys.policies.check import Denied, policy_check
from tests.decided import decide
from tests.keys.migrating.conftest import Upgrade
from tests.keys.migrating.first_release import APPROVALS, DELETIONS, IDS, KEY, ROOM, RULE, ago
from tests.keys.policed import passes

pytestmark = pytest.mark.check

# These spellings of a call gave way to another approval of the same call.
REPLACED = ("pending in another spelling", "denied, but approved in another spelling")


def repeat(name: str) -> bool:
    """Repeat the signature of an approval in another room, as after more than 7 days. Return whether it passes."""
    CountedRequest.objects.all().delete()
    return passes(KeyShare.objects.get(), **APPROVALS[name][2], room_uuid=KEY)


def call(action: Any, *, operators: bool) -> None:
    policy_check(share=KeyShare.objects.get(), action=action, fields={"key_id": KEY}, operators=operators)


@pytest.mark.long
def test_approvals_keep_their_ids_requests_and_times(upgrade: Upgrade) -> None:
    listed = [approval_of(each) for each in approvals().order_by("created_at")]
    for name, before, now in zip(APPROVALS, upgrade.approvals, listed, strict=True):
        assert (now["approval_id"], now["rule_id"], now["key_id"]) == (str(IDS[name]), str(RULE), str(KEY))
        assert (now["request"], now["asked_at"]) == (before["request"], before["created_at"])
        assert now["decided_by"] == (before["decided_by"] or None)
        assert now["state"] == ("expired" if name in (*REPLACED, "approved long ago") else before["state"]), name
    assert Decision.objects.get(id=IDS["approved"]).decided_at == ago(5)


@pytest.mark.parametrize(
    ("name", "results", "asked_again"),
    [
        ("approved", [True, False], True),
        ("pending", [False], False),
        ("denied", [False], False),
        ("used", [False], True),
        ("expired", [False], True),
        ("approved long ago", [False], True),
        ("denied long ago", [False], True),
        ("pending in another spelling", [False], False),
        ("denied, but approved in another spelling", [False], False),
    ],
)
def test_repeated_signature_finds_its_approval(name: str, results: list[bool], asked_again: bool) -> None:
    assert [repeat(name) for _ in results] == results
    assert approvals().count() == len(APPROVALS) + asked_again


def test_other_calls_find_their_approvals_but_one_operator_does_not_replace_two() -> None:
    call("refresh", operators=False)
    with pytest.raises(Denied, match="rejected"):
        call("delete", operators=True)
    Policy.objects.update(allows=["backup"])
    with pytest.raises(Denied, match="waits for operators"):
        call("backup", operators=True)


def test_pending_approval_can_be_approved_at_the_console(settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    waiting = Decision.objects.get(id=IDS["pending"])
    answer = OperatorAnswer("operator:ben", "known", bytes(waiting.statement_hash), in_person=True)
    taken = audit.decide(kind=waiting.kind, subject=waiting.subject, answer=answer, arguments=waiting.arguments)
    assert taken.id == IDS["pending"]
    assert [repeat("pending"), repeat("pending")] == [True, False]


def test_second_operator_completes_only_an_open_proposal_of_a_deletion(settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    states = dict(Decision.objects.filter(kind="deletion").values_list("subject", "state"))
    assert [states.get(str(each)) for each in DELETIONS.values()] == ["proposed", None, "taken", "rejected", "void"]
    assert not decide("deletion", DELETIONS["proposed"], "operator:anna")
    assert decide("deletion", DELETIONS["proposed"], "operator:ben")
    assert Deletion.objects.get(id=DELETIONS["proposed"]).state == "confirmed"
    for name in ("untouched", "rejected", "aborted by a receipt"):
        assert not decide("deletion", DELETIONS[name], "operator:ben"), name


def test_other_proposals_stay_open_if_their_facts_are_the_same() -> None:
    found = Decision.objects.filter(subject=ROOM).order_by("kind").values_list("kind", "state", "asked_by")
    assert list(found) == [("agree", "void", "operator:anna"), ("supersede", "proposed", "operator:anna")]


def test_migrate_gives_the_groups_all_their_permissions() -> None:
    def permissions() -> set[tuple[str, str]]:
        return set(Group.objects.values_list("name", "permissions__codename"))

    assert Operator.objects.get(username="anna").has_perms(
        ["audit.view_decision", "audit.approve_deletion", "keys.view_stop", "reshare.view_move"]
    )
    migrated = permissions()
    groups_ensure()
    assert permissions() == migrated
    assert {group for group, _ in migrated} == set(GROUPS)


def test_reversing_migrations_is_refused_before_any_change() -> None:
    applied = set(MigrationRecorder(connection).applied_migrations())
    with pytest.raises(CommandError, match="can't be downgraded"):
        call_command("migrate", "keys", "0011", verbosity=0)
    assert set(MigrationRecorder(connection).applied_migrations()) == applied


def test_database_of_a_later_release_is_refused_but_not_one_with_a_removed_app() -> None:
    MigrationRecorder(connection).record_applied("sessions", "0001_initial")
    call_command("migrate", verbosity=0)
    MigrationRecorder(connection).record_applied("keys", "9999_later")
    with pytest.raises(CommandError, match=r"later release .*keys\.9999_later"):
        call_command("migrate", verbosity=0)
