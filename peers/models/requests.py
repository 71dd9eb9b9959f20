"""Requests for signatures that are open between this vertex and its peers."""

from django.db import models

from keys.models import KeyShare, Operation
from keys.sessions.params import SigningItem
from peers.models.peers import Peer


class SigningRequest(models.Model):
    """A request of a user that this vertex has to get signed. The row is deleted when the request ends.

    A request is in one attempt at a time. If it is in none, it waits for `due_at`, or for a free place.
    """

    operation = models.OneToOneField(Operation, primary_key=True, on_delete=models.CASCADE, related_name="+")
    share = models.ForeignKey(KeyShare, on_delete=models.PROTECT, related_name="+", db_index=False)
    item: "models.JSONField[SigningItem, SigningItem]" = models.JSONField()  # the parameters for a signing session
    signers = models.JSONField(null=True)  # the names of the peers that the caller allows, or null for all
    may_wait = models.BooleanField()  # whether the request stays open while operators must approve it
    deadline = models.DateTimeField()
    decision = models.UUIDField(null=True)  # the decision of this vertex's operators for which the request waits
    history = models.JSONField(default=dict)  # a `peers.signing.history.History`
    attempt = models.UUIDField(null=True, db_index=True)  # also the name of the attempt's room, if it has one
    due_at = models.DateTimeField(null=True)  # null while a session has the request
    began_at = models.DateTimeField(null=True)  # when the attempt began
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["share", "due_at"], name="request_of_share")]


class AwaitedDecision(models.Model):
    """A decision of this vertex's operators for which a peer waits. The peer gets letters once it has been made."""

    decision = models.UUIDField(primary_key=True)
    peer = models.ForeignKey(Peer, on_delete=models.CASCADE, related_name="+")
    relay = models.CharField(max_length=300)  # the relay through which the peer has asked
    until = models.DateTimeField()
    notices = models.PositiveSmallIntegerField(default=0)  # the number of letters that the peer has not answered
    notice_at = models.DateTimeField()  # the earliest time for the next letter

    class Meta:
        default_permissions = ()
