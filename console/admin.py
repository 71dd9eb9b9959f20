"""The pages of models, which Django's admin finds through this module."""

from django.contrib import admin
from django.contrib.auth.models import Group

from audit.services import DeleteShare
from console.pages.addresses import NamedAddressAdmin
from console.pages.backups import BackupPage, RescuePage
from console.pages.bulk_deletions import BulkDeletionPage
from console.pages.custodians import CustodianAdmin
from console.pages.decisions import PAGES, DecisionAdmin
from console.pages.deletion_page import DeletionPage
from console.pages.deletions import DeletionAdmin
from console.pages.holds import OldBackupsPage
from console.pages.keystore_copies import UncopiedPage
from console.pages.kit_decision import KitPage
from console.pages.log import AuditHeadAdmin, EventAdmin, SegmentAdmin
from console.pages.moves import MoveAdmin
from console.pages.peers import PeerAdmin
from console.pages.people import ApiKeyAdmin, ApiUserAdmin, OperatorAdmin
from console.pages.plans import PlanAdmin
from console.pages.policies import PolicyAdmin
from console.pages.recipients import RecipientAdmin
from console.pages.reshare_approvals import ReshareApprovalPage
from console.pages.reshares import ReshareAdmin
from console.pages.rules import RuleAdmin
from console.pages.sessions import ProtocolSessionAdmin
from console.pages.shares import KeyShareAdmin
from console.pages.stopping import StopAdmin
from console.pages.terms import TermsPage
from console.pages.webhooks import WebhookDeliveryAdmin, WebhookEndpointAdmin
from console.summaries import register_summarisers
from keys.exports.backup_decision import ShareBackup
from keys.policies.call_decisions import ReshareKey
from peers.kits.decision import MakeKit
from peers.plans.decisions import NewKey, PlannedMove
from reshare.ledger.keystore_copies import KeystoreUncopied
from reshare.orders.backups_decision import BackupsDestroyed
from reshare.orders.bulk_decision import DeleteShares
from reshare.orders.rescue import Rescue

__all__ = [
    "ApiKeyAdmin",
    "ApiUserAdmin",
    "AuditHeadAdmin",
    "CustodianAdmin",
    "DecisionAdmin",
    "DeletionAdmin",
    "EventAdmin",
    "KeyShareAdmin",
    "MoveAdmin",
    "NamedAddressAdmin",
    "OperatorAdmin",
    "PeerAdmin",
    "PlanAdmin",
    "PolicyAdmin",
    "ProtocolSessionAdmin",
    "RecipientAdmin",
    "ReshareAdmin",
    "RuleAdmin",
    "SegmentAdmin",
    "StopAdmin",
    "WebhookDeliveryAdmin",
    "WebhookEndpointAdmin",
]

register_summarisers()
PAGES.update({NewKey.name: TermsPage, PlannedMove.name: TermsPage, MakeKit.name: KitPage, ShareBackup.name: BackupPage})
PAGES.update(
    {DeleteShare.name: DeletionPage, DeleteShares.name: BulkDeletionPage, BackupsDestroyed.name: OldBackupsPage}
)
PAGES.update({Rescue.name: RescuePage, ReshareKey.name: ReshareApprovalPage, KeystoreUncopied.name: UncopiedPage})

# Hide Django's page of groups, because only keys.accounts.operators defines their permissions.
admin.site.unregister(Group)
