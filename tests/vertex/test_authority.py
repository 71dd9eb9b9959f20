"""Tests that every route, console page and command that changes data is listed with the people who decide about it."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from django.contrib import admin
from django.core.management import get_commands
from drf_spectacular.generators import EndpointEnumerator

from audit.services.decisions import DECISION_KINDS
from vertex.auth import IsAdmin, IsUser
from vertex.authority import ROUTES, Decider, decider_of

APPS = {"audit", "console", "keys", "node", "peers", "reshare", "vertex", "wallets"}
ANY = "any"

# Changes at the console that need only one operator.
ONE_AT_THE_CONSOLE = {
    "peers.Custodian change_view",
    "peers.Custodian download_view",
    "keys.ApiKey revoke",
    "keys.ApiUser add_view",
    "keys.ApiUser delete_users",
    "keys.ApiUser save_model",
    "keys.ConsoleSession end",
    "keys.KeyShare refresh_view",
    "keys.NamedAddress add_view",
    "keys.NamedAddress remove",
    "keys.Operator disable",
    "keys.Policy add_rule_view",
    "keys.Policy add_view",
    "keys.ProtocolSession change_view",
    "keys.Recipient add_view",
    "keys.Recipient remove",
    "keys.Recipient send_test",
    "keys.Rule add_view",
    "keys.Rule change_view",
    "keys.Stop changelist_view",
    "keys.WebhookDelivery retry",
    "keys.WebhookEndpoint remove",
    "peers.Peer change_view",
    "peers.Plan change_view",
    "reshare.Move change_view",
}
DECIDED_AT_THE_CONSOLE = {
    "keys.KeyShare kit_view",
    "peers.Custodian add_view",
    "audit.Decision about_view",
    "audit.Decision change_view",
    "audit.Deletion change_view",
    "audit.Deletion changelist_view",
    "audit.Deletion confirm_selected",
    "keys.ApiUser change_view",
    "keys.ApiUser make_key",
    "keys.KeyShare owner_view",
    "keys.KeyShare add_view",
    "keys.KeyShare change_view",
    "keys.KeyShare quorum_view",
    "keys.KeyShare approval_view",
    "keys.NamedAddress confirm",
    "keys.Operator enable",
    "keys.Operator remove_passkeys",
    "keys.Policy change_view",
    "keys.Policy of_key_view",
    "keys.Policy schedule_view",
    "keys.Policy of_user_view",
    "peers.Peer changelist_view",
    "peers.Peer replace_view",
    "reshare.Reshare change_view",
}
# Kinds of decisions that no route of the API proposes. A peer's letter asks for `new_key` too.
AT_THE_CONSOLE = {
    "automatic_backups",
    "delete_backup_files",
    "accept_unrecoverable",
    "peers",
    "rescue",
    "resume_receipts",
    "backups_destroyed",
    "bulk_deletion",
    "token_decimals",
    "new_key",
    "operator_groups",
    "remove_passkeys",
    "speed_up_payment",
    "cancel_payment",
}
READ_AT_THE_CONSOLE = {
    "peers.Custodian changelist_view",
    "audit.Event changelist_view",
    "audit.Decision csv_view",
    "audit.Deletion csv_view",
    "audit.Event csv_view",
}
# Commands that change data. They need no second person, because only people with full access to the host can run them.
COMMANDS = {
    "audit_seal",
    "clearsessions",
    "decommission",
    "ensure_operators",
    "grant_app_role",
    "keystore_retry",
    "keystore_rotate",
    "keystore_tpm",
    "listen",
    "stop",
}
READING_COMMANDS = {
    "backup_list",
    "audit_export",
    "audit_heads",
    "audit_verify",
    "backup_open",
    "card",
    "check_servers",
    "doctor",
    "keystore_check",
    "verify_moves",
}


def endpoints() -> Iterator[tuple[str, Any]]:
    for path, _, method, callback in EndpointEnumerator().get_api_endpoints():
        yield f"{method} {path}", callback.cls


def changing_routes() -> Iterator[str]:
    """Yield all routes that change data. A GET route changes data if it accepts an Idempotency-Key."""
    for path, operations in json.loads(Path("docs/openapi.json").read_text())["paths"].items():
        for method, operation in operations.items():
            creates = any(each["name"] == "Idempotency-Key" for each in operation.get("parameters", ()))
            if method != "get" or creates:
                yield f"{method.upper()} {path}"


def test_every_route_that_changes_something_is_listed() -> None:
    routes = set(changing_routes())
    assert "GET /ecdsa/create" in routes
    assert {route for route in routes if decider_of(route) is None} == set()


def test_every_listed_route_exists_and_is_listed_only_once() -> None:
    listed = [route for routes in ROUTES.values() for route in routes]
    assert len(listed) == len(set(listed))
    existing = {
        route.replace(f"/{scheme}/", "/{scheme}/") for route, _ in endpoints() for scheme in ("ecdsa", "bip340")
    }
    assert set(listed) <= existing


@pytest.mark.parametrize(
    ("permission", "deciders"),
    [(IsUser, {Decider.USER, Decider.USER_AND_OPERATORS}), (IsAdmin, {Decider.ONE_OPERATOR, Decider.TWO_OPERATORS})],
    ids=["users", "operators"],
)
def test_permissions_of_a_route_match_the_list(permission: type, deciders: set[Decider]) -> None:
    wrong = {
        route
        for route, view in endpoints()
        if (decider_of(route) in deciders) != (permission in view.permission_classes)
    }
    assert {route for route in wrong if decider_of(route) is not None} == set()


def test_every_kind_of_decision_by_two_people_has_a_listed_route() -> None:
    named = {kind for routes in ROUTES.values() for kind in routes.values()} - {ANY, ""} | AT_THE_CONSOLE
    assert {name for name, decision_kind in DECISION_KINDS.items() if decision_kind.people == 2} == named
    assert DECISION_KINDS.keys() - named == {"call"}, (
        "only calls that wait for the rule operator_approval need a single operator"
    )


def test_everything_that_the_console_can_change_is_listed() -> None:
    found = set()
    for model, page in admin.site._registry.items():
        namespaces = [set(vars(each)) for each in type(page).__mro__ if each.__module__.split(".")[0] in APPS]
        namespaces[-1] -= {"changelist_view", "add_view", "delete_view"}  # those of the common base only add refusals
        changing_routes = {
            name for names in namespaces for name in names if name.endswith("_view") or name == "save_model"
        }
        found |= {f"{model._meta.label} {name}" for name in (*(page.actions or ()), *changing_routes)}
    assert found == ONE_AT_THE_CONSOLE | DECIDED_AT_THE_CONSOLE | READ_AT_THE_CONSOLE


def test_every_command_is_listed() -> None:
    assert {name for name, app in get_commands().items() if app in APPS} == COMMANDS | READING_COMMANDS
