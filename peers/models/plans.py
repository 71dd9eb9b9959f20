"""Plans, their keys, and standing approvals of new keys.

References to calls and shares have no constraint, so a plan can outlive them.
"""

import uuid

from django.db import models
from django.db.models import Q

from keys.models import ApiUser, KeyShare, Operation, Policy
from peers.models.peers import Peer
from reshare.models import Move, MovedKey


class Plan(models.Model):
    """A signed request for a new key, a move, a refresh or recovery kits, and this vertex's part in it.

    All vertices use the same id. Other vertices are named by the fingerprints of their identity keys.
    """

    id = models.UUIDField(primary_key=True, editable=False)
    kind = models.CharField(max_length=8)
    text = models.TextField()  # a `peers.plans.content.PlanContent`, as the initiator has signed it
    signature = models.TextField(default="", blank=True)  # at the initiator, empty until a worker has signed
    asked_by = models.CharField(max_length=200)  # a peer, or this vertex's API user or operator
    token = models.CharField(max_length=16, default="", blank=True)  # the public id of the API key that asked
    request_id = models.CharField(max_length=64, default="", db_default="", blank=True)  # the caller's X-Request-Id
    operation = models.ForeignKey(
        Operation, null=True, on_delete=models.SET_NULL, db_constraint=False, related_name="plans"
    )
    move = models.OneToOneField(Move, null=True, on_delete=models.CASCADE, related_name="plan")
    # The vertex that collects the answers and starts the attempts. A vertex that takes over raises `turn`.
    driver = models.CharField(max_length=64)
    turn = models.PositiveIntegerField(default=0)
    former_own = models.CharField(max_length=64, null=True)  # this vertex in the plan, if it has a new card since
    relay = models.CharField(max_length=300, null=True)  # the driver's relay, or null before its first step
    relays = models.JSONField(default=dict, db_default={})  # the driver's `peers.plans.state.RelayRecord`, by URL
    # The reason in `text`. Operators read only this copy, which is empty in a plan that was stored without it.
    reason = models.CharField(max_length=200, default="", db_default="", blank=True)
    absent = models.JSONField(default=list)
    # The vertices that had signed no party when operators were asked, and the true holders' names.
    unseated = models.JSONField(default=dict)
    positions = models.JSONField(default=dict)  # a `peers.plans.state.Heard` for each other vertex
    rules = models.JSONField(default=dict)  # the signed `Rules` that each vertex passes on
    callers = models.JSONField(default=dict, db_default={})  # the signed `Callers` of each vertex that states them
    # The owner, policy and callers that operators choose if this vertex gets a share (`peers.plans.terms.Terms`).
    terms = models.JSONField(default=dict)
    owner = models.ForeignKey(ApiUser, null=True, on_delete=models.SET_NULL, related_name="+")
    # The id stays after that approval's end. Clearing it would lock the plan after its peer.
    standing = models.ForeignKey(
        "StandingApproval", null=True, on_delete=models.DO_NOTHING, db_constraint=False, related_name="plans"
    )
    decision = models.UUIDField(null=True)  # the decision for which this vertex waits
    opened_at = models.DateTimeField(null=True)  # when all vertices had checked the plan
    approved_at = models.DateTimeField(null=True)  # when this vertex agreed to a new key, a refresh or kits
    stop = models.JSONField(null=True)  # why no further attempt may begin: a `peers.plans.causes.PlanRefusal`
    reported = models.CharField(max_length=64, default="", blank=True)  # the hash of the last position sent
    steps = models.PositiveIntegerField(default=0)
    # The driver's queue (`peers.plans.pacing`). A `slots_until` in the past means that the last batch has stalled.
    slots = models.PositiveSmallIntegerField(default=0, db_default=0)
    slots_until = models.DateTimeField(null=True)
    queued_at = models.DateTimeField(null=True)  # the time of the last step, if that has found no free slots
    queued_keys = models.PositiveSmallIntegerField(default=0, db_default=0)  # the keys that were idle then
    batch_limit = models.PositiveSmallIntegerField(null=True)  # the most keys of a move's next batch
    heard_at = models.DateTimeField()  # the driver's last letter
    changed_at = models.DateTimeField()
    due_at = models.DateTimeField()
    deadline = models.DateTimeField()
    created_at = models.DateTimeField(auto_now_add=True)
    ended_at = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ("view",)
        indexes = [
            models.Index(fields=["due_at"], name="plan_open", condition=Q(ended_at__isnull=True)),
            models.Index(fields=["kind", "created_at"], name="plan_by_kind"),
            models.Index(fields=["asked_by", "created_at"], name="plan_by_caller"),
            models.Index(fields=["standing", "approved_at"], name="plan_by_standing"),
        ]

    def __str__(self) -> str:
        return str(self.id)


class PlannedKey(models.Model):
    """One key of a plan, and this vertex's last attempt at it."""

    plan = models.ForeignKey(Plan, on_delete=models.CASCADE, related_name="keys", db_index=False)
    index = models.PositiveSmallIntegerField()
    moved = models.OneToOneField(MovedKey, null=True, on_delete=models.CASCADE, related_name="+")
    # This vertex's old share. At a vertex without one, the key that a worker creates after the approval.
    share = models.ForeignKey(
        KeyShare, null=True, on_delete=models.SET_NULL, db_constraint=False, related_name="planned"
    )
    # The new party with which this vertex also joins, if it renews.
    successor = models.ForeignKey(
        KeyShare, null=True, on_delete=models.SET_NULL, db_constraint=False, related_name="succeeding"
    )
    # The policy of a key that is still to be created, and the hash of its content at the approval.
    policy = models.ForeignKey(Policy, null=True, on_delete=models.SET_NULL, related_name="+")
    policy_hash = models.CharField(max_length=64, default="", blank=True)
    seats = models.JSONField(default=dict)  # the verified `PartyProof` of each seat (`PlanContent.new_seats`)
    room = models.CharField(max_length=64, default="", blank=True)
    attempts = models.PositiveSmallIntegerField(default=0)
    error = models.TextField(default="", blank=True)  # why the attempt in `room` has failed
    tried_at = models.DateTimeField(null=True)  # when that attempt was last announced, or has failed
    refusal = models.JSONField(null=True)  # why the key is left out: a `peers.plans.causes.PlanRefusal`
    done = models.BooleanField(default=False)

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["plan", "index"], name="one_row_per_planned_key")]


class StandingApproval(models.Model):
    """The decision of two operators that a peer may make keys of one kind, without asking them again."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    peer = models.ForeignKey(Peer, on_delete=models.CASCADE, related_name="standing_approvals")
    initiator = models.CharField(max_length=64)  # the fingerprint of the peer's card at the approval
    scheme = models.CharField(max_length=10)
    members = models.JSONField()  # the fingerprints of all parties, sorted
    threshold = models.PositiveSmallIntegerField()
    user = models.ForeignKey(ApiUser, on_delete=models.CASCADE, related_name="standing_approvals")
    policy = models.ForeignKey(Policy, null=True, on_delete=models.SET_NULL, related_name="+")
    policy_hash = models.CharField(max_length=64)
    keys_a_day = models.PositiveIntegerField()
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)

    def __str__(self) -> str:
        return f"{self.scheme} keys for {self.peer}"
