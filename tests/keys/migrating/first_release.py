"""A database of its own for tests of migrations, with rows as the first release (24741f1) wrote them."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import cache
from typing import Any
from uuid import UUID, uuid4

from django.contrib.sessions.base_session import AbstractBaseSession
from django.db import connection, connections
from django.db.migrations.executor import MigrationExecutor
from django.test.utils import isolate_apps
from django.utils import timezone

from audit import chain
from mpc.hashing import TH
from tests.audit.shown import statement

FIRST = [("keys", "0011_labels"), ("audit", "0002_decision"), ("reshare", "0002_alarms_and_orders")]
KEY, RULE, ROOM = UUID(int=1), UUID(int=2), str(UUID(int=3))
now = cache(timezone.now)  # read at first use: approvals last an hour, and a stage may take longer
SHOWN = chain.digest("deletion", chain.canonical(statement()).encode())


def signing(text: str, **more: Any) -> dict[str, Any]:
    return {"key_id": str(KEY), "msg": text.encode().hex(), "hash_algo": "sha256", **more}


# name: state, action, request, minutes since the decision
APPROVALS: dict[str, tuple[str, str, dict[str, Any], int | None]] = {
    "pending": ("pending", "sign", signing("pending"), None),
    "approved": ("approved", "sign", signing("approved"), 5),
    "denied": ("denied", "sign", signing("denied"), 5),
    "used": ("used", "sign", signing("used"), 5),
    "expired": ("expired", "sign", signing("expired"), 5),
    "approved long ago": ("approved", "sign", signing("approved long ago"), 61),
    "denied long ago": ("denied", "sign", signing("denied long ago"), 61),
    "pending in another spelling": ("pending", "sign", signing("pending", derivation_path=[]), None),
    "denied, but approved in another spelling": ("approved", "sign", signing("denied", derivation_path=[]), 4),
    "approved refresh": ("approved", "refresh", {"key_id": str(KEY)}, 5),
    "approved backup": ("approved", "backup", {"key_id": str(KEY)}, 5),
    "denied deletion": ("denied", "delete", {"key_id": str(KEY)}, 5),
}
IDS = {name: UUID(int=100 + number) for number, name in enumerate(APPROVALS)}
DELETIONS = {name: uuid4() for name in ("proposed", "untouched", "confirmed", "rejected", "aborted by a receipt")}


@contextmanager
def own_database(template: str = "template0") -> Iterator[str]:
    """Make a copy of `template` the default database within the block, and yield its name."""
    usual, name = connections["default"], f"test_migrations_{uuid4().hex}"
    with usual._nodb_cursor() as cursor:
        cursor.execute(f"CREATE DATABASE {name} TEMPLATE {template}")
    options = usual.settings_dict["OPTIONS"] | {"pool": 0}
    connections["default"] = type(usual)(usual.settings_dict | {"NAME": name, "OPTIONS": options})
    try:
        yield name
    finally:
        connections["default"].close()
        connections["default"] = usual
        with usual._nodb_cursor() as cursor:
            cursor.execute(f"DROP DATABASE {name}")


def first_models() -> Any:
    return MigrationExecutor(connection).loader.project_state(FIRST).apps


def install() -> None:
    """Create the tables of the first release, and fill them."""
    executor = MigrationExecutor(connection)
    later = (*dict(FIRST), "peers", "wallets")
    others = [node for node in executor.loader.graph.leaf_nodes() if node[0] not in later]
    models = executor.migrate([*FIRST, *others]).apps
    with isolate_apps("keys"), connection.schema_editor() as editor:

        class Session(AbstractBaseSession):
            class Meta:
                app_label = "keys"
                db_table = "django_session"

        editor.create_model(Session)
    approvers = models.get_model("auth", "Group").objects.create(name="approver")
    for name in ("anna", "ben"):
        models.get_model("keys", "Operator").objects.create(username=name, is_staff=True).groups.add(approvers)
    _add_approvals(models)
    _add_proposals(models)


def _add_approvals(models: Any) -> None:
    def create(model: str, **fields: Any) -> Any:
        return models.get_model("keys", model).objects.create(**fields)

    rule = create("Rule", id=RULE, name="ask", kind="operator_approval", parameters={})
    policy, user = create("Policy", name="asking"), create("ApiUser", name="alice")
    policy.rules.add(rule)
    identity = create("PartyIdentity", public=b"\7" * 32)
    key = create("KeyShare", id=KEY, user=user, identity=identity, scheme="ecdsa", public_key=b"\2" * 33, policy=policy)
    for number, (name, (state, action, request, minutes)) in enumerate(APPROVALS.items()):
        canonical = json.dumps(request, sort_keys=True, separators=(",", ":")).encode()
        decided = {} if minutes is None else {"decided_by": "operator:anna", "decided_at": ago(minutes)}
        row = create(
            "Approval",
            id=IDS[name],
            rule=rule,
            share=key,
            user=user,
            action=action,
            request=request | {"room_uuid": ROOM},
            digest=TH("approval", KEY.bytes, action.encode(), canonical),
            state=state,
            reason=name,
            **decided,
        )
        row.created_at = ago(120 - number)
        row.save()


def _add_proposals(models: Any) -> None:
    proposed = {"proposed_by": "operator:anna", "proposed_at": ago(10), "proposed_hash": SHOWN, "reason": "planned"}
    decided = {"decided_by": "operator:ben", "decided_at": ago(5), "approved_hash": SHOWN}
    for name, fields in {
        "proposed": proposed,
        "untouched": {},
        "confirmed": proposed | decided | {"state": "confirmed", "confirmed_at": ago(5)},
        "rejected": proposed | decided | {"state": "aborted", "aborted_at": ago(5)},
        "aborted by a receipt": proposed | {"state": "aborted", "aborted_at": ago(5)},
    }.items():
        models.get_model("audit", "Deletion").objects.create(
            id=DELETIONS[name],
            attempt=DELETIONS[name].hex * 2,
            party=b"\7" * 32,
            own=True,
            gid=b"\xcc" * 32,
            key_id=KEY,
            statement=statement(),
            statement_hash=SHOWN,
            ready_at=ago(20),
            **fields,
        )
    for kind, facts in (("supersede", {"reshare": ROOM}), ("agree", {"key_id": str(KEY)})):
        models.get_model("audit", "Decision").objects.create(
            kind=kind, subject=ROOM, statement=facts, statement_hash=bytes(32), proposed_by="operator:anna"
        )


def ago(minutes: int) -> Any:
    return now() - timedelta(minutes=minutes)
