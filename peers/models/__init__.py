"""The models of the app `peers`."""

from peers.models.peers import Activity, OwnCard, Peer, PeerParty
from peers.models.requests import AwaitedDecision, SigningRequest

__all__ = ["Activity", "AwaitedDecision", "OwnCard", "Peer", "PeerParty", "SigningRequest"]
