"""Calls and protocol sessions."""

import uuid
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, TypedDict, cast

from django.db import models
from django.db.models import Q

from keys.models.people import ApiUser
from keys.models.shares import KeyShare


class Operation(models.Model):
    """One API call that a protocol or a worker must answer, or that has an Idempotency-Key.

    ::

        pending -> done | failed

    If each request of a batch has its own room, each request also has its own operation (`parts`).
    """

    class State(models.TextChoices):
        PENDING = "pending"
        DONE = "done"
        FAILED = "failed"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    user = models.ForeignKey(ApiUser, null=True, on_delete=models.CASCADE, db_index=False)
    caller = models.CharField(max_length=200)  # the caller's name in the audit log
    token = models.CharField(max_length=16, default="", blank=True)  # public id of the API key that made the call
    action = models.CharField(max_length=40)
    state = models.CharField(max_length=8, choices=State.choices, default=State.PENDING)
    status = models.SmallIntegerField(null=True)
    result = models.JSONField(null=True)
    idempotency_key = models.CharField(max_length=200, null=True)
    request_digest = models.BinaryField(max_length=32, null=True)
    request_id = models.CharField(max_length=64, default="", blank=True)  # X-Request-Id of the HTTP request
    task = models.CharField(max_length=40, default="", blank=True)  # Celery task of the call; empty if it has none
    arguments = models.JSONField(default=dict)  # the task's arguments, deleted when the call ends
    deadline = models.DateTimeField()
    parent = models.ForeignKey("self", null=True, on_delete=models.CASCADE, related_name="parts")
    index = models.SmallIntegerField(null=True)  # the request's position in its batch
    # True for a signature through one vertex. The app `peers` ends it, and the sessions of its attempts don't name it.
    with_peers = models.BooleanField(default=False, db_default=False)
    created_at = models.DateTimeField(auto_now_add=True)
    finished_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["caller", "idempotency_key"], name="one_operation_per_idempotency_key"),
            models.CheckConstraint(
                name="operation_result_follows_state",
                condition=Q(state="pending", result__isnull=True)
                | Q(state__in=["done", "failed"], status__isnull=False),
            ),
        ]
        indexes = [
            models.Index(fields=["deadline"], name="operation_pending", condition=Q(state="pending")),
            models.Index(fields=["created_at", "id"], name="operation_in_order"),
            models.Index(fields=["user", "created_at", "id"], name="operation_of_user"),
            models.Index(fields=["finished_at"], name="operation_finished"),
        ]


class AwaitedParties(TypedDict):
    """The round in which a session was parked, and the parties that were missing, in words."""

    round: int
    parties: str


class SessionParams(TypedDict, total=False):
    """The parameters that `keys.sessions` reads. Each kind of session extends them, and has a reader for its own."""

    variant: str  # selects the handler, if the kind has several
    sizes: list[int]  # the least and the largest number of parties in the room
    parties: list[str]  # those (hex) that must take part
    request_id: str  # of a session without an operation
    batch: str | None  # the id of the move whose sessions share their steps
    relays: list[str]  # those at which the session has joined its room
    awaits: AwaitedParties
    last_round: list[Any]  # this party's last messages, until no party needs them


class ProtocolSession(models.Model):
    """One run of a protocol by this party, in one room of a relay.

    ::

        joining -> waiting -> ready -> running -> settling -> done
           |          |         |         |     (receipts are exchanged in the room)
           +----------+---------+---------+--> failed

    `woken` is true if a worker must continue the session. That worker holds a lease until `lease_until`. Each new
    lease has a higher number (`fence`), so that a worker with an older lease can't update the row.
    """

    class State(models.TextChoices):
        JOINING = "joining"
        WAITING = "waiting"
        READY = "ready"
        RUNNING = "running"
        SETTLING = "settling"
        DONE = "done"
        FAILED = "failed"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(max_length=12)  # the protocol: keygen, import, sign, export, reshare or kit
    state = models.CharField(max_length=8, choices=State.choices, default=State.JOINING)
    operation = models.OneToOneField(Operation, null=True, on_delete=models.SET_NULL, related_name="session")
    share = models.ForeignKey(KeyShare, on_delete=models.PROTECT, related_name="sessions")
    peer = models.CharField(max_length=64, default="", db_default="", blank=True)  # the peer that asked, if one did
    params: "models.JSONField[Mapping[str, object], SessionParams]" = models.JSONField(default=dict)
    relay = models.CharField(max_length=300)
    room = models.CharField(max_length=64)
    room_size = models.SmallIntegerField(null=True)
    # The number that the relay gave the room when all parties had joined. Sessions run in the order of these numbers.
    filled = models.BigIntegerField(null=True)
    cursor = models.CharField(max_length=64, default="", blank=True)
    poll_at = models.DateTimeField(null=True)  # when to ask the relay for messages, even if it has announced none
    # The names of the messages about receipts that the room has, from this party or another one. This party doesn't
    # post them again before `poll_at`.
    posted = models.JSONField(default=list)
    settled = models.JSONField(default=list)  # the other parties (hex) that no longer need this room
    round = models.SmallIntegerField(default=0)
    # The session's random seed, encrypted like all messages under `data_key`, which is destroyed when the session ends.
    sealed_seed = models.BinaryField(null=True)
    data_key = models.CharField(max_length=64, null=True)
    sid = models.BinaryField(max_length=32, null=True)  # id of the reshare (rid) or of another protocol run (sid)
    deadline = models.DateTimeField()
    lease_until = models.DateTimeField(null=True)
    fence = models.BigIntegerField(default=0)
    woken = models.BooleanField(default=False)
    error = models.JSONField(null=True)
    created_at = models.DateTimeField(auto_now_add=True)
    finished_at = models.DateTimeField(null=True)
    # The number of receipts that the key needs before it can change. Not stored; 0 until a worker has counted them.
    awaited = 0
    parks_at_once = False  # whether the key may wait for a decision or a proof instead of receipts. Not stored either.
    outgoing: Sequence[bytes] = ()  # challenges and proofs of possession for the room. Not stored either.
    signers: dict[bytes, set[str]] | None = None  # `expected_receipts`, if a worker has read them. Not stored either.
    deadline_at: datetime | None = None  # the key's next deadline, at which to poll. Not stored either.
    has_losses = False  # whether a party is recorded as lost, so that the room may never settle. Not stored either.

    class Meta:
        constraints = [
            # A party may join a room again if its earlier session there ended before the room was full.
            models.UniqueConstraint(
                fields=["relay", "room", "share"],
                condition=Q(finished_at__isnull=True) | Q(filled__isnull=False),
                name="one_session_per_room_and_share",
            ),
            models.UniqueConstraint(fields=["share", "sid"], condition=Q(kind="sign"), name="one_signature_per_sid"),
            models.CheckConstraint(
                name="ended_session_has_no_key",
                condition=~Q(state__in=["done", "failed"]) | Q(sealed_seed__isnull=True, data_key__isnull=True),
            ),
        ]
        indexes = [
            models.Index(fields=["kind", "filled"], name="session_in_work", condition=Q(finished_at__isnull=True)),
            models.Index(fields=["room"]),
            models.Index(fields=["finished_at"], name="session_finished"),
            models.Index(fields=["created_at"], name="session_in_order"),
            # Signatures are most of the sessions. These indexes are for the few others, and for those that failed.
            models.Index(fields=["kind", "created_at"], name="session_no_signature", condition=~Q(kind="sign")),
            models.Index(fields=["finished_at"], name="session_of_keygen", condition=Q(kind__in=["keygen", "import"])),
            models.Index(fields=["created_at"], name="session_failed", condition=Q(error__isnull=False)),
        ]

    def __str__(self) -> str:
        return f"{self.kind} of {self.created_at:%Y-%m-%d %H:%M:%S}"

    @property
    def request_id(self) -> str:
        """The X-Request-Id of the call that the session serves, here or at a peer. Empty if it serves several."""
        return self.operation.request_id if self.operation else str(self.params.get("request_id", ""))

    @property
    def request_ids(self) -> list[str]:
        """The X-Request-Ids of all calls that the session serves."""
        items = cast("dict[str, Any]", self.params).get("items", ())  # those of a batch of signatures
        return [self.request_id, *(item.get("request_id", "") for item in items)]


class UsedSid(models.Model):
    """The session id (`sid`) of a deleted signing session. The same share must never use it again."""

    share = models.ForeignKey(KeyShare, on_delete=models.PROTECT, related_name="+")
    sid = models.BinaryField(max_length=32)

    class Meta:
        default_permissions = ("view",)
        constraints = [models.UniqueConstraint(fields=["share", "sid"], name="one_use_per_sid")]


class SessionMessage(models.Model):
    """A message of a protocol session, sealed under the session's key.

    A worker replays the stored messages to continue the session. Inbound messages are stored after they were verified,
    outbound messages before they are first sent.
    """

    session = models.ForeignKey(ProtocolSession, on_delete=models.CASCADE, related_name="messages")
    outbound = models.BooleanField()
    round = models.PositiveSmallIntegerField()
    sender = models.BinaryField(max_length=32)
    receiver = models.BinaryField(max_length=32)
    sealed = models.BinaryField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["session", "outbound", "round", "sender", "receiver"], name="first_message_per_slot"
            )
        ]
