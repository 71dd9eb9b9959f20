"""The models of the app `peers`."""

from peers.models.schedule import RefreshTry
from peers.models.peers import Activity, CallersChange, OwnCard, Peer, PeerParty
from peers.models.plans import Plan, PlannedKey, StandingApproval
from peers.models.requests import AwaitedDecision, SigningRequest

__all__ = [
    "Activity",
    "AwaitedDecision",
    "CallersChange",
    "OwnCard",
    "Peer",
    "PeerParty",
    "Plan",
    "PlannedKey",
    "RefreshTry",
    "SigningRequest",
    "StandingApproval",
]
