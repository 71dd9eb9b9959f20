"""The enrolment of a custodian, which two operators decide, and its removal by one.

A custodian is enrolled after a test decryption, or by the decision about a kit whose request brings it.
"""

import hmac
from collections.abc import Collection, Mapping, Sequence
from datetime import timedelta
from typing import Any

from django.db import IntegrityError, transaction
from django.db.models import QuerySet
from django.db.models.functions import Lower, Now
from vertex_input.errors import InputError

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.decisions import FactsChanged
from audit.services.people import PROPOSE, check_permission
from peers.models import Custodian, CustodianChallenge, OwnCard, Plan, RemovedCustodian
from peers.plans.content import KitCustodian, parse
from peers.plans.members import Members
from peers.plans.state import changing
from peers.plans.waking import wake
from peers.selectors import NAME
from vertex.errors import ApiError
from vertex.kits import custodians as offline

SUBJECT = "custodian:"  # then the name
CHALLENGE_LIFE = timedelta(days=30)
COMPARED = "confirm that the custodian read this fingerprint to you and that the owner shown is correct"
_BAD = "bad_request_params"


def all_custodians() -> QuerySet[Custodian]:
    """Return the enrolled custodians in the order of their names."""
    return Custodian.objects.order_by(Lower("name"))


def find_custodian(name: str) -> Custodian | None:
    """Return the custodian with this name, ignoring case, or None."""
    return Custodian.objects.filter(name__iexact=name).first() if NAME.fullmatch(name) else None


def described(custodian: Custodian, members: Members) -> dict[str, Any]:
    """Return a custodian's name, fingerprint and owner. The owner is None for a custodian outside."""
    owner = custodian.owner and members.name(custodian.owner)
    return {"name": custodian.name, "fingerprint": offline.fingerprint(bytes(custodian.key)), "owner": owner}


def conflict_of(custodian: KitCustodian, *, may_enrol: bool) -> str | None:
    """Return the code of the cause why this vertex can't make a kit for a plan's custodian, or None if it can."""
    key = bytes.fromhex(custodian.key)
    if (enrolled := Custodian.objects.filter(key=key).first()) is not None:
        return None if enrolled.owner == custodian.owner else "custodian_owner"
    if not (may_enrol and custodian.name) or RemovedCustodian.objects.filter(pk=offline.fingerprint(key)).exists():
        return "custodian"
    return "custodian_name" if find_custodian(custodian.name) else None


def subject_names(ids: Collection[str]) -> dict[str, str]:
    """Return the name for each subject of an event or decision that is about a custodian."""
    return {subject: subject.removeprefix(SUBJECT) for subject in ids if subject.startswith(SUBJECT)}


def challenge_for(*, public_key: str, actor: str) -> str:
    """Return the text that a custodian decrypts. A repeated call has the same code, so that a sent file stays valid."""
    check_permission(actor, PROPOSE)
    key = parse_key(public_key)
    CustodianChallenge.objects.filter(created_at__lte=Now() - CHALLENGE_LIFE).delete()
    row, _ = CustodianChallenge.objects.get_or_create(key=key, defaults={"code": offline.new_code()})
    return offline.challenge(key, row.code)


@transaction.atomic
def custodian_enrol(*, name: str, actor: str, reason: str = "", **stated: Any) -> Decision:
    """Enrol a custodian, or propose that. `stated` are the further arguments of `_checked`."""
    answer, arguments = OperatorAnswer(actor, reason, acknowledged=True), _checked(name, actor, **stated)
    return audit.decide(kind=EnrolCustodian.name, subject=SUBJECT + name, answer=answer, arguments=arguments)


@transaction.atomic
def custodian_request(*, name: str, actor: str, **stated: Any) -> Decision:
    """Ask operators to enrol a custodian, without an answer of the actor."""
    arguments = _checked(name, actor, **stated)
    return audit.request_decision(kind=EnrolCustodian.name, subject=SUBJECT + name, arguments=arguments, asked_by=actor)


def _checked(
    name: str, actor: str, *, public_key: str, fingerprint: str, code: str, owner: str | None
) -> dict[str, Any]:
    """Return the decision's arguments. Raise ApiError unless the fingerprint and the code belong to the key."""
    check_permission(actor, PROPOSE)
    key = parse_key(public_key)
    _lock_and_check(name, key)
    if offline.parse_fingerprint(fingerprint) is None:
        raise ApiError(_BAD, f"fingerprint: it {offline.NO_FINGERPRINT}")
    if not _is_same(fingerprint, offline.fingerprint(key)):
        raise ApiError(_BAD, "fingerprint: it doesn't match this public key. Ask the custodian for both values again")
    sent = CustodianChallenge.objects.filter(key=key, created_at__gt=Now() - CHALLENGE_LIFE).first()
    if sent is None:
        raise ApiError(
            _BAD, "code: this vertex has no pending challenge for this key. Create a challenge for the custodian first"
        )
    if not _is_same(code, sent.code):
        raise ApiError(
            _BAD,
            "code: it is incorrect. Ask the custodian to run `vertex kit answer` on the challenge from this vertex",
        )
    return {"key": key.hex(), "owner": None if owner is None else Members.read().named(owner, "owner")}


def parse_key(public_key: str) -> bytes:
    """Return the key in a request's text. Raise ApiError if it has none."""
    try:
        return offline.parse_public(public_key)
    except InputError as error:
        raise ApiError(_BAD, f"public_key: {error}") from error


def _is_same(typed: str, expected: str) -> bool:
    return hmac.compare_digest(offline.digits(typed).encode(), offline.digits(expected).encode())


def check_name(name: str) -> None:
    """Raise ApiError unless a custodian can have this name."""
    if not NAME.fullmatch(name):
        raise ApiError(
            _BAD, "name: use 1 to 64 ASCII letters, digits, `_`, `.` or `-`, starting with a letter or digit"
        )


def _lock_and_check(name: str, key: bytes) -> None:
    check_name(name)
    OwnCard.objects.select_for_update().first()  # changes take turns here, because a new custodian has no row to lock
    if (other := Custodian.objects.filter(key=key).first()) is not None:
        raise ApiError(
            _BAD,
            f"public_key: this key is already enrolled as {other.name}. To change its details, remove that custodian "
            "first",
        )
    if find_custodian(name) is not None:
        raise ApiError(
            _BAD,
            "name: another custodian already has this name. Choose a different name, or remove that custodian first",
        )


class EnrolCustodian(DecisionKind):
    """The decision to enrol a custodian. `Decision.subject` is ``custodian:<name>``."""

    name = "custodian"
    title = "Enrol this custodian"
    meaning = (
        "The holder of this key has decrypted a test message. Call the custodian on a number you already know, and "
        "reject the key if their fingerprint doesn't match. This vertex can't verify the owner."
    )
    done = "The custodian is enrolled. The key's other holders must also enrol this custodian, with the same owner."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        if "key" not in arguments or not subject.startswith(SUBJECT):
            raise ApiError(
                "already_voted", "no custodian with this name is waiting for approval: see the Recovery kits page"
            )
        custodian = _row(subject, arguments)
        _lock_and_check(custodian.name, bytes(custodian.key))
        return Question({"custodian": _facts(custodian, Members.read())}, condition=COMPARED)

    def carry_out(self, decision: Decision) -> None:
        store([_row(decision.subject, decision.arguments)], actor=decision.decided_by or "")


def store(custodians: Sequence[Custodian], *, actor: str) -> None:
    """Store the custodians that a decision enrols. Raise FactsChanged if another one has just taken a name or key."""
    try:
        Custodian.objects.bulk_create(sorted(custodians, key=lambda custodian: bytes(custodian.key)))
    except IntegrityError as error:
        raise FactsChanged from error
    CustodianChallenge.objects.filter(key__in=[custodian.key for custodian in custodians]).delete()
    members = Members.read()
    for custodian in custodians:
        data = _facts(custodian, members)
        audit.record(action="custodian.enrolled", actor=actor, subject=SUBJECT + custodian.name, data=data)


def _facts(custodian: Custodian, members: Members) -> dict[str, Any]:
    return described(custodian, members) | {"public_key": offline.public_text(bytes(custodian.key))}


def _row(subject: str, arguments: Mapping[str, Any]) -> Custodian:
    return Custodian(name=subject.removeprefix(SUBJECT), key=bytes.fromhex(arguments["key"]), owner=arguments["owner"])


@transaction.atomic
def custodian_remove(*, name: str, actor: str) -> None:
    """Remove a custodian, and stop the open plans that name it. Its key still opens the kits that exist.

    `name` can be a fingerprint, also of a key that is not enrolled, because a restore can lose the enrolment too.
    """
    check_permission(actor, PROPOSE)
    OwnCard.objects.select_for_update().first()
    named = find_custodian(name)
    fingerprint = offline.fingerprint(bytes(named.key)) if named else offline.parse_fingerprint(name)
    if fingerprint is None:
        raise ApiError("not_found", "there is no custodian with this name")
    _halt_plans(fingerprint)
    subject = SUBJECT + fingerprint
    for custodian in all_custodians():
        if offline.fingerprint(bytes(custodian.key)) == fingerprint:
            subject = SUBJECT + custodian.name
            custodian.delete()
    RemovedCustodian.objects.get_or_create(fingerprint=fingerprint)
    audit.record(action="custodian.removed", actor=actor, subject=subject, data={"fingerprint": fingerprint})


def _halt_plans(fingerprint: str) -> None:
    for plan_id, text in Plan.objects.filter(kind="kit", ended_at=None).order_by("id").values_list("id", "text"):
        keys = {offline.fingerprint(bytes.fromhex(listed.key)): listed.key for listed in parse(text).custodians}
        if fingerprint in keys:
            with changing(plan_id) as state:  # a release holds this lock too
                if state is not None:
                    state.halt(state.own_refusal("custodian", about=keys[fingerprint]))
                    state.plan.due_at = state.now
                    wake(plan_id)
