"""A call for each audit event that a service records.

Each function prepares the data for one call and returns the call. `CALLS` lists them by the event's type.
"""

from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import pytest
from django.conf import settings as configured
from django.core.management import call_command
from django.db import transaction
from django.db.models import F
from django.test import Client, override_settings
from django.urls import reverse
from django.utils import timezone
from pytest_django import Settings

from audit import services as audit
from audit import signals
from audit.heads import PublicKey
from audit.models import Decision, Deletion, Holding, SiemCursor
from audit.services import adopt_siem
from keys import users, vertex_identity
from keys.accounts import operators
from keys.accounts.sessions import session_end
from keys.calls.sealed_secrets import AnswerKey
from keys.exports import backup, whole_key
from keys.keygen import create
from keys.keygen import handler as keygen
from keys.models import (
    ApiKey,
    ConsoleSession,
    KeyShare,
    Operation,
    PairState,
    ProtocolSession,
    SecretDigest,
    Statement,
)
from keys.names import party_name
from keys.receipts import audit_heads, receipts
from keys.receipts.storage_proofs import prove_possession
from keys.safeguards import host_changes, secret_changes, stopping
from keys.sessions import services as sessions
from keys.sessions import start
from keys.sessions.attendance import missing_parties_error
from keys.sessions.lease import Lease
from keys.sessions.rooms import Room
from keys.shares.copies import declare_copy, declare_destroyed, declare_unerased
from keys.shares.kits import record_kit
from keys.shares.storage import journal_entry
from keys.shares.thefts import record_own_theft
from keys.signing import handler as sign_handler
from mpc.errors import Abort, Blame
from mpc.identity import encode_keygen_id
from mpc.protocol import Release
from mpc.shares import UncheckedShare
from mpc.sign import Signature
from mpc.wire import decode
from reshare.engine import missing_shares
from reshare.ledger.kits import add_drills
from reshare.models import BulkDeletion, Move, Reshare, ShareReport
from reshare.orders import moves
from reshare.orders.bulk_decision import DeleteShares
from reshare.possession import reports
from reshare.possession.messages import Report, ShareState
from reshare.protocol.attempts import store_attempt
from reshare.services import clean_up, reconcile, recover_shares
from reshare.services.decommission import decommission
from reshare.services.delete_share import delete_request
from reshare.services.receive_receipts import Bundle, receive
from reshare.services.restore_backup import restore
from tests.audit.shown import ready_deletion
from tests.decided import PERMIT, SIGNING
from tests.keys.accounts.authenticator import Authenticator
from tests.mpc.kits import kit
from tests.mpc.simulator import identity, key
from tests.peers.acts import PEER_CHANGES
from tests.peers.plans.acts import PLAN_CHANGES
from tests.reshare.acts_of_policies import POLICY_CALLS
from tests.reshare.attempts import OLD, Attempt, new_share, old_quorum, old_share, public
from tests.reshare.full_disk import PASSWORD, Act, new_operator, new_user
from tests.reshare.ledger.kits import certificate, drills


def operation(**arguments: Any) -> Operation:
    deadline = timezone.now() + timedelta(seconds=60)
    return Operation.objects.create(
        user=new_user(), caller="admin", action="test", deadline=deadline, arguments=arguments
    )


def api_key_created() -> Act:
    someone = new_user()
    caller = ApiKey.objects.create(user=someone, public_id="0" * 16, digest=bytes(32)).public_id
    return lambda: users.api_key_create(user_id=someone.id, actor=f"user:{someone.id}", caller=caller)


def operator_token_created() -> Act:
    someone = new_operator()
    return lambda: users.operator_token_create(operator=someone, actor="admin")


def api_key_revoked() -> Act:
    _, token = users.user_create(name="x", owner=None, actor="admin")
    return lambda: users.api_key_revoke(api_key=token, actor="admin")


def user_deleted() -> Act:
    someone, _ = users.user_create(name="x", owner=None, actor="admin")
    return lambda: users.user_delete(user_id=someone.id, actor="admin")


def operator_ensured() -> Act:
    operators.groups_ensure()
    entry = operators.OperatorEntry(username="somebody", password=PASSWORD, groups=["viewer"])
    return lambda: operators.operator_ensure(entry=entry, actor="admin")


def operator_disabled() -> Act:
    someone = new_operator("viewer")
    return lambda: operators.operator_disable(someone, actor="admin")


def password_changed() -> Act:
    someone = new_operator()
    return lambda: operators.password_changed(someone)


def session_ended() -> Act:
    new_operator()
    assert Client().login(username="approver", password=PASSWORD)
    return lambda: session_end(ConsoleSession.objects.get(), actor="admin")


def logged_out() -> Act:
    new_operator()
    client = Client()
    assert client.login(username="approver", password=PASSWORD)
    return client.logout


def key_created() -> Act:
    call = operation(scheme="ecdsa")
    return lambda: create.key_create(operation_id=call.id)


def key_renamed() -> Act:
    old_quorum()
    share = old_share("a")
    return lambda: create.key_rename(share=share, name="x", actor="admin")


def party_named() -> Act:
    return lambda: party_name(keygen_id=encode_keygen_id(public("b")), name="custodian B", actor="admin")


def session(kind: str, share: KeyShare, **fields: Any) -> ProtocolSession:
    settled: dict[str, Any] = {"state": "running", "params": SIGNING, "room": "r"}
    settled |= {"kind": kind, "share": share, "deadline": timezone.now() + timedelta(minutes=1)}
    return ProtocolSession.objects.create(**settled | fields)


def session_requested() -> Act:
    share = new_share()
    party = start.Participant(share.user, share.id, share.scheme, Room("r", None, timezone.now()), None, "admin")
    spec = start.SessionSpec(kind="sign", params={}, min_size=2, max_size=3, events=[{}])
    return lambda: start.open_session(party, spec)


def siem_removed() -> Act:
    SiemCursor.objects.create(id=SiemCursor.ONLY, destination="0" * 64)
    return adopt_siem


def session_failed() -> Act:
    running = session("keygen", new_share(), state="ready", operation=operation())
    error = missing_parties_error(running)
    return lambda: sessions.session_fail(session_id=running.id, error=error, actor="system")


def share_quarantined() -> Act:
    share = new_share()
    result = key(OLD, 2)[public("a")]
    KeyShare.objects.filter(id=share.id).update(state="created", gid=None, sealed_share=None, data_key=None)
    running = session("keygen", KeyShare.objects.get(id=share.id))
    return lambda: keygen.KeygenHandler().finish(running, Lease(running.id, 0), result)


def share_active() -> Act:
    old_quorum()
    results = key(OLD, 2)
    first = results[public("a")]
    receipts.store_statement(subject=first.sid, digest=first.digest, preimage=first.preimage)
    for name in OLD:
        proof = {"proof": prove_possession(results[public(name)].share, first.digest)}
        about = {"subject": first.sid, "gid": first.gid, "k": 0, "digest": first.digest}
        receipt = receipts.issue(identity(name), kind=receipts.STORED, **about, body=proof)
        receipts.store(receipt, receipts.parse(receipt))
    KeyShare.objects.filter(id=old_share("a").id).update(state="quarantined")
    share, call = old_share("a"), operation()
    return lambda: keygen.keygen_advance(share=share, sid=first.sid, operation_id=call.id)


def sign_released() -> Act:
    running = session("sign", new_share())
    return lambda: sign_handler.release(running, Lease(running.id, 0), Release(bytes(32), ()))


def sign_done() -> Act:
    running = session("sign", new_share(), operation=operation())
    return lambda: sign_handler.SignHandler().finish(running, Lease(running.id, 0), Signature(1, 1, 0))


def key_exported() -> Act:
    params = {"recipient": public("b").hex(), "caller": "admin", "permit": PERMIT}
    running = session("export", new_share(), params=params)
    return lambda: whole_key.mark_exported(running, Lease(running.id, 0))


def export_done() -> Act:
    running = session("export", new_share(), operation=operation())
    return lambda: whole_key.ExportHandler().finish(running, Lease(running.id, 0), None)


def share_exported() -> Act:
    call = operation(key_id=str(new_share().id), answer_to=AnswerKey().public.hex(), permit=PERMIT)

    def exported() -> None:
        with override_settings(VERTEX_BACKUP="plaintext"):
            backup.backup_export(str(call.id))

    return exported


def copy_destroyed() -> Act:
    declare_copy(share := new_share(), "backup")
    return lambda: declare_destroyed(share.identity, Holding.objects.get(), at=share.created_at)


def kit_drilled() -> Act:
    record_kit(certificate(kit()))
    return lambda: add_drills(drills(kit(), 1), actor="admin")


def share_restored() -> Act:
    call, share = operation(scheme="ecdsa"), key("AB", 2)[identity("A").public].share
    unchecked = decode(UncheckedShare, share.encode())
    content = backup.Content(identity=identity("A").reveal(), generation=1, made_at=1, banned=(), share=unchecked)
    return lambda: restore(operation=call, content=content, share=share)


def request_not_signed() -> Act:
    params = {"items": [{"digest": "11" * 32, "path": []}]}
    running = session("sign", new_share(), operation=operation(), params=params)
    return lambda: sign_handler.SignHandler().finish(running, Lease(running.id, 0), (Abort("it was not asked for"),))


def pair_banned() -> Act:
    running = session("sign", new_share())
    return lambda: sign_handler.SignHandler().record_bans(running, Blame({public("b")}, "a check failed", ban=True))


def decision_proposed() -> Act:
    new_operator()
    deletion, answer = ready_deletion(), audit.OperatorAnswer("operator:approver", "x")
    return lambda: audit.decide(kind="deletion", subject=str(deletion.id), answer=answer)


def deletion_confirmed() -> Act:
    deletion = ready_deletion()
    return lambda: audit.deletion_confirm(deletion_id=deletion.id, actor="system", reason="x")


def deletion_rejected() -> Act:
    new_operator()
    deletion = ready_deletion()
    return lambda: audit.deletion_reject(deletion_id=deletion.id, actor="operator:approver", reason="x")


def password_refused() -> Act:
    new_operator()
    deletion = ready_deletion()
    client = Client()
    assert client.login(username="approver", password=PASSWORD)
    form = {"statement_hash": "00" * 32, "decision": "confirm", "reason": "x", "password": "a wrong one"}
    return lambda: client.post(reverse("admin:audit_deletion_change", args=[deletion.pk]), form)


def passkey_refused() -> Act:
    someone, deletion = new_operator(), ready_deletion()
    client = Client()
    assert client.login(username="approver", password=PASSWORD)
    operators.passkey_add(someone, name="laptop", credential=Authenticator().credential)
    form = {"statement_hash": "00" * 32, "decision": "confirm", "reason": "x", "passkey": "{}", "nonce": "x"}
    return lambda: client.post(reverse("admin:audit_deletion_change", args=[deletion.pk]), form)


def passkey_registered() -> Act:
    someone, credential = new_operator(), Authenticator().credential
    return lambda: operators.passkey_add(someone, name="laptop", credential=credential)


def passkey_removed() -> Act:
    passkey = operators.passkey_add(new_operator(), name="laptop", credential=Authenticator().credential)
    return lambda: operators.passkey_remove(passkey, actor="admin")


def vertex_stopped() -> Act:
    return lambda: stopping.stop(actor="admin", reason="x")


def vertex_started() -> Act:
    stopping.stop(actor="admin", reason="x")
    taken = Decision(decided_by="operator:approver")
    return transaction.atomic(lambda: stopping.StartDecision().carry_out(taken))


def confirmation(attempt: Attempt) -> bytes:
    about = {"subject": attempt.rid, "gid": attempt.hello.gid, "k": attempt.hello.k}
    return receipts.issue(identity("a"), kind="CONFIRMED", **about, digest=attempt.result("a").digest)


def begun_attempt() -> Attempt:
    old_quorum()
    attempt = Attempt()
    attempt.begin()
    attempt.end_protocol()
    return attempt


def receipts_received() -> Act:
    attempt = begun_attempt()
    bundle = Bundle([confirmation(attempt)], attempt.result("a").preimage)
    return lambda: receive(rid=attempt.rid, bundle=bundle, actor="admin")


def receipts_refused() -> Act:
    attempt = begun_attempt()
    bundle = Bundle([confirmation(attempt), b"garbage"], None)
    return lambda: receive(rid=attempt.rid, bundle=bundle, actor="admin")


def log_sealed() -> Act:
    node = vertex_identity.ensure_node()
    vertex_identity.sign_audit_head()
    key, folder = PublicKey.from_pem(node.public_pem.encode()), Path(mkdtemp())
    return lambda: audit.seal(directory=folder, before=timezone.now() + timedelta(days=1), key=key)


def key_expired() -> Act:
    call = operation(scheme="ecdsa")
    create.key_create(operation_id=call.id)
    KeyShare.objects.update(created_at=timezone.now() - timedelta(seconds=configured.VERTEX_UNUSED_KEY_LIFE + 1))
    return clean_up.request_clean_up


def reshare_told() -> Act:
    attempt = begun_attempt()
    Reshare.objects.all().delete()
    Statement.objects.all().delete()
    bundle = Bundle([confirmation(attempt)], attempt.result("a").preimage)
    return lambda: receive(rid=attempt.rid, bundle=bundle, actor="admin")


def reshare_began() -> Act:
    attempt = begun_attempt()
    row = attempt.row("a")
    unwritten: dict[str, Any] = {"rid": None, "run": "", "state": "waiting"}
    Reshare.objects.filter(id=row.id).update(**unwritten)
    running = session("reshare", old_share("a"))
    Reshare.objects.filter(id=row.id).update(session=running)
    running.params |= {"store_by": 120, "vote_by": 600_000}
    return lambda: store_attempt(running, Lease(running.id, 0), attempt.hello, run=Reshare.Run.HELLO)


def journal_record() -> dict[str, Any]:
    share = new_share()
    record = journal_entry(share)
    assert record is not None
    PairState.objects.all().delete()
    KeyShare.objects.filter(id=share.id).delete()
    return record


def row_restored() -> Act:
    record = journal_record()
    return lambda: reconcile._restore_row(record)


def not_restored() -> Act:
    record = journal_record() | {"identity": "00" * 32}
    return lambda: reconcile._restore_row(record)


def key_missing() -> Act:
    share = new_share()
    return lambda: missing_shares._record_missing(share)


def reported(*states: ShareState) -> Act:
    """Store a holder's reports with these states, and return the call that stores the last one."""
    *earlier, last = (Report(public("a"), bytes(32), serial, state) for serial, state in enumerate(states))
    for report in earlier:
        reports.store(report, None)
    ShareReport.objects.update(missing_at=F("missing_at") - reports.MISSING_FOR)
    return transaction.atomic(lambda: reports.store(last, None))


def share_found() -> Act:
    share = new_share()
    return lambda: recover_shares._record_found(share, was=share.state)


def deletion_asked() -> Act:
    old_quorum()
    only_made: dict[str, Any] = {"state": "created", "gid": None, "sealed_share": None, "data_key": None}
    KeyShare.objects.filter(id=old_share("a").id).update(**only_made)
    share = KeyShare.objects.get(state="created")
    mine = share.user
    call = Operation.objects.create(
        user=mine, caller=f"user:{mine.id}", action="test", deadline=timezone.now() + timedelta(seconds=60)
    )
    return lambda: delete_request(user=mine, operation=call, key_id=share.id, scheme=share.scheme)


def identity_destroyed() -> Act:
    share = new_share()
    gone: dict[str, Any] = {"state": KeyShare.State.ERASED, "sealed_share": None, "data_key": None}
    KeyShare.objects.filter(id=share.id).update(**gone, erased_at=timezone.now())
    return lambda: decommission(key_id=share.id, actor="admin", abandon=True)


def keystore_rotated() -> Act:
    vertex_identity.ensure_node()
    key_created()()
    old, new = configured.VERTEX_MASTER_KEY, bytes(range(32)).hex()
    opening = override_settings(VERTEX_MASTER_KEY=new, VERTEX_MASTER_KEY_OTHER=old)

    def rotate() -> None:
        with opening:
            call_command("keystore_rotate", verbosity=0)

    return rotate


def replaced_log() -> Act:
    body = {audit_heads.RESTORED_FIELD: [1, bytes(32), 1, bytes(8)]}
    about = {"subject": bytes(32), "gid": bytes(32), "k": 0, "digest": b""}
    receipt = receipts.issue(identity("a"), kind=receipts.DELETED, **about, body=body)
    receipts.store(receipt, receipts.parse(receipt))
    return audit_heads.compare_heads


def head_conflict() -> Act:
    for number, seq in ((1, 9), (2, 5)):
        body = {audit_heads.FIELD: [seq, bytes(32), number]}
        about = {"subject": bytes(32), "gid": bytes(32), "k": 0, "digest": b""}
        receipt = receipts.issue(identity("a"), kind=receipts.DELETED, **about, body=body)
        receipts.store(receipt, receipts.parse(receipt))
    return audit_heads.compare_heads


def share_disputed() -> Act:
    share = new_share()
    return lambda: declare_unerased(share)


def share_stolen() -> Act:
    share = new_share()
    return lambda: record_own_theft(share, actor="admin")


def deletion_withdrawn() -> Act:
    deletion_confirmed()()
    return transaction.atomic(lambda: audit.deletion_withdraw(deletion=Deletion.objects.get(), actor="admin"))


def secret_changed() -> Act:
    secret_changes.check_secrets_of("web")
    SecretDigest.objects.update(digest=b"another")
    return lambda: secret_changes.check_secrets_of("web")


def move_paused() -> Act:
    move = Move.objects.create(user=new_user(), state=Move.State.APPROVED)
    return lambda: moves.pause(move, actor="admin")


def bulk_deletion_cancelled() -> Act:
    subject = str(BulkDeletion.objects.create(change={}).id)
    return transaction.atomic(lambda: DeleteShares().reject(subject, audit.OperatorAnswer("admin", "no")))


CALLS: dict[str, Callable[[], Act]] = {
    "user.created": lambda: lambda: users.user_create(name="x", owner=None, actor="admin"),
    "api_key.created": api_key_created,
    "operator_token.created": operator_token_created,
    "api_key.revoked": api_key_revoked,
    "user.deleted": user_deleted,
    "operator.ensured": operator_ensured,
    "operator.disabled": operator_disabled,
    "operator.logged_out": logged_out,
    "operator.password_changed": password_changed,
    "operator.session_ended": session_ended,
    "node.created": lambda: vertex_identity.ensure_node,
    "key.created": key_created,
    "key.renamed": key_renamed,
    "party.named": party_named,
    "sign.requested": session_requested,
    "keygen.failed": session_failed,
    "share.quarantined": share_quarantined,
    "share.active": share_active,
    "sign.released": sign_released,
    "sign.done": sign_done,
    "holding.declared": share_exported,
    "holding.destroyed": copy_destroyed,
    "holding.disputed": share_disputed,
    "holding.stolen": share_stolen,
    "kit.recorded": lambda: lambda: record_kit(certificate(kit())),
    "kit.drilled": kit_drilled,
    "key.exported": key_exported,
    "export.done": export_done,
    "share.exported": share_exported,
    "share.restored": share_restored,
    "sign.failed": request_not_signed,
    "pair.banned": pair_banned,
    "decision.proposed": decision_proposed,
    "deletion.confirmed": deletion_confirmed,
    "deletion.rejected": deletion_rejected,
    "deletion.withdrawn": deletion_withdrawn,
    "vertex.stopped": vertex_stopped,
    "vertex.started": vertex_started,
    "settings.changed": lambda: host_changes.check_settings,
    "secret.changed": secret_changed,
    "siem.removed": siem_removed,
    "decision.password_refused": password_refused,
    "decision.passkey_refused": passkey_refused,
    "passkey.registered": passkey_registered,
    "passkey.removed": passkey_removed,
    "receipts.received": receipts_received,
    "receipts.refused": receipts_refused,
    "reshare.told": reshare_told,
    "reshare.began": reshare_began,
    "share.row_restored": row_restored,
    "share.not_restored": not_restored,
    "share.key_missing": key_missing,
    "share.found": share_found,
    "holder.share_missing": lambda: reported(ShareState.MISSING),
    "holder.share_found": lambda: reported(ShareState.MISSING, ShareState.READY),
    "audit.head_conflict": head_conflict,
    "audit.log_replaced": replaced_log,
    "share.deletion_asked": deletion_asked,
    "identity.destroyed": identity_destroyed,
    "keystore.rotated": keystore_rotated,
    "audit.sealed": log_sealed,
    "key.expired": key_expired,
    "move.paused": move_paused,
    "bulk_deletion.cancelled": bulk_deletion_cancelled,
    **POLICY_CALLS,
    **PEER_CHANGES,
    **PLAN_CHANGES,
}
# These calls change the keystore before they record their event. That is safe. A ban or a decommission only destroys
# keys that must not be used any more. A stored share is found again when the call is repeated.
KEYSTORE_GOES_AHEAD = {"pair.banned", "share.quarantined", "identity.destroyed"}


@pytest.fixture
def isolated(
    db: None, settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    settings.VERTEX_TWO_PERSON = True
    for signal in (signals.deletion_confirmed, signals.deletion_rejected):
        monkeypatch.setattr(signal, "receivers", [])
        signal.sender_receivers_cache.clear()


TESTED_ELSEWHERE = {
    *("erasure.root_key_rotated", "keystore.tpm_disabled", "keystore.tpm_enabled"),  # see tests/tpm/test_facts.py
    *("erasure.memory_cleared", "erasure.memory_uncleared"),  # tested in tests/keys/erasures/test_memory.py
    "authority.refused",  # tested in tests/keys/views/test_refusals.py
    "database.restored",  # tested in test_lost_periods.py
    # Recorded in the transaction of reshare.alarms. See tests/reshare/ledger/test_losses.py.
    "reshare.lost",
    "reshare.found",
    "share.suspension_lifted",  # tested in test_equivocation.py
    "audit.cut",  # tested in test_audit_heads.py
    "share.key_returned",  # tested in tests/reshare/ledger/test_absent_keys.py
    # The tests here require that no table changes, but Django stores the time of a login before the event is written.
    # So tests/keys/accounts/test_logins.py tests these events.
    "operator.logged_in",
    "operator.emergency_login",
    "operator.login_failed",
}
# Nothing records these types any more, but stored events have them.
ONLY_STORED = {
    *("approval.asked", "approval.approved", "approval.denied", "approval.used"),
    *("deletion.proposed", "deletion.password_refused", "party.downgraded", "reshare.drop_row"),
}
