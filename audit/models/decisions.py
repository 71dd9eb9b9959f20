"""Decisions of this vertex's operators: the facts shown, and the people who asked, proposed and decided."""

import uuid

from django.contrib.postgres.indexes import GinIndex
from django.db import models
from django.db.models import Func, Q
from django.utils import timezone

from audit.searching import words_of

# The parts of a statement by which searches find a decision. Each has an index.
ABOUT_PLAN = Q(statement__has_key="plan")
KEY_ID = Func("statement", template="(%(expressions)s ->> 'key_id')", output_field=models.TextField())
PLANNED_NAMES = Func(
    "statement",
    template="jsonb_path_query_array(%(expressions)s, '$.plan.keys[*].name')::text",
    output_field=models.TextField(),
)
STATED_IDS = Func(  # all texts that have the form of an id, a hash or an address, in lower case
    "statement",
    template="""(lower(jsonb_path_query_array(%(expressions)s - 'key_id' - 'public_key', """
    """'strict $.** ? (@ like_regex "^[0-9A-Za-z-]{26,100}$")')::text)::jsonb)""",
    output_field=models.JSONField(),
)
REASONS = Func(  # of both operators, and of the request
    "proposed_reason",
    "reason",
    Func("statement", template="coalesce(%(expressions)s #>> '{request_reason,text}', '')"),
    arg_joiner=" || ' ' || ",  # in the migration's order, or Django would see another index
    template="(%(expressions)s)",
    output_field=models.TextField(),
)


class Decision(models.Model):
    """One decision of operators about the object with the id `subject`. `kind` is the name of a `DecisionKind`.

    ::

        proposed -> taken (approved) -> used (by the approved API call)
           |           |
           |           +-> rejected (the approval of a reshare was revoked)
           +-> rejected | void (the facts have changed) | expired
    """

    class State(models.TextChoices):
        PROPOSED = "proposed"
        TAKEN = "taken"
        USED = "used"
        REJECTED = "rejected"
        VOID = "void"
        EXPIRED = "expired"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(max_length=20)
    subject = models.CharField(max_length=100)
    arguments = models.JSONField(default=dict)  # details of the change, such as the id of a new policy
    state = models.CharField(max_length=8, choices=State.choices, default=State.PROPOSED)
    statement = models.JSONField()  # the facts that operators were shown
    statement_hash = models.BinaryField(max_length=32)
    reason = models.CharField(max_length=1000, default="", blank=True)  # the last one that an operator has given
    user_id = models.UUIDField(null=True)  # the API user whose key or call the decision is about
    asked_by = models.CharField(max_length=200)  # the operator or API user who asked for the change
    proposed_by = models.CharField(max_length=200, null=True)  # the first operator, if two must decide
    proposed_reason = models.CharField(max_length=1000, default="", db_default="", blank=True)
    decided_by = models.CharField(max_length=200, null=True)
    decided_at = models.DateTimeField(null=True)
    # An operator has approved without the optional statement that exports are destroyed.
    keeps_exports = models.BooleanField(default=False, db_default=False)
    created_at = models.DateTimeField(auto_now_add=True)
    # When a restored database has brought it back, and the end of its hold: see `audit.services.revived`.
    revived_at = models.DateTimeField(null=True)
    held_until = models.DateTimeField(null=True)

    class Meta:
        default_permissions = ("view",)
        indexes = [
            models.Index(fields=["kind", "subject"]),
            models.Index(fields=["created_at"], name="decision_by_age"),
            models.Index(fields=["created_at"], name="decision_open", condition=Q(state="proposed")),
            models.Index(fields=["revived_at"], name="decision_revived", condition=Q(revived_at__isnull=False)),
            *(
                models.Index(fields=[column, "created_at"], name=f"decision_{column}")
                for column in ("state", "kind", "user_id", "asked_by", "proposed_by", "decided_by")
            ),
            models.Index(KEY_ID, "created_at", name="decision_of_key"),
            GinIndex(STATED_IDS, name="decision_by_stated_id", fastupdate=False),
            GinIndex(words_of(PLANNED_NAMES), name="decision_by_key_name", condition=ABOUT_PLAN, fastupdate=False),
            GinIndex(words_of(REASONS), name="decision_by_reason", fastupdate=False),
        ]
        constraints = [
            models.UniqueConstraint(
                fields=["kind", "subject"], condition=Q(state="proposed"), name="one_open_proposal_per_subject"
            ),
            models.CheckConstraint(
                name="decision_is_whole",
                condition=Q(state__in=["taken", "used", "rejected"], decided_by__isnull=False, decided_at__isnull=False)
                | Q(state__in=["proposed", "void", "expired"], decided_by__isnull=True, decided_at__isnull=True),
            ),
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def restore_warning(self) -> str:
        """The sentences that operators must read before they answer a revived decision. Otherwise empty."""
        if self.revived_at is None or self.state != self.State.PROPOSED:
            return ""
        revived, check = "A database restore brought this back.", "Check that it did not end in the lost period."
        if self.held_until is None:
            return f"{revived} {check}"
        if self.held_until > timezone.now():
            return f"{revived} This vertex is asking its peers whether it has ended, and has no answer yet."
        return f"{revived} No peer has confirmed that it is still pending. {check}"
