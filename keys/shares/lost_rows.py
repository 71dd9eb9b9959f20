"""The rows that a share needs, recreated from its journal record if a restored database lacks them.

The record has the party's sealed identity key, so erasing the share also removes that copy. It has neither API keys nor
rules. An owner therefore returns without API keys, and a share whose rules are unknown can't sign until operators
attach a policy. Only workers can call these functions.
"""

import base64
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import structlog

from audit import services as audit
from keys import catch_up
from keys.catch_up import Job
from keys.models import ApiUser, KeyShare, Node, PartyIdentity, Policy
from keys.shares import queries
from keys.shares.storage import IDENTITY_KEY, SHARES, identity_field
from keystore import JournalChanged, Tampered, keystore
from vertex.locks import free_database_locks

log = structlog.get_logger()
_LOCK = 0x6964_6B79  # number of the lock that lets only one worker run the catch-up job


def recreate_lost_rows(record: Mapping[str, Any]) -> dict[str, Any]:
    """Create a share's identity and owner if they are missing. Return the record for `share_row_from_journal`.

    Call both in one transaction, because only the returned record says that the share needs a policy.
    """
    is_new_key = recreate_identity(record)
    is_new_owner = _recreate_owner(record["user"])
    others = KeyShare.objects.filter(identity__public=bytes.fromhex(record["identity"]))
    policy = record["policy"]
    is_policy_lost = policy is not None and not Policy.objects.filter(id=policy).exists()
    if is_policy_lost:
        policy = others.order_by("-generation").values_list("policy", flat=True).first()
    elif policy is not None:  # the key was still empty in the backup, and got its policy later
        is_policy_lost = KeyShare.objects.filter(id=record["key_id"]).exclude(policy=policy).exists()
    is_key_waiting = others.filter(received_policies__contains=[KeyShare.LOST_POLICY]).exists()
    received = record.get("received_policies", [])
    if is_new_key or is_new_owner or is_policy_lost or is_key_waiting:
        received = [*received, KeyShare.LOST_POLICY]
    return {**record, "policy": policy, "received_policies": received}


def recreate_identity(record: Mapping[str, Any]) -> bool:
    """Create the row of a share's identity if it is missing and the keystore has its key. Return whether it did."""
    public, stored = bytes.fromhex(record["identity"]), record.get(IDENTITY_KEY)
    if stored is None or queries.find_identity(public) is not None or not keystore().keys.exists(stored["data_key"]):
        return False
    PartyIdentity.objects.create(
        id=stored["id"],
        public=public,
        sealed_secret=base64.b64decode(stored["sealed"]),
        data_key=stored["data_key"],
        is_restored=stored["is_restored"],
    )
    # A renewal replaces the parties that are older than its switch, so a party without a date must count as old.
    first_start = Node.objects.values_list("created_at", flat=True).first()
    if created_at := stored.get("created_at", first_start):
        PartyIdentity.objects.filter(id=stored["id"]).update(created_at=created_at)
    return True


def _recreate_owner(user_id: str) -> bool:
    user, created = ApiUser.objects.get_or_create(id=user_id, defaults={"name": f"restored-{user_id}"})
    if created:
        data = {"name": user.name, "owner": None, "api_key": None}
        audit.record(action="user.created", actor="system", subject=user_id, data=data)
    return created


def add_identity_keys() -> None:
    """Add the party's identity key to each share's record that lacks it. This is a catch-up job."""
    with free_database_locks([_LOCK]) as [is_mine]:
        if not is_mine or catch_up.is_finished(Job.IDENTITY_KEYS):
            return
        is_finished = True
        for name in keystore().journal.list(SHARES):
            try:
                _add_identity_key(name)
            except Tampered:  # the other shares must not wait for this one's repair
                log.exception("share_record_unreadable", record=name)
                is_finished = False
        if is_finished:
            catch_up.record_finished(Job.IDENTITY_KEYS)


def _add_identity_key(name: str) -> None:
    journal = keystore().journal
    entry = journal.read(name)
    if entry is None or IDENTITY_KEY in (record := json.loads(entry)):
        return
    identity = queries.find_identity(bytes.fromhex(record["identity"]))
    if identity is not None and (field := identity_field(identity)):
        with suppress(JournalChanged):  # the share was erased meanwhile, and its record must not return
            journal.swap(name, entry, json.dumps(record | field).encode())
