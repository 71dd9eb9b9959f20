"""Models for users, key shares and protocol sessions, with the constraints that keep them consistent."""

from keys.models.addresses import NamedAddress
from keys.models.backups import AcceptedRisk, BackupApproval
from keys.models.boxes import BoxKey
from keys.models.catch_up import FinishedCatchUp
from keys.models.erasures import Erasure, ErasureClaim
from keys.models.heads import PeerHead
from keys.models.messages import Message, Recipient
from keys.models.node import Inbox, LostPeriod, Node, PartyName, Renewal, SecretDigest, Stop
from keys.models.own_addresses import KeyAddress
from keys.models.people import ApiKey, ApiUser, ConsoleSession, Operator, Passkey
from keys.models.policies import CountedRequest, Policy, Rule, RuleCount, RuleRequest
from keys.models.receipts import Receipt, Statement
from keys.models.sessions import Operation, ProtocolSession, SessionMessage, UsedSid
from keys.models.shares import Key, KeyShare, PairState, PartyIdentity, Scheme, ShareExport, key_title
from keys.models.webhooks import WebhookDelivery, WebhookEndpoint

__all__ = [
    "AcceptedRisk",
    "ApiKey",
    "ApiUser",
    "BackupApproval",
    "BoxKey",
    "ConsoleSession",
    "CountedRequest",
    "Erasure",
    "ErasureClaim",
    "FinishedCatchUp",
    "Inbox",
    "Key",
    "KeyAddress",
    "KeyShare",
    "LostPeriod",
    "Message",
    "NamedAddress",
    "Node",
    "Operation",
    "Operator",
    "PairState",
    "PartyIdentity",
    "PartyName",
    "Passkey",
    "PeerHead",
    "Policy",
    "ProtocolSession",
    "Receipt",
    "Recipient",
    "Renewal",
    "Rule",
    "RuleCount",
    "RuleRequest",
    "Scheme",
    "SecretDigest",
    "SessionMessage",
    "ShareExport",
    "Statement",
    "Stop",
    "UsedSid",
    "WebhookDelivery",
    "WebhookEndpoint",
    "key_title",
]
