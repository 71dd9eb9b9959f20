"""Calls about policies, approvals and webhooks, as cases of `test_events_fail`.

Each function prepares the data for one call and returns the call. If the audit event can't be recorded, the call must
change nothing.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from django.db import transaction
from django.test import override_settings
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer
from keys.address_book.services import address_add, address_remove
from keys.models import ApiUser, KeyShare, NamedAddress, Policy, Rule, WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks import endpoints, sending
from keys.policies import approvals, attaching, callers, editing, schedules
from keys.policies.check import policy_check
from keys.policies.owners import OwnerOfKey
from keys.policies.request import GuardedCall
from keys.users import user_delete
from tests.reshare.attempts import new_share
from tests.reshare.full_disk import Act, new_operator, new_user

TAKEN = Decision(state="taken", decided_by="admin")


def webhook(user: ApiUser | None = None) -> WebhookEndpoint:
    url = "https://hooks.example/vertex"
    with override_settings(VERTEX_WEBHOOK_HOSTS=["hooks.example"]):
        return endpoints.endpoint_create(url=url, events=[], user=user, actor="admin")[0]


def webhook_deleted() -> Act:
    endpoint = webhook()
    return lambda: endpoints.endpoint_delete(endpoint=endpoint, actor="admin")


def webhook_disabled() -> Act:
    endpoint = webhook()
    return transaction.atomic(lambda: sending._disable(endpoint))


def webhook_retried() -> Act:
    delivery = endpoints.endpoint_test(endpoint=webhook())
    WebhookDelivery.objects.update(state="failed", finished_at=timezone.now())
    return lambda: endpoints.delivery_retry(delivery_id=delivery.id, actor="admin")


def named_address() -> NamedAddress:
    return address_add(name="Rent", address="0x" + "35" * 20, actor="admin")


def address_removed() -> Act:
    entry = named_address()
    return lambda: address_remove(address_id=entry.id, actor="admin")


def new_rule(kind: str = "operator_approval", **parameters: Any) -> Rule:
    return editing.built_in_rule_add(name=kind, kind=kind, parameters=parameters, actor="admin")


def new_policy(*rules: Rule) -> Policy:
    return editing.policy_create(name="p", rules=[rule.id for rule in rules], actor="admin")


def share_with_rule(rule: Rule, *, call_waits: bool = False) -> KeyShare:
    """Return a share whose policy has this rule.

    With `call_waits`, a call to delete the share waits for an operator.
    """
    share = new_share()
    attaching.key_policy_set(key_id=share.id, policy_id=new_policy(rule).id, actor="admin")
    share.refresh_from_db()
    if call_waits:
        with suppress(approvals.NotApproved):
            approvals.request_approval(GuardedCall.from_fields(share, "delete", {}), rule)
    return share


def deletion_checked(share: KeyShare) -> Act:
    return lambda: policy_check(share=share, action="delete", fields={})


def rule_deleted() -> Act:
    rule = new_rule()
    return lambda: editing.rule_delete(rule_id=rule.id, actor="admin")


def policy_deleted() -> Act:
    policy = new_policy()
    return lambda: editing.policy_delete(policy_id=policy.id, actor="admin")


def rule_added_to_policy() -> Act:
    rule, policy = new_rule(), new_policy()
    return lambda: editing.policy_rule_add(policy_id=policy.id, rule_id=rule.id, actor="admin")


def rule_removed_from_policy() -> Act:
    rule = new_rule()
    policy = new_policy(rule)
    return lambda: editing.policy_rule_remove(policy_id=policy.id, rule_id=rule.id, actor="admin")


def policy_attached() -> Act:
    share, policy = new_share(), new_policy()
    return lambda: attaching.key_policy_set(key_id=share.id, policy_id=policy.id, actor="admin")


def policy_detached() -> Act:
    share = share_with_rule(new_rule())
    return transaction.atomic(lambda: attaching.attach_to_keys([share], None, TAKEN))


def policy_of_user() -> Act:
    someone, policy = new_user(), new_policy()
    return lambda: attaching.user_policy_set(user_id=someone.id, policy_id=policy.id, actor="admin")


def owner_changed() -> Act:
    arguments = {"user_id": str(ApiUser.objects.create(name="successor").id)}
    decision = Decision(
        state=Decision.State.TAKEN, decided_by="admin", subject=str(new_share().id), arguments=arguments
    )
    return transaction.atomic(lambda: OwnerOfKey().carry_out(decision))


def user_retired() -> Act:
    someone = ApiUser.objects.create(name="former", gave_up_keys=True)
    return lambda: user_delete(user_id=someone.id, actor="admin")


def call_asked() -> Act:
    return deletion_checked(share_with_rule(new_rule()))


def call_decided() -> Act:
    new_operator()
    share_with_rule(new_rule(), call_waits=True)
    return decision_of_operator()


def decision_of_operator() -> Act:
    waiting = Decision.objects.get()
    answer = OperatorAnswer("operator:approver", "known", bytes(waiting.statement_hash), in_person=True)
    return lambda: audit.decide(kind=waiting.kind, subject=waiting.subject, answer=answer, arguments=waiting.arguments)


def call_rejected() -> Act:
    new_operator()
    share_with_rule(new_rule(), call_waits=True)
    waiting = Decision.objects.get()
    return lambda: audit.reject(kind=waiting.kind, subject=waiting.subject, answer=OperatorAnswer("operator:approver"))


def approval_used() -> Act:
    new_operator()
    share = share_with_rule(rule := new_rule(), call_waits=True)
    decision_of_operator()()
    return lambda: transaction.atomic(approvals.use_approval)(GuardedCall.from_fields(share, "delete", {}), rule)


def grants_removed() -> Act:
    policy = new_policy()
    return lambda: editing.grants_remove(policy_id=policy.id, actor="admin")


def schedule_set() -> Act:
    policy = new_policy()
    return lambda: schedules.schedule_set(policy_id=policy.id, refresh_every_days=7, actor="admin")


def caller_removed() -> Act:
    Policy.objects.create(name="p", callers=["b"])
    return lambda: callers.remove_caller(name="b", actor="admin")


def callers_replaced() -> Act:
    policy = Policy.objects.create(name="p", callers=["c"])
    return transaction.atomic(lambda: callers.replace_callers(policy, remove=["c"], add=["d"], by=TAKEN))


POLICY_CALLS: dict[str, Callable[[], Act]] = {
    "address.named": lambda: named_address,
    "address.removed": address_removed,
    "webhook.created": lambda: webhook,
    "webhook.deleted": webhook_deleted,
    "webhook.disabled": webhook_disabled,
    "webhook.retried": webhook_retried,
    "rule.added": lambda: new_rule,
    "rule.deleted": rule_deleted,
    "policy.created": lambda: new_policy,
    "policy.deleted": policy_deleted,
    "policy.rule_added": rule_added_to_policy,
    "policy.rule_removed": rule_removed_from_policy,
    "policy.attached": policy_attached,
    "policy.detached": policy_detached,
    "key.owner_changed": owner_changed,
    "user.retired": user_retired,
    "policy.of_user": policy_of_user,
    "policy.denied": lambda: deletion_checked(share_with_rule(new_rule("allowed_actions", actions=["sign"]))),
    "policy.grants_removed": grants_removed,
    "policy.schedule_set": schedule_set,
    "policy.caller_removed": caller_removed,
    "policy.callers_replaced": callers_replaced,
    "decision.asked": call_asked,
    "decision.taken": call_decided,
    "decision.rejected": call_rejected,
    "decision.used": approval_used,
}
