"""This vertex's card, its peers, their parties, and the counts of what they did."""

import uuid

from django.db import models
from django.db.models import Q
from django.db.models.functions import Lower, Now
from django.utils import timezone

UNFINISHED_ALARM = 5  # the value of `Activity.unfinished` from which on an alarm names the peer


class OwnCard(models.Model):
    """This vertex's card. A worker stores it, because only workers can sign it."""

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    text = models.TextField()

    class Meta:
        default_permissions = ()
        constraints = [models.CheckConstraint(name="one_own_card", condition=Q(id=1))]


class Peer(models.Model):
    """Another vertex, whose card two operators have accepted. Its name never changes, because policies refer to it."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=64)
    card = models.TextField()
    identity_key = models.TextField(unique=True)  # PEM
    letter_key = models.BinaryField(max_length=32, unique=True)
    # The secret address at which the peer's letters arrive. A worker computes it, and a new card resets it.
    letterbox = models.CharField(max_length=64, null=True, unique=True)
    # The source of the letterbox's address at each relay. No relay sees it. It is computed and reset with `letterbox`.
    letterbox_secret = models.CharField(max_length=64, null=True)
    suspended_at = models.DateTimeField(null=True)
    suspended_by = models.CharField(max_length=200, default="", blank=True)
    receipts_only = models.BooleanField(
        default=False, db_default=False
    )  # the suspension lets the ledger's letters pass
    relay_revoked_at = models.DateTimeField(null=True)  # when an operator stated that it has no key for the relays
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        default_permissions = ("view",)
        constraints = [models.UniqueConstraint(Lower("name"), name="one_peer_per_name")]

    def __str__(self) -> str:
        return self.name

    @property
    def actor(self) -> str:
        """The peer's name as a caller, and in the event log."""
        return f"peer:{self.name}"

    @property
    def state(self) -> str:
        return "active" if self.suspended_at is None else "receipts_only" if self.receipts_only else "suspended"


class RemovedPeer(models.Model):
    """A company that was a peer, with that peer's id. Its parties keep their name, and its page says what remains."""

    id = models.UUIDField(primary_key=True, editable=False)
    name = models.CharField(max_length=100)  # from `peers.former_names`, such as "c (removed)"
    card = models.TextField()
    identity_key = models.TextField()  # PEM
    relay_revoked_at = models.DateTimeField(null=True)
    created_at = models.DateTimeField()  # of the peer
    removed_at = models.DateTimeField(default=timezone.now)
    state = "removed"

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.name

    @property
    def former_name(self) -> str:
        """The name that it had as a peer, which another company may have now."""
        return self.name.partition(" ")[0]

    @property
    def actor(self) -> str:
        """The subject of its events."""
        return f"peer:{self.former_name}"


class RemovedParty(models.Model):
    """A party that a removed peer had proved. It gives a name but no authority, and a `PeerParty` outranks it."""

    party = models.BinaryField(primary_key=True, max_length=32)
    peer = models.ForeignKey(RemovedPeer, on_delete=models.CASCADE, related_name="parties")
    key_id = models.UUIDField(null=True, db_index=True)  # of this vertex's `Key`, if the party still held it then

    class Meta:
        default_permissions = ()


class FormerCard(models.Model):
    """A card that operators have replaced or removed. Auditors need it to verify what its vertex has signed."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=64)  # of the peer, which may be removed
    card = models.TextField()
    digits = models.CharField(max_length=35)
    replaced_by = models.CharField(max_length=35, null=True)  # the next card's digits; None if the peer was removed
    ended_at = models.DateTimeField(default=timezone.now)

    class Meta:
        default_permissions = ()


class Activity(models.Model):
    """The counts of a peer's signatures and letters. Each peer has one such row, created together with the peer.

    `invited_…` count the requests for which this vertex invited the peer, and `asked_…` those that the peer made here.
    """

    peer = models.OneToOneField(Peer, primary_key=True, on_delete=models.CASCADE, related_name="activity")
    last_contact = models.DateTimeField(null=True)  # the last valid letter, or the last signature
    invited_done = models.BigIntegerField(default=0)
    invited_refused = models.BigIntegerField(default=0)
    invited_failed = models.BigIntegerField(default=0)
    asked_done = models.BigIntegerField(default=0)
    asked_refused = models.BigIntegerField(default=0)
    asked_failed = models.BigIntegerField(default=0)
    # The time of the last invitation, if that gave no signature. Peers without this time are invited first.
    failed_at = models.DateTimeField(null=True)
    # The first question that the peer left unanswered. It is outdated if `last_contact` is later.
    silent_since = models.DateTimeField(null=True)
    # Rises with each session that the peer began here and did not finish, and falls with each that it finished.
    unfinished = models.PositiveSmallIntegerField(default=0)
    unfinished_at = models.DateTimeField(null=True)
    letters_refused = models.JSONField(default=dict)  # by reason, such as `forged`
    # The peer has answered which parties it holds of the shares and reshares up to this one, in order of time.
    named_until = models.DateTimeField(null=True)
    named_share = models.UUIDField(null=True)
    ask_at = models.DateTimeField(null=True)  # the earliest time to ask the peer about further shares

    class Meta:
        default_permissions = ()

    @property
    def leaves_unfinished(self) -> bool:
        """True if the peer has lately begun many more signatures here than it has finished."""
        return self.unfinished >= UNFINISHED_ALARM


class PeerParty(models.Model):
    """A party of a key that belongs to a peer. Both the party and the peer have signed that.

    A party's signature doesn't let another peer take it over, because its identity key is in every old backup. Once
    operators replace the peer's card, `peer` is null, and only `former_peer` can claim the party again.
    """

    party = models.BinaryField(primary_key=True, max_length=32)
    peer = models.ForeignKey(Peer, null=True, on_delete=models.CASCADE, related_name="parties")
    former_peer = models.ForeignKey(Peer, null=True, on_delete=models.CASCADE, related_name="former_parties")
    # The peer's last statement: the fingerprints of the vertices for which this party signs. Null if it has made none.
    callers = models.JSONField(null=True)
    has_signed_by = models.BooleanField(default=False, db_default=False)  # whether it states that it has this rule
    stated_at = models.DateTimeField(null=True)  # by the peer's clock

    class Meta:
        default_permissions = ()


class CallersChange(models.Model):
    """A change of the callers of this vertex's share, which the key's other holders must learn."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    share_id = models.UUIDField(db_index=True)  # a foreign key would lock the share after its policy
    at = models.DateTimeField(null=True)  # set by the sweep after the commit, so that no peer's cursor has passed it

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["at", "id"], name="callers_change_in_order")]


class QueuedClaim(models.Model):
    """A change in the facts about this vertex's erased share, which a peer has not yet acknowledged."""

    id = models.BigAutoField(primary_key=True)
    peer_id = models.UUIDField()  # foreign keys would lock the peer and the share after the erasure
    share_id = models.UUIDField()
    topic = models.UUIDField(null=True, db_index=True)  # of the last letter that carried the claim
    created_at = models.DateTimeField(db_default=Now())
    due_at = models.DateTimeField(db_default=Now(), db_index=True)

    class Meta:
        default_permissions = ()
