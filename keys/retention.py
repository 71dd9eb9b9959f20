"""Deletion of old rows, one batch at a time. The database's clock decides their age.

The process of the sweep can't open the keystore. So a worker deletes the rows whose encryption keys may still be in the
keystore (`reshare.services.clean_up`).

`listen` deletes expired rows about every two minutes (60 times `VERTEX_SWEEP`). This list says when each table's rows
go, and a test checks that it is complete:

* `keys_operation`, `keys_protocolsession`, `audit_decision`: `VERTEX_OPERATION_LIFE` after they end. Started reshares,
  and decisions about reshares and deletions, are kept.
* `peers_plan`, `peers_plannedkey`: `VERTEX_OPERATION_LIFE` after the request, but at least 14 days. Reshare requests
  that operators decided on are kept.
* `wallets_payment`, `wallets_versionrequest`: `VERTEX_OPERATION_LIFE` after the nonce is used, once no longer watched.
  Unsigned payments last an hour, or a week plus `VERTEX_APPROVAL_LIFE` (at least a day) if they needed approval. An
  `Idempotency-Key` expires as a whole, at least `VERTEX_OPERATION_LIFE` after its last use.
* `wallets_paymentrecord`, `wallets_paymentterm`, `wallets_paymentcursor`: after `VERTEX_OPERATION_LIFE`, but only for
  unsigned payments.
* `keys_apikey`: `VERTEX_OPERATION_LIFE` after they end, if the user created them. Others are kept to record which
  operators saw them.
* `keys_webhookdelivery`: `VERTEX_DELIVERY_LIFE` after delivery ends.
* `keys_keyshare`, `keys_partyidentity`: only if the key never got a share: after `VERTEX_UNUSED_KEY_LIFE`, or a day
  after its user deletes it.
* `reshare_reshare`, `reshare_proofchallenge`: only if the attempt failed before starting.
* `keys_sessionmessage`, `keys_consolesession`, `keys_rulecount`, `keys_rulerequest`, `peers_signingrequest`,
  `peers_awaiteddecision`: when their session, request or limit period ends.
* `wallets_paymentnote`, `audit_refusal`: within two minutes of their last use.
* `keys_countedrequest`: after 7 days.
* `reshare_bulkdeletion`, `reshare_bulkdeletionitem`: after at least 7 days, but only if no operator answered.
* `keys_message`, `peers_queuedclaim`: after 30 days, or when a claim is acknowledged.
* `peers_callerschange`, `keys_boxkey`: when replaced.
* `audit_event`, `audit_audithead`: when operators archive them.
* `keys_apiuser`, `keys_operator`, `keys_operator_groups`, `keys_operator_user_permissions`, `keys_policy`,
  `keys_policy_rules`, `keys_rule`, `keys_webhookendpoint`, `keys_recipient`, `keys_passkey`, `keys_partyname`,
  `keys_namedaddress`, `peers_peer`, `peers_activity`, `peers_peerparty`, `peers_standingapproval`, `wallets_account`,
  `peers_custodian`, `peers_custodianchallenge`: when someone deletes them or their owner. Challenges end at enrolment,
  or after at least 30 days.
* `keys_usedsid`: never, because a share must not sign twice with one session id.
* `keys_pairstate`, `keys_shareexport`, `audit_kit`, `audit_kitdrill`, `audit_segment`, `keys_lostperiod`,
  `peers_formercard`, `peers_removedpeer`, `peers_removedparty`, `keys_receipt`, `keys_statement`, `keys_peerhead`,
  `keys_erasure`, `keys_erasureclaim`, `audit_deletion`, `audit_holding`, `reshare_sharingorder`, `reshare_sharereport`,
  `reshare_responsecount`, `reshare_move`, `reshare_movedkey`, `peers_removedcustodian`, `peers_kitfile`: never, because
  they are evidence of votes, erasures, bans, copies and restores. A kit takes 18 kB per holder and custodian.
* `keys_keyaddress`, `peers_refreshtry`, `audit_siemcursor`, `keys_node`, `keys_renewal`, `keys_finishedcatchup`,
  `peers_owncard`, `keys_inbox`, `keys_secretdigest`, `keys_backupapproval`, `keys_acceptedrisk`, `keys_stop`,
  `wallets_finalizingchain`, `auth_group`, `auth_group_permissions`, `auth_permission`, `django_content_type`,
  `django_admin_log`: never. They hold at most two rows per key or party, or don't grow with use.
"""

from datetime import datetime, timedelta
from importlib import import_module
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, Model, OuterRef, Q, QuerySet

from audit.models import Decision
from keys import clock
from keys.accounts.issued import MADE_WITH
from keys.accounts.queries import lock_api_keys_of
from keys.models import ApiKey, CountedRequest, Message, Operation, ProtocolSession, RuleCount, UsedSid, WebhookDelivery
from keys.users import lock_against_releases

BATCH = 200  # maximum number of rows of each kind that one sweep deletes
MESSAGE_LIFE = timedelta(days=30)  # of mail and chat messages, sent or not
GRACE = 3600  # seconds that a rule's count of calls is kept after its period, because a call may still read it


def delete_expired() -> dict[str, int]:
    """Delete one batch of each kind of old rows, and all expired sessions at the console.

    Return the number of deleted rows by kind.
    """
    now = clock.now()
    import_module(settings.SESSION_ENGINE).SessionStore.clear_expired()
    return {
        "operations": _delete(_operations(now), order="finished_at"),
        "deliveries": _delete(_deliveries(now), order="finished_at"),
        "messages": _delete(Message.objects.filter(created_at__lt=now - MESSAGE_LIFE), order="created_at"),
        "counts": _delete(_counts(now), order="ends"),
        "counted_requests": _delete(_counted_requests(now), order="ends"),
        "decisions": _delete(_decisions(now), order="created_at"),
        "sessions": _delete_sessions(now),
        "api_keys": _delete_api_keys(now),
    }


def _operations(now: datetime) -> QuerySet[Any]:
    """Return calls that ended long ago and have no open session.

    Once they are deleted, their Idempotency-Keys can be used again.
    """
    mine = Q(operation=OuterRef("pk")) | Q(operation__parent=OuterRef("pk"))
    open_sessions = ProtocolSession.objects.filter(mine, finished_at=None)
    ended = Operation.objects.exclude(state=Operation.State.PENDING).filter(
        parent=None, finished_at__lt=now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    )
    return ended.exclude(Exists(open_sessions))


def _deliveries(now: datetime) -> QuerySet[Any]:
    """Return webhook messages whose delivery succeeded or failed long ago. Pending messages have no `finished_at`."""
    return WebhookDelivery.objects.filter(finished_at__lt=now - timedelta(seconds=settings.VERTEX_DELIVERY_LIFE))


def _counts(now: datetime) -> QuerySet[Any]:
    """Return the rows in which rules have counted calls or amounts, for periods that are over."""
    return RuleCount.objects.filter(ends__lt=int(now.timestamp()) - GRACE)


def _counted_requests(now: datetime) -> QuerySet[Any]:
    """Return the records of signing requests whose repetitions count again."""
    return CountedRequest.objects.filter(ends__lt=int(now.timestamp()))


def _decisions(now: datetime) -> QuerySet[Any]:
    """Return decisions of operators that no call can use any more. The event log keeps who decided what.

    Those about moves, deletions of old shares and waivers stay as long as the ledger, because auditors check them.
    """
    old = now - timedelta(seconds=max(settings.VERTEX_OPERATION_LIFE, settings.VERTEX_APPROVAL_LIFE))
    ended = Decision.objects.exclude(state=Decision.State.PROPOSED)
    ended = ended.exclude(kind__in=("move", "deletion", "bulk_deletion", "waive"))
    ended = ended.exclude(arguments__has_key="not_after", arguments__not_after__gte=int(now.timestamp()))
    return ended.filter(Q(decided_at=None) | Q(decided_at__lt=old), created_at__lt=old)


def _delete_sessions(now: datetime) -> int:
    """Delete sessions of signatures and exports that ended long ago.

    Keep the session ids of signatures (`UsedSid`), so that no id can be used again.
    """
    old = ProtocolSession.objects.filter(
        kind__in=("sign", "export"), finished_at__lt=now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    )
    with transaction.atomic():
        found = list(old.order_by("finished_at").values_list("pk", "kind", "share_id", "sid")[:BATCH])
        used = [UsedSid(share_id=share, sid=sid) for _, kind, share, sid in found if kind == "sign" and sid is not None]
        UsedSid.objects.bulk_create(used, ignore_conflicts=True)
        old.filter(pk__in=[pk for pk, *_ in found]).delete()
    return len(found)


def _delete_api_keys(now: datetime) -> int:
    """Delete API keys that were made with another API key, and were revoked or expired long ago.

    If key A made B, and B made C, then C counts as made with A after B is deleted. So revoking A still revokes C.
    """
    old = now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    ended = ApiKey.objects.filter(Q(revoked_at__lt=old) | Q(expires_at__lt=old), issued_to__startswith=MADE_WITH)
    pending = Operation.objects.filter(token=OuterRef("public_id"), state=Operation.State.PENDING)
    found = list(ended.exclude(Exists(pending)).order_by("created_at")[:BATCH])  # a rotation keeps such requests
    for key in found:
        with transaction.atomic():
            if key.user_id is not None:
                lock_api_keys_of(key.user_id)  # a revocation that is between A and B would miss C
            lock_against_releases(Q(pk=key.pk) | Q(issued_to=MADE_WITH + key.pk))
            # An earlier pass of this loop may have changed its maker.
            issued_to = ApiKey.objects.values_list("issued_to", flat=True).get(pk=key.pk)
            ApiKey.objects.filter(issued_to=MADE_WITH + key.pk).update(issued_to=issued_to)
            key.delete()
    return len(found)


def _delete(rows: QuerySet[Any], *, order: str) -> int:
    model: type[Model] = rows.model
    ids = list(rows.order_by(order).values_list("pk", flat=True)[:BATCH])
    # Filter `rows` again by age and state, because a failed delivery may have been queued again meanwhile.
    _, deleted = rows.filter(pk__in=ids).delete() if ids else (0, {})
    return int(deleted.get(model._meta.label, 0))
