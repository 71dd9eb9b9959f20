"""The table of calls that go upwards. Each line names a place in a lower layer, and the code that answers there."""

from typing import Any

from django.apps import AppConfig
from django.core import checks

from server.tuning import keep_loaded_objects


class NodeConfig(AppConfig):
    name = "node"

    def ready(self) -> None:
        _bind_sessions()
        _bind_tasks()
        _bind_signals()
        _bind_questions()
        _bind_decisions()
        checks.register(_check_console, checks.Tags.admin)
        keep_loaded_objects()  # the bindings have imported most modules


def _check_console(**_: Any) -> list[checks.CheckMessage]:
    """Load the console's pages and check them. Django's own check may run before the URLs have loaded any."""
    from django.contrib import admin

    admin.autodiscover()
    return admin.site.check(None)


def _bind_sessions() -> None:
    """Give each kind of session its handler."""
    from keys.exports.whole_key import ExportHandler
    from keys.keygen.handler import KeygenHandler
    from keys.keygen.importing import ImportHandler
    from keys.sessions.handler import register
    from keys.signing.handler import SignHandler
    from peers.kits.handler import KitHandler
    from peers.signing.cosigner_handler import CosignerHandler
    from peers.signing.initiator_handler import InitiatorHandler
    from reshare.protocol.handler import ReshareHandler

    signing = SignHandler(), InitiatorHandler(), CosignerHandler()
    for handler in (KeygenHandler(), ImportHandler(), ExportHandler(), ReshareHandler(), KitHandler(), *signing):
        register(handler)


def _bind_tasks() -> None:
    from keys.notifications.webhooks.events import SEND_TASK
    from keys.sessions.worker import CHECK_SHARE_TASK
    from keys.shares.backup_requests import BACKUPS_TASK
    from keys.shares.holdings import DECLARE_TASK
    from keys.tasks import send_task
    from peers.plans.waking import LATER_STEP_TASK, STEP_TASK
    from peers.signing.planning import ASK_TASK
    from peers.signing.requests import SETTLE_TASK
    from peers.tasks import ask_task, settle_task, step_task
    from reshare.backups.passes import backups_task
    from reshare.orders.wake import ADVANCE_TASK
    from reshare.tasks import advance_task, check_share_task, declare_task

    ADVANCE_TASK.bind(advance_task)
    BACKUPS_TASK.bind(backups_task)
    CHECK_SHARE_TASK.bind(check_share_task)
    DECLARE_TASK.bind(declare_task)
    SEND_TASK.bind(send_task)
    ASK_TASK.bind(ask_task)
    SETTLE_TASK.bind(settle_task)
    STEP_TASK.bind(step_task)
    LATER_STEP_TASK.bind(step_task)


def _bind_signals() -> None:
    from celery.signals import worker_ready

    from audit.signals import decision_proposed, deletion_confirmed, deletion_rejected
    from keys.notifications.webhooks.events import announce_decision
    from keys.safeguards import secret_changes
    from keys.shares import backup_requests
    from keys.signals import (
        callers_changed,
        database_restored,
        generation_changed,
        identity_renewed,
        owner_changed,
        restored_share_agreed,
        user_retired,
    )
    from keys.signing.steps import step_taken
    from node import contact_checks
    from peers import admission, backups, generations, ledger, revived
    from peers import owners as owners_of_requests
    from peers.parties import statements
    from peers.plans import waking
    from peers.renewal.switching import on_identity_renewed
    from peers.signals import peer_admitted, peer_barred
    from reshare import owners as owners_of_reshares
    from reshare.orders.attempt_orders import order_abort, order_deletion
    from reshare.services.restore_backup import order_agreement
    from reshare.signals import backups_declared, batch_finished, news_for_peers
    from vertex.contacts import process_started
    from wallets.ethereum import handover
    from wallets.history.notes import note_step

    deletion_confirmed.connect(order_deletion)
    deletion_rejected.connect(order_abort)
    decision_proposed.connect(announce_decision)
    restored_share_agreed.connect(order_agreement)
    generation_changed.connect(generations.on_generation_changed)
    generation_changed.connect(backup_requests.on_generation_changed)
    backups_declared.connect(backups.announce)
    batch_finished.connect(waking.on_batch_finished)
    news_for_peers.connect(ledger.on_news)
    callers_changed.connect(statements.on_callers_changed)
    database_restored.connect(revived.on_database_restored)
    owner_changed.connect(owners_of_requests.on_owner_changed)
    owner_changed.connect(owners_of_reshares.on_owner_changed)
    owner_changed.connect(handover.on_owner_changed)
    user_retired.connect(owners_of_requests.on_user_retired)
    identity_renewed.connect(on_identity_renewed)
    step_taken.connect(note_step)
    process_started.connect(contact_checks.watch_parts)
    process_started.connect(secret_changes.on_process_started)
    worker_ready.connect(contact_checks.start_in_worker)
    peer_admitted.connect(admission.peer_admitted)
    peer_barred.connect(admission.peer_barred)


def _bind_questions() -> None:
    """Register the functions from which a lower layer gets facts, names and warnings."""
    from audit import names, peer_names, prospects, selectors
    from keys.names import generation_names
    from keys.names import names as key_names
    from keys.policies import callers, changes, statements
    from peers import as_callers, former_names, revived
    from peers.kits import custodians
    from peers.names import PeerDirectory
    from peers.plans import accounts, progress, terms
    from peers.selectors import subject_names
    from reshare.history.event_search import events_of_attempt
    from reshare.ledger.prospects import of_calls, of_deletions, of_moves, of_reshare_calls
    from reshare.ledger.selectors import names as holding_names
    from reshare.names import names as reshare_names
    from reshare.services import move_keys
    from wallets.ethereum import handover
    from wallets.ethereum.payments import approvals, states
    from wallets.history.notes import has_other_version

    changes.register_promise(terms.awaited_keys)
    accounts.register(handover.RegisteredAccounts())
    callers.register(as_callers.lock_named)
    peer_names.register(PeerDirectory())
    selectors.register_attempt_search(events_of_attempt)
    move_keys.register(former_names.plan_of_move)
    statements.register_history(has_other_version)
    revived.register(approvals.still_awaited)

    names.register(key_names)
    names.register(holding_names)
    names.register(reshare_names)
    names.register(subject_names)
    names.register(custodians.subject_names)
    names.register(progress.plan_names)
    names.register(states.names)
    names.register(generation_names)

    prospects.register("deletion", of_deletions)
    prospects.register("move", of_moves)
    prospects.register("move", handover.unmined_in_moves)
    prospects.register("reshare", of_reshare_calls)
    prospects.register("delete", of_calls)


def _bind_decisions() -> None:
    from audit.services import register
    from keys.accounts.operators import OperatorGroups, RemovePasskeys
    from keys.address_book.decimals import TokenDecimals
    from keys.exports.backup_decision import ShareBackup
    from keys.exports.reactivation import LetAct
    from keys.policies.attaching import PolicyOfKey, PolicyOfUser
    from keys.policies.call_decisions import CALLS
    from keys.policies.editing import RemoveRule
    from keys.policies.owners import OwnerOfKey
    from keys.policies.schedules import ChangeSchedule
    from keys.safeguards.stopping import StartDecision
    from keys.shares.bans import LiftBans
    from keys.users import NewApiKey
    from peers.kits.custodians import EnrolCustodian
    from peers.kits.decision import MakeKit
    from peers.plans.decisions import NewKey, PlannedMove
    from peers.renewal.orders import SwitchCard
    from peers.services.accepting import AcceptPeer, AcceptPeers
    from peers.services.suspending import ResumePeer, ResumeReceipts
    from reshare.backups.decisions import APPROVE_BACKUPS, DELETE_FILES
    from reshare.ledger.decisions import DESTROYED
    from reshare.ledger.keystore_copies import KEYSTORE_UNCOPIED
    from reshare.ledger.losses import FOUND, LOST
    from reshare.ledger.unrecoverable import ACCEPT_UNRECOVERABLE
    from reshare.ledger.write_offs import REFUSED, STOLEN
    from reshare.orders.attempt_orders import DeleteOldShare
    from reshare.orders.backups_decision import BackupsDestroyed
    from reshare.orders.bulk_decision import DeleteShares
    from reshare.orders.decisions import CHOICES
    from reshare.orders.rescue import Rescue
    from wallets.ethereum.payments import orders

    shares = DeleteOldShare(), DeleteShares(), LiftBans(), LetAct(), ShareBackup(), Rescue()
    backups = APPROVE_BACKUPS, DELETE_FILES, ACCEPT_UNRECOVERABLE
    access = StartDecision(), NewApiKey(), OwnerOfKey(), OperatorGroups(), RemovePasskeys()
    policies = *CALLS, PolicyOfKey(), PolicyOfUser(), RemoveRule(), ChangeSchedule(), TokenDecimals()
    reshares = *CHOICES.values(), PlannedMove(), BackupsDestroyed()
    ledger = DESTROYED, LOST, FOUND, STOLEN, REFUSED, KEYSTORE_UNCOPIED
    peers = AcceptPeer(), AcceptPeers(), ResumePeer(), ResumeReceipts(), SwitchCard()
    plans = NewKey(), MakeKit(), EnrolCustodian()
    for decision_kind in (*shares, *backups, *access, *policies, *reshares, *ledger, *peers, *plans, *orders.KINDS):
        register(decision_kind)
