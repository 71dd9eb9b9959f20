"""Parties' identities, key shares, and the pairwise state for oblivious transfers (OT).

The database has only ciphertext. The keys that open it are in the keystore.
"""

import uuid
from datetime import datetime

from django.contrib.postgres.indexes import GinIndex
from django.db import models
from django.db.models import Q
from django.db.models.functions import Coalesce

from audit.searching import words_of
from keys.models.people import ApiUser
from keys.models.policies import Policy

UNUSUAL_NAME = Q(name__regex="[^ -~]|^[^A-Za-z0-9]+$")  # the index of words can't find all of such a name
_IN_USE = Q(state__in=["active", "retiring"])


class Scheme(models.TextChoices):
    ECDSA = "ecdsa", "ECDSA"
    ED25519 = "ed25519", "Ed25519"
    BIP340 = "bip340", "BIP340"


class PartyIdentity(models.Model):
    """The Ed25519 key pair that identifies this party to the other holders of one key.

    The keygen id is the public half as text.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    public = models.BinaryField(max_length=32, unique=True)
    sealed_secret = models.BinaryField(null=True)
    data_key = models.CharField(max_length=64, null=True)
    is_restored = models.BooleanField(default=False, db_default=False)  # whether it came with a share's backup
    created_at = models.DateTimeField(auto_now_add=True)


class Key(PartyIdentity):
    """A key as its owner knows it: the line of this vertex's shares, one for each generation.

    A party keeps its identity through all reshares, so that row is the key's too. Each share therefore has its key,
    even after a restore. A secret that was imported twice makes two keys. The name and the policy are stored on each
    share.
    """

    class Meta:
        proxy = True
        default_permissions = ()


class KeyShare(models.Model):
    """One party's share of one generation of a key.

    ::

        created -> quarantined -> active -> retiring -> superseded -> erased
        created | quarantined | parked -> discarded
        quarantined -> parked -> active  (the reshare seemed aborted, but is complete)
        retiring -> active               (all known reshare attempts were aborted)
    """

    RESTORED = "this share came from a backup, or peers hold receipts that this journal does not cover: it was restored"
    MISSING = "the keystore no longer has this share's data key"
    # The entry of `received_policies` that stands for rules which a restored database may lack.
    LOST_POLICY = {"name": "Earlier policy", "rules": [], "missing": "they were lost when the database was restored"}

    class State(models.TextChoices):
        CREATED = "created"
        QUARANTINED = "quarantined"
        ACTIVE = "active"
        RETIRING = "retiring"
        SUPERSEDED = "superseded"
        ERASED = "erased"
        PARKED = "parked"
        DISCARDED = "discarded"

    SIGNING = (State.ACTIVE, State.RETIRING)
    WAITING = (State.QUARANTINED, State.PARKED)  # such a share is stored, but has never signed
    LIVING = (*SIGNING, *WAITING)  # such a share signs now, or may later
    ENDED = (State.SUPERSEDED, State.ERASED, State.DISCARDED)  # such a share never signs again

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(ApiUser, on_delete=models.PROTECT, related_name="shares", db_index=False)
    identity = models.ForeignKey(PartyIdentity, on_delete=models.PROTECT, related_name="shares")
    policy = models.ForeignKey(Policy, null=True, blank=True, on_delete=models.PROTECT)
    scheme = models.CharField(max_length=10, choices=Scheme.choices)
    name = models.CharField(max_length=200, default="", blank=True)  # given by the user; see `title`
    state = models.CharField(max_length=12, choices=State.choices, default=State.CREATED)
    # The generation's number. Two reshare attempts can give the same number, but not the same generation id (`gid`).
    generation = models.PositiveIntegerField(default=1)
    gid = models.BinaryField(max_length=32, null=True)
    threshold = models.PositiveSmallIntegerField(null=True)
    # The identities of all parties of this generation (32 bytes each, hex), in the order of their x coordinates.
    parties = models.JSONField(default=list)
    public_key = models.BinaryField(max_length=33, null=True)
    chain_code = models.BinaryField(max_length=32, null=True)
    # The encoded share, encrypted under `data_key`.
    sealed_share = models.BinaryField(null=True)
    data_key = models.CharField(max_length=64, null=True)
    predecessor = models.ForeignKey("self", null=True, blank=True, on_delete=models.PROTECT, related_name="successors")
    created_at = models.DateTimeField(auto_now_add=True)
    quarantined_at = models.DateTimeField(null=True)
    activated_at = models.DateTimeField(null=True)
    erased_at = models.DateTimeField(null=True)
    # The time at which this party sent its share for an export. Since then another party may know the whole key.
    exported_at = models.DateTimeField(null=True)
    # The reason why this share is suspended until operators let it act again. Empty if it is not suspended.
    suspended = models.CharField(max_length=200, default="", blank=True)
    # The time of the backup from which this share was restored. The backup lacks later bans of other parties.
    backed_up_at = models.DateTimeField(null=True)
    # Policies that the old quorum's parties sent when this party joined, and `LOST_POLICY`. The share can't sign until
    # operators attach a policy, which empties this list.
    received_policies = models.JSONField(default=list, blank=True)
    erasure = models.JSONField(default=dict)  # results of the checks that the share is really erased

    class Meta:
        indexes = [
            models.Index(fields=["user", "created_at"], name="share_never_made", condition=Q(gid__isnull=True)),
            models.Index(fields=["created_at", "id"], name="share_in_order"),
            models.Index(fields=["created_at", "id"], name="share_first_in_order", condition=Q(generation=1)),
            models.Index(fields=["user", "created_at", "id"], name="share_of_user"),
            models.Index(fields=["state", "created_at"], name="share_by_state"),
            models.Index(fields=["scheme", "created_at"], name="share_by_scheme"),
            models.Index(fields=["public_key"], name="share_by_public_key"),
            models.Index(fields=["gid"], name="share_by_gid"),
            models.Index(Coalesce("activated_at", "quarantined_at"), "id", name="share_by_change"),
            models.Index(fields=["policy", "created_at"], name="share_in_use_by_policy", condition=_IN_USE),
            models.Index(fields=["user", "created_at"], name="share_in_use_by_user", condition=_IN_USE),
            GinIndex(words_of("name"), name="share_by_words"),
            models.Index(fields=["created_at"], name="share_with_unusual_name", condition=UNUSUAL_NAME),
            models.Index(
                fields=["created_at"], name="share_undecided", condition=~Q(suspended="") | ~Q(received_policies=[])
            ),
        ]
        constraints = [
            models.UniqueConstraint(fields=["identity", "gid"], name="one_share_per_party_and_sharing"),
            models.CheckConstraint(
                name="share_material_follows_state",
                condition=(
                    Q(state="created", gid__isnull=True, sealed_share__isnull=True)
                    | Q(
                        state__in=["quarantined", "active", "retiring", "parked"],
                        gid__isnull=False,
                        public_key__isnull=False,
                        threshold__isnull=False,
                        sealed_share__isnull=False,
                        data_key__isnull=False,
                    )
                    | Q(state="superseded", gid__isnull=False)
                    | Q(state__in=["erased", "discarded"], sealed_share__isnull=True, data_key__isnull=True)
                ),
            ),
            models.CheckConstraint(
                name="share_generation_from_one", condition=Q(generation__gte=1) & ~Q(predecessor=models.F("id"))
            ),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def is_incoming(self) -> bool:
        """True if this share will sign once its reshare is complete."""
        return self.state == self.State.QUARANTINED and self.generation > 1

    @property
    def is_missing(self) -> bool:
        """True if the keystore has lost this share although nobody decided to destroy it. It may be found again."""
        return self.suspended == self.MISSING and self.state in self.LIVING

    @property
    def has_lost_policy(self) -> bool:
        """True if this share has returned after a database restore, and waits for operators to attach a policy."""
        return self.LOST_POLICY in self.received_policies

    @property
    def can_deal(self) -> bool:
        """True if this share still exists and signs, so that a reshare can make new shares from it."""
        return self.state in self.SIGNING and not self.is_missing

    @property
    def title(self) -> str:
        """The key's name, or its scheme and date if the user gave no name."""
        return self.name or key_title(self.scheme, self.created_at)


def key_title(scheme: str, created_at: datetime) -> str:
    """Return the name of a key to which the user gave none."""
    return f"{Scheme(scheme).label} key of {created_at:%Y-%m-%d %H:%M}"


class ShareExport(models.Model):
    """A record that a share has left this vertex, in a backup or in an export of the whole key.

    The page on which operators confirm a deletion lists these records, unless the ledger has their destruction.
    """

    RESCUE, RESTORED, WHOLE_KEY = "backup, rescue", "backup, restored", "whole key"

    share = models.ForeignKey(KeyShare, on_delete=models.PROTECT, related_name="exports")
    caller = models.CharField(max_length=200)
    kind = models.CharField(max_length=20)
    created_at = models.DateTimeField(auto_now_add=True)


class PairState(models.Model):
    """The secrets with which this party and one counterparty sign together (ECDSA only).

    They are encrypted under `data_key`. A ban of the counterparty destroys this key, and the row stays as a record of
    the ban. After operators have lifted the ban, the next reshare or refresh makes new secrets.
    """

    share = models.ForeignKey(KeyShare, on_delete=models.PROTECT, related_name="pairs")
    peer = models.BinaryField(max_length=32)
    sealed = models.BinaryField(null=True)
    data_key = models.CharField(max_length=64, null=True)
    banned_at = models.DateTimeField(null=True)
    lifted_by = models.CharField(max_length=200, default="", blank=True)
    lifted_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["share", "peer"], name="one_pair_state_per_peer")]
