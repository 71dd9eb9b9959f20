"""Operators of the console and their groups. Only the groups give rights, and no operator is a superuser."""

from collections.abc import Collection, Mapping
from typing import Any

import msgspec
from django.conf import settings
from django.contrib.auth.hashers import get_hasher
from django.contrib.auth.models import Group, Permission
from django.contrib.auth.password_validation import validate_password
from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from audit.passkey_proofs import Proof
from audit.services import DecisionKind, Question
from audit.services.people import OPERATOR, PROPOSE, check_permission
from keys.models import ApiKey, Operator, Passkey, WebhookEndpoint
from keys.models.people import EMERGENCY
from keys.notifications.messages.recipients import address_store, valid_address
from keys.notifications.webhooks.endpoints import endpoints_disable
from vertex.errors import ApiError

_OVERVIEW = ("keys", "reshare", "peers")
_AUDIT = (
    "audit.view_decision",
    "audit.view_deletion",
    "audit.view_event",
    "audit.view_audithead",
    "audit.view_segment",
)
_PEOPLE = ("keys.add_apiuser", "keys.delete_apiuser", "keys.add_apikey", "keys.delete_apikey")


# The permissions of each group of operators. In addition, every group may view all pages.
GROUPS: dict[str, tuple[str, ...]] = {
    "viewer": (),
    "operator": (*_PEOPLE, "keys.add_namedaddress", "keys.delete_namedaddress", "audit.propose_deletion"),
    "approver": ("audit.propose_deletion", "audit.approve_deletion"),
    "auditor": ("audit.export_event",),
    EMERGENCY: ("audit.propose_deletion",),
}


class OperatorEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """An operator to create or update, as given in the input of ``vertex ensure_operators``."""

    username: str
    groups: list[str]
    password: str = ""
    """The password, or its hash as Django stores it. It doesn't replace an existing one without `reset_password`."""
    account: str = ""
    """The operator's account at the OpenID provider, as ``<issuer> <subject>``. Replacing one needs `reset_account`."""
    email: str | None = None
    """The address for messages. Replacing the present one, or removing it with "", needs `reset_account`."""

    @property
    def hashed(self) -> bool:
        return self.password.startswith(f"{get_hasher().algorithm}$")

    def differs_from(self, operator: Operator) -> bool:
        """Return whether this entry has a password, and the operator has another one."""
        if self.hashed:
            return operator.password != self.password
        return bool(self.password) and not operator.check_password(self.password)


@transaction.atomic
def groups_ensure() -> None:
    """Create the groups of operators and set their permissions.

    `migrate` calls this at its end, because the migrations create the permissions.
    """
    ids = _permission_ids()
    overview = [codename for codename in ids for app in _OVERVIEW if codename.startswith(f"{app}.view_")]
    for name, permissions in GROUPS.items():
        group, _ = Group.objects.get_or_create(name=name)
        group.permissions.set([ids[codename] for codename in (*overview, *_AUDIT, *permissions)])


@transaction.atomic
def operator_ensure(
    *, entry: OperatorEntry, actor: str, enable: bool = False, reset_password: bool = False, reset_account: bool = False
) -> bool:
    """Create the operator, or change an existing one to match `entry`. Return whether anything changed.

    An entry may be older than the account's last change. So a disabled operator is enabled only with `enable`, an
    existing password is replaced only with `reset_password`, and an OpenID account or address with `reset_account`.

    Raises ValueError for an unknown group or a bad address, Django's ValidationError for a weak password.
    """
    if unknown := set(entry.groups) - GROUPS.keys():
        raise ValueError(f"unknown groups: {', '.join(sorted(unknown))}. The groups are {', '.join(GROUPS)}")
    if EMERGENCY in entry.groups and len(entry.groups) > 1:
        raise ValueError(f"{entry.username}: an operator in the {EMERGENCY} group can't belong to any other group")
    operator = Operator.objects.select_for_update().filter(username=entry.username).first()
    changes: dict[str, Any] = {}
    if operator is None:
        operator = Operator(username=entry.username, is_staff=True)
        operator.set_unusable_password()
        operator.full_clean(exclude=["password"])
        changes["created"] = True
    if entry.password and (not operator.has_usable_password() or (reset_password and entry.differs_from(operator))):
        if entry.hashed:
            operator.password = entry.password
        else:
            validate_password(entry.password, operator)
            operator.set_password(entry.password)
        changes["password"] = True
    if entry.account and operator.provider_id != entry.account and (reset_account or not operator.provider_id):
        operator.provider_id = entry.account
        changes["account"] = entry.account
    if operator.is_superuser or not operator.is_staff or (enable and not operator.is_active):
        operator.is_superuser, operator.is_staff, operator.is_active = False, True, operator.is_active or enable
        changes["enabled"] = True
    operator.save()
    email = None if entry.email is None else valid_address(entry.email)
    if email is not None and (reset_account or operator.email in ("", email)) and address_store(operator, email):
        changes["email"] = operator.email
    if set(operator.groups.values_list("name", flat=True)) != set(entry.groups):
        operator.groups.set(Group.objects.filter(name__in=entry.groups))
        changes["groups"] = sorted(entry.groups)
    if "password" in changes:
        _end_old_access(operator, actor=actor)
    if changes:
        audit.record(action="operator.ensured", actor=actor, subject=f"operator:{entry.username}", data=changes)
    return bool(changes)


@audit.recorded_last()
def _end_old_access(operator: Operator, *, actor: str, session_key: str = "") -> None:
    """End what an earlier password has given: all tokens, and all sessions but the one with this stored key."""
    tokens_revoke(operator, actor=actor)
    operator.sessions.exclude(session_key=session_key).delete()


def tokens_revoke(operator: Operator, *, actor: str) -> None:
    """Revoke all tokens of an operator.

    Called after a change of password, because a thief of the old password may have created tokens.
    """
    owner = OPERATOR + operator.username
    for token in operator.tokens.filter(revoked_at=None):
        ApiKey.objects.filter(pk=token.pk).update(revoked_at=timezone.now())
        audit.record(action="api_key.revoked", actor=actor, subject=token.public_id, data={"owner": owner})


@transaction.atomic
def password_changed(operator: Operator, *, session_key: str = "") -> None:
    """Record that an operator has a new password, and end the operator's tokens and sessions but the stored one."""
    name = f"operator:{operator.username}"
    _end_old_access(operator, actor=name, session_key=session_key)
    audit.record(action="operator.password_changed", actor=name, subject=name, data={})


def account_connect(operator: Operator, account: str) -> None:
    """Let an operator sign in with this account of the OpenID provider.

    Raises IntegrityError if the account belongs to another operator.
    """
    if operator.is_emergency:
        raise ApiError("policy_validation_failed", "the emergency account can only sign in with its password")
    Operator.objects.filter(pk=operator.pk).update(provider_id=account)
    name = f"operator:{operator.username}"
    audit.record(action="operator.ensured", actor=name, subject=name, data={"account": account})


def groups_set(operator: Operator, groups: Collection[str], *, actor: str) -> None:
    """Make an operator a member of exactly these groups. Do nothing if there is no change."""
    if set(operator.groups.values_list("name", flat=True)) != set(groups):
        operator.groups.set(Group.objects.filter(name__in=groups))
        data = {"groups": sorted(groups)}
        audit.record(action="operator.ensured", actor=actor, subject=f"operator:{operator.username}", data=data)


class OperatorGroups(DecisionKind):
    """The decision to give an operator more groups, or to enable a disabled operator."""

    name = "operator_groups"
    title = "Give this operator these groups"
    meaning = (
        "Groups determine what an operator may approve. This change was requested by the OpenID provider or by an "
        "operator."
    )

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        operator = Operator.objects.select_for_update().get(pk=int(subject))
        now = sorted(operator.groups.values_list("name", flat=True))
        wanted = sorted(arguments.get("groups", now))
        if operator.is_active and wanted == now:
            raise ApiError("already_voted", "the operator already belongs to exactly these groups")
        statement = {"operator": operator.username, "account": operator.provider_id or "password"}
        changes = {"enabled": operator.is_active, "groups_now": now, "groups_then": wanted}
        return Question(statement | changes, involved=audit.owner_actors(operator.username))

    def carry_out(self, decision: Decision) -> None:
        operator = Operator.objects.get(pk=int(decision.subject))
        Operator.objects.filter(pk=operator.pk).update(is_active=True)
        groups_set(operator, decision.statement["groups_then"], actor=str(decision.decided_by))


class RemovePasskeys(DecisionKind):
    """The decision to remove the passkeys of an operator who has lost them."""

    name = "remove_passkeys"
    title = "Remove this operator's passkeys"
    meaning = (
        "Confirm that the request really comes from this operator. Afterwards, anyone who signs in to the account can "
        "add a new passkey. If too few other operators can sign in to decide this, add a temporary approver with "
        "“vertex ensure_operators”. Don't delete passkeys in the database: every later audit would report it."
    )
    logs_effects_first = True  # the log's verifier expects the decision right after the removal

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        operator = Operator.objects.select_for_update().get(pk=int(subject))
        known = [passkey.name for passkey in operator.passkeys.order_by("pk")]
        if not known:
            raise ApiError("already_voted", "the operator has no passkey")
        return Question({"operator": operator.username, "passkeys": known})

    def carry_out(self, decision: Decision) -> None:
        for passkey in Passkey.objects.filter(operator_id=int(decision.subject)):
            passkey_remove(passkey, actor=str(decision.decided_by), decision=str(decision.pk))


@transaction.atomic
def passkey_add(operator: Operator, *, name: str, credential: bytes, proof: Proof | None = None) -> Passkey:
    """Store a new passkey of an operator.

    If the operator already has passkeys, one of them must have signed the new one. `proof` is this signature.
    """
    # Decisions lock this row too. So nobody can add a passkey while the operator confirms a decision with a password.
    Operator.objects.select_for_update(no_key=True).get(pk=operator.pk)
    if proof is None and operator.passkeys.exists():
        raise ApiError("policy_validation_failed", "use one of your existing passkeys to confirm the new one")
    passkey = Passkey.objects.create(operator=operator, name=name, credential=credential)
    _passkey_record("passkey.registered", passkey, actor=f"operator:{operator.username}", proof=proof)
    return passkey


@transaction.atomic
def passkey_remove(passkey: Passkey, *, actor: str, proof: Proof | None = None, decision: str = "") -> None:
    """Remove a passkey.

    One of the operator's passkeys has signed the removal (`proof`), or two operators have decided it (`decision`).
    """
    Operator.objects.select_for_update(no_key=True).get(pk=passkey.operator_id)
    Passkey.objects.filter(pk=passkey.pk).delete()
    _passkey_record("passkey.removed", passkey, actor=actor, proof=proof, decision=decision)


def _passkey_record(
    action: str, passkey: Passkey, *, actor: str, proof: Proof | None = None, decision: str = ""
) -> None:
    data: dict[str, Any] = {"name": passkey.name, "passkey": passkey.text}
    if proof is not None:
        data["proof"] = msgspec.to_builtins(proof)
    if decision:
        data["decision"] = decision
    audit.record(action=action, actor=actor, subject=f"operator:{passkey.operator.username}", data=data)


@transaction.atomic
def operator_disable(operator: Operator, *, actor: str) -> None:
    """Disable an operator, which immediately ends the operator's sessions, tokens and webhooks.

    Two operators can enable the operator again.

    Raise `policy_validation_failed` if fewer than two approvers would be left, because decisions need two.
    """
    check_permission(actor, PROPOSE)
    approvers = Operator.objects.select_for_update().filter(is_active=True, groups__name="approver")
    if settings.VERTEX_TWO_PERSON and operator in approvers and len(approvers) <= 2:
        raise ApiError("policy_validation_failed", "this is one of the last two approvers: enable another one first")
    if Operator.objects.filter(pk=operator.pk, is_active=True).update(is_active=False):
        operator.sessions.all().delete()  # otherwise they would work again if the operator were enabled
        with audit.recorded_last():
            tokens_revoke(operator, actor=actor)
            endpoints_disable(WebhookEndpoint.objects.filter(created_by=OPERATOR + operator.username), actor=actor)
            audit.record(action="operator.disabled", actor=actor, subject=f"operator:{operator.username}", data={})


def api_keys_seen_by(username: str) -> QuerySet[ApiKey]:
    """Return the valid API keys of API users that were shown to this operator. Disabling doesn't revoke them."""
    valid = ApiKey.objects.filter(Q(expires_at=None) | Q(expires_at__gt=Now()), revoked_at=None)
    return valid.filter(user__isnull=False, issued_to=OPERATOR + username)


def _permission_ids() -> dict[str, int]:
    """Return the id of each permission, by its name `app.codename`."""
    rows = Permission.objects.order_by().values_list("content_type__app_label", "codename", "id")
    return {f"{app}.{codename}": number for app, codename, number in rows}
