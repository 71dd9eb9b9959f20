"""Database models for peers, signing requests, plans, recovery kits and refresh schedules."""

from peers.models.kits import Custodian, CustodianChallenge, KitFile, RemovedCustodian
from peers.models.peers import (
    Activity,
    CallersChange,
    FormerCard,
    OwnCard,
    Peer,
    PeerParty,
    QueuedClaim,
    RemovedParty,
    RemovedPeer,
)
from peers.models.plans import Plan, PlannedKey, StandingApproval
from peers.models.requests import AwaitedDecision, SigningRequest
from peers.models.schedule import RefreshTry

__all__ = [
    "Activity",
    "AwaitedDecision",
    "CallersChange",
    "Custodian",
    "CustodianChallenge",
    "FormerCard",
    "KitFile",
    "OwnCard",
    "Peer",
    "PeerParty",
    "Plan",
    "PlannedKey",
    "QueuedClaim",
    "RefreshTry",
    "RemovedCustodian",
    "RemovedParty",
    "RemovedPeer",
    "SigningRequest",
    "StandingApproval",
]
