"""The console's pages for the models of `keys`."""

from django.contrib import admin
from django.contrib.auth.models import Group

from audit.console import summaries
from keys.console.payments import payment_summary
from keys.console.people import ApiKeyAdmin, ApiUserAdmin, OperatorAdmin
from keys.console.policies import PolicyAdmin, RuleAdmin
from keys.console.sessions import ProtocolSessionAdmin
from keys.console.shares import KeyShareAdmin
from keys.console.stopping import StopAdmin
from keys.console.webhooks import WebhookDeliveryAdmin, WebhookEndpointAdmin

__all__ = [
    "ApiKeyAdmin",
    "ApiUserAdmin",
    "KeyShareAdmin",
    "OperatorAdmin",
    "PolicyAdmin",
    "ProtocolSessionAdmin",
    "RuleAdmin",
    "StopAdmin",
    "WebhookDeliveryAdmin",
    "WebhookEndpointAdmin",
]

summaries.register(payment_summary)

# Hide Django's page of groups, because only keys.accounts.operators defines their permissions.
admin.site.unregister(Group)
