"""Reshare attempts, as one party sees them.

The commit rule (`reshare.rule`) takes its decisions from the journal and the receipts, not from these rows.
"""

import uuid

from django.db import models
from django.db.models import Q

from audit.models import Decision, Deletion
from keys.models import ApiUser, KeyShare, PartyIdentity, ProtocolSession


class Move(models.Model):
    """Keys that an API user wants to move to other vertices, or to refresh. Operators decide about them all at once."""

    class State(models.TextChoices):
        WAITING = "waiting"  # for the operators' decision
        APPROVED = "approved"
        PAUSED = "paused"  # no further deletions are confirmed until operators approve the move again
        REJECTED = "rejected"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    # None if the keys of a move through one vertex have several owners here, or none yet.
    user = models.ForeignKey(ApiUser, null=True, on_delete=models.CASCADE, related_name="moves")
    state = models.CharField(max_length=8, choices=State.choices, default=State.WAITING)
    # The digits that identify each vertex's identity key, and the API user there, by the vertex's name.
    vertices = models.JSONField(default=dict)
    proposed_by = models.CharField(max_length=200, null=True)
    approved_by = models.CharField(max_length=200, null=True)
    approved_at = models.DateTimeField(null=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        indexes = [models.Index(fields=["created_at", "id"], name="move_in_order")]

    def __str__(self) -> str:
        return str(self.id)


class MovedKey(models.Model):
    """One key of a move, and its new quorum."""

    move = models.ForeignKey(Move, on_delete=models.CASCADE, related_name="keys")
    # This vertex's present share, or the key without a share with which it joins the new quorum.
    # None after an unused key was deleted.
    share = models.ForeignKey(KeyShare, null=True, on_delete=models.SET_NULL, related_name="moves")
    new_parties = models.JSONField()  # as in `Reshare`; through one vertex, those of the last attempt or none
    new_threshold = models.PositiveSmallIntegerField()
    facts = models.JSONField()  # what operators were shown about this key
    # The reason why the decision does not cover this key. Empty if it does.
    refused = models.CharField(max_length=300, default="", blank=True)
    # Operators have approved the move without stating that the share's exports are destroyed.
    keeps_exports = models.BooleanField(default=False, db_default=False)

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["move", "share"], name="one_row_per_moved_key")]


class Reshare(models.Model):
    """One attempt (`rid`) to replace one generation of shares (`gid`). The row is kept after the outcome.

    `state` shows services and people how far the attempt is. The commit rule never reads it. States change like this::

        waiting -> running -> voting -> committed -> complete -> clean
        waiting -> failed                          a hello message is missing: there is no rid, and nothing has changed
        failed -> running                          the hello has arrived late, so this party must vote to abort
        running, voting -> aborted
        aborted -> complete                        other parties prove that the attempt is complete
        running, voting, committed -> superseded   another attempt to replace these shares is complete
    """

    class State(models.TextChoices):
        WAITING = "waiting"
        RUNNING = "running"
        VOTING = "voting"
        COMMITTED = "committed"
        ABORTED = "aborted"
        COMPLETE = "complete"
        CLEAN = "clean"
        SUPERSEDED = "superseded"
        FAILED = "failed"

    class Role(models.TextChoices):
        EXISTING = "existing"
        JOINING = "joining"
        DEPARTING = "departing"

    class Run(models.TextChoices):
        """Progress of the protocol at this party.

        The field `run` is empty until all hello messages have arrived. It stays empty if this party was not in the
        relay's room.
        """

        HELLO = "hello"
        THROUGH = "through"
        FAILED = "failed"

    # While an attempt is in one of these states, a new reshare of the shares needs an operator's order.
    OPEN = (State.RUNNING, State.VOTING, State.COMMITTED)
    OVER = (State.CLEAN, State.SUPERSEDED, State.FAILED)

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(ApiUser, on_delete=models.PROTECT, related_name="reshares")
    identity = models.ForeignKey(PartyIdentity, on_delete=models.PROTECT, related_name="reshares")
    session = models.OneToOneField(ProtocolSession, null=True, on_delete=models.SET_NULL, related_name="reshare")
    # The key of a move to which this attempt belongs.
    moved = models.ForeignKey(MovedKey, null=True, on_delete=models.SET_NULL, related_name="attempts")
    role = models.CharField(max_length=10, choices=Role.choices)
    state = models.CharField(max_length=10, choices=State.choices, default=State.WAITING)
    old_share = models.ForeignKey(KeyShare, null=True, on_delete=models.PROTECT, related_name="reshares_from")
    new_share = models.ForeignKey(KeyShare, null=True, on_delete=models.PROTECT, related_name="reshares_to")
    scheme = models.CharField(max_length=10)
    # The configuration of the attempt, known once all hello messages have arrived. Identities are hex, sorted.
    rid = models.BinaryField(max_length=32, null=True)
    k = models.PositiveBigIntegerField(null=True)
    gid = models.BinaryField(max_length=32, null=True)
    public_key = models.BinaryField(max_length=33, null=True)
    old_parties = models.JSONField(default=list)
    old_threshold = models.PositiveSmallIntegerField(null=True)
    new_parties = models.JSONField(default=list)
    new_threshold = models.PositiveSmallIntegerField()
    deletions_required = models.PositiveSmallIntegerField(null=True)
    store_by = models.PositiveIntegerField(null=True)  # seconds from `began_at` until all new shares must be stored
    vote_by = models.PositiveIntegerField(null=True)
    began_at = models.DateTimeField(null=True)
    hello_at = models.DateTimeField(null=True)  # no later than this party's own hello, and so before every STORED
    hello_expired = models.BooleanField(default=False, db_default=False)  # STORED receipts no longer count as proofs
    hellos = models.BinaryField(null=True)  # the signed hello messages, from which `rid` can be computed again
    run = models.CharField(max_length=8, choices=Run.choices, blank=True, default="")
    digest = models.BinaryField(max_length=32, null=True)
    new_gid = models.BinaryField(max_length=32, null=True)
    # Orders of operators and policies that are in force: {order: {"actor", "at", "reason"}}.
    # The confirmation of a policy or an approved move also has "automatic".
    orders = models.JSONField(default=dict)
    # The new holders that operators have waived: {party in hex: `reshare.possession.status.Waiver`}.
    waivers = models.JSONField(default=dict, db_default={})
    # The operators' decision to give up the new shares without t proved old ones: {"at", "holders": [`Doubt`, …]}.
    override = models.JSONField(null=True)
    wants_proofs = models.BooleanField(default=False, db_default=False)  # operators wait to see fresh proofs
    # Pairs of receipts in which a party contradicts itself, as [[the party's keygen id, kind, kind], …].
    conflicts = models.JSONField(default=list)
    # The keygen ids of the parties with a receipt that their vertex has not signed.
    unsigned = models.JSONField(default=list, db_default=[])
    awaits_agreement = models.BooleanField(default=False, db_default=False)  # a step depends on such a receipt
    alarms = models.JSONField(default=list)  # problems that an operator must look at now (reshare.engine.alarms)
    # The holders' steps that already have an audit event (reshare.history.events).
    logged_steps = models.JSONField(default=list, db_default=[])
    # The parties (hex) that learn of this attempt's receipts without its room and without files (`peers.ledger`).
    reached = models.JSONField(default=list, db_default=[])
    outside = models.JSONField(default=list, db_default=[])  # those (hex) whose letters say that they lack the room
    receipts_passed_on = models.PositiveIntegerField(default=0, db_default=0)  # reshare.engine.outside_room
    # The number of receipts that the status covers, while the attempt waits for votes or is aborted.
    receipts_applied = models.PositiveIntegerField(default=0, db_default=0)
    created_at = models.DateTimeField(auto_now_add=True)
    committed_at = models.DateTimeField(null=True)
    erased_at = models.DateTimeField(null=True)
    completed_at = models.DateTimeField(null=True)
    clean_at = models.DateTimeField(null=True)
    # The time since which all old or parked shares that remain are written off (reshare.engine.losses).
    lost_at = models.DateTimeField(null=True)
    # The time from which this party needs no more receipts about the attempt.
    ended_at = models.DateTimeField(null=True)
    # When a worker next looks at the attempt if no session is running, and else the end of its postponed polls.
    poll_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["identity", "rid"], name="one_row_per_party_and_attempt"),
            models.CheckConstraint(
                name="attempt_is_described_once_it_has_a_rid",
                condition=Q(rid__isnull=True, state__in=["waiting", "failed"])
                | Q(
                    rid__isnull=False,
                    k__isnull=False,
                    gid__isnull=False,
                    public_key__isnull=False,
                    old_threshold__isnull=False,
                    deletions_required__isnull=False,
                    began_at__isnull=False,
                ),
            ),
            models.CheckConstraint(
                name="attempt_has_a_share",
                condition=Q(old_share__isnull=False) | Q(new_share__isnull=False),
            ),
        ]
        indexes = [
            models.Index(fields=["state"]),
            models.Index(fields=["gid"]),
            models.Index(fields=["rid"], name="reshare_by_rid"),
            models.Index(fields=["new_gid"], name="reshare_by_new_gid"),
            models.Index(fields=["created_at", "id"], name="reshare_in_order"),
            models.Index(fields=["created_at", "id"], name="reshare_without_move", condition=Q(moved__isnull=True)),
            models.Index(fields=["poll_at"], name="reshare_unended", condition=Q(ended_at__isnull=True)),
            models.Index(fields=["created_at"], name="reshare_alarms", condition=~Q(alarms=[])),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def new_key_id(self) -> uuid.UUID:
        """The key id for the new share of a party that stays in the quorum.

        It is computed from the id of this row, so that a repeated step uses the same key id.
        """
        return uuid.uuid5(self.id, "new share")

    @property
    def may_complete(self) -> bool:
        """Whether the new shares can still become active. After a lie, an aborted attempt can be committed too."""
        return self.state in self.OPEN or (self.state == self.State.ABORTED and self.committed_at is not None)

    @property
    def key_title(self) -> str:
        """The name of the key that is reshared."""
        share = self.old_share or self.new_share
        return share.title if share is not None else "a key"

    @property
    def attempt(self) -> str:
        """The `rid` in hex. It is empty until all hello messages have arrived."""
        return bytes(self.rid).hex() if self.rid is not None else ""


class BulkDeletion(models.Model):
    """Deletions of old shares that operators confirm with one decision (`reshare.orders.bulk_deletions`)."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    change = models.JSONField()  # the `QuorumChange` that all of them have in common
    decision = models.OneToOneField(Decision, null=True, on_delete=models.PROTECT, related_name="+")  # the approval
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return str(self.id)


class BulkDeletionItem(models.Model):
    """One deletion that an operator has selected. It is `waiting` until it is confirmed or left out for good."""

    class State(models.TextChoices):
        WAITING = "waiting"
        CONFIRMED = "confirmed"
        NOT_PENDING = "not_pending"
        NOT_READY = "not_ready"
        ELSEWHERE = "elsewhere"
        SIGNS_ALONE = "signs_alone"
        BACKUPS = "backups"
        ALARM = "alarm"
        NO_PROOF = "no_proof"
        DIFFERENT = "different"
        CHANGED = "changed"
        CANCELLED = "cancelled"

    bulk = models.ForeignKey(BulkDeletion, on_delete=models.CASCADE, related_name="items", db_index=False)
    deletion = models.ForeignKey(Deletion, on_delete=models.PROTECT, related_name="bulk_items")
    state = models.CharField(max_length=12, choices=State.choices)
    facts = models.JSONField(null=True)  # its part of the statement; None if it was left out from the start

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["bulk", "deletion"], name="one_item_per_bulk_and_deletion")]
        indexes = [models.Index(fields=["bulk"], name="bulk_item_waiting", condition=Q(state="waiting"))]

    def __str__(self) -> str:
        return str(self.deletion_id)


class ProofChallenge(models.Model):
    """One party's newest request that the holders of a generation prove their shares (`reshare.possession`).

    `identity` is the party of this vertex that has made it, must answer it, or passes it on.
    """

    class Lane(models.TextChoices):
        """The group in which an own challenge to old holders waits for its turn (`reshare.engine.pacing`)."""

        ORDERED = "ordered"
        AUTOMATIC = "automatic"

    id = models.BigAutoField(primary_key=True)
    identity = models.ForeignKey(PartyIdentity, on_delete=models.CASCADE, related_name="+", db_index=False)
    subject = models.BinaryField(max_length=32)  # see `reshare.possession.topics.Topic`
    party = models.BinaryField(max_length=32)
    serial = models.BigIntegerField(default=-1)
    message = models.BinaryField(null=True)
    # These four are only for the own challenge.
    asked_at = models.DateTimeField(null=True)
    occasions = models.JSONField(default=list, db_default=[])  # that it is newer than (`reshare.possession.quorums`)
    lane = models.CharField(max_length=9, choices=Lane.choices, default="", db_default="", blank=True)
    is_queued = models.BooleanField(default=False, db_default=False)
    answer = models.BinaryField(null=True)  # the signed answer to another party's challenge
    paced_until = models.DateTimeField(null=True)  # each answer moves this on, which limits their rate
    letters = models.PositiveIntegerField(default=0, db_default=0)  # the party's challenges that came by letter
    # The other holders' answers to pass on, as {party in hex: answer in hex}: from the room, and from letters.
    other_answers = models.JSONField(default=dict, db_default={})
    carried_answers = models.JSONField(default=dict, db_default={})
    # The holders that haven't answered another party, as {party in hex: since when} (`reshare.possession.unanswered`).
    noted_serial = models.BigIntegerField(default=-1, db_default=-1)
    unanswered = models.JSONField(default=dict, db_default={})

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["subject", "identity", "party"], name="one_challenge_per_subject_and_party")
        ]
        indexes = [models.Index(fields=["lane", "subject"], name="challenge_in_lane", condition=~Q(lane=""))]

    def __str__(self) -> str:
        return str(self.id)


class ShareReport(models.Model):
    """The last news about one holder's share of the generation `gid`. All times are on this vertex's clock.

    A holder has a row only once it was challenged, or has reported its share as missing.
    """

    id = models.BigAutoField(primary_key=True)
    gid = models.BinaryField(max_length=32)
    party = models.BinaryField(max_length=32)
    state = models.CharField(max_length=20, default="ready")  # a `reshare.possession.messages.ShareState`
    # The reported state is `UNPAIRED`, which `state` never holds.
    is_unpaired = models.BooleanField(default=False, db_default=False)
    serial = models.BigIntegerField(default=-1)  # of the report that gave the state
    reported_at = models.DateTimeField(null=True)
    message = models.BinaryField(null=True)  # the signed report that last called the share missing, found or deleted
    missing_at = models.DateTimeField(null=True)  # when it was last reported as missing
    proved_at = models.DateTimeField(null=True)  # the time of the last challenge that it answered since then
    occasions = models.JSONField(default=list, db_default=[])  # that its proofs are newer than
    is_expired = models.BooleanField(default=False, db_default=False)  # a worker saw that its last proof had expired
    next_state = models.CharField(max_length=20, default="", db_default="")  # of a withdrawal that came too soon
    next_message = models.BinaryField(null=True)
    asked_since = models.DateTimeField(null=True)  # the time of the oldest challenge that it hasn't answered
    due_at = models.DateTimeField(null=True, db_index=True)  # for an own share: when `message` next goes to the peers

    class Meta:
        default_permissions = ()
        constraints = [models.UniqueConstraint(fields=["gid", "party"], name="one_report_per_share")]
        indexes = [models.Index(fields=["gid"], name="report_of_missing_share", condition=Q(state="missing"))]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def is_missing(self) -> bool:
        return self.state == "missing"


class ResponseCount(models.Model):
    """The number of signed reports that have arrived from one vertex, about any key.

    It stays the same during an outage of that vertex, so it names the outage without a clock.
    """

    vertex = models.CharField(max_length=64, primary_key=True)  # its digits, or its party in hex if they are unknown
    number = models.BigIntegerField(default=0)

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.vertex


class SharingOrder(models.Model):
    """A command of a user or an operator about one party's share. `gid` is the share's generation. The command does not
    belong to a reshare attempt."""

    class Kind(models.TextChoices):
        DELETE = "delete"  # the user deletes the share
        AGREE = "agree"  # the operator lets the party go on after equivocation or a restore of the keystore

    identity = models.ForeignKey(PartyIdentity, on_delete=models.PROTECT, related_name="+")
    gid = models.BinaryField(max_length=32)
    kind = models.CharField(max_length=6, choices=Kind.choices)
    actor = models.CharField(max_length=200)
    # AGREE: the problems that the operator accepts: {"parties": [dishonest parties in hex], "restored": True if the
    # keystore was restored}. DELETE: {"operation": id of the API call that requested the deletion}.
    about = models.JSONField(default=dict)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)
        constraints = [
            models.UniqueConstraint(fields=["identity", "gid", "kind"], name="one_order_per_sharing_and_kind"),
        ]

    def __str__(self) -> str:
        return f"{self.kind} {bytes(self.gid).hex()}"
