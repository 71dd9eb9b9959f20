"""Policies, their rules, the counts for the rules' limits, and their questions to rule servers."""

import uuid

from django.db import models


class Policy(models.Model):
    """A named set of rules and grants for calls about a key.

    Rules refuse calls. The grants `confirms_deletion`, `confirms_refresh` and `allows` permit actions that would
    otherwise be refused or need an operator.
    """

    GRANTED = ("export", "backup", "reshare")
    MAX_REFRESH_DAYS = 3650

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=200, unique=True)
    # If true, old shares are deleted without an operator's confirmation.
    confirms_deletion = models.BooleanField(default=False)
    confirms_refresh = models.BooleanField(default=False, db_default=False)  # the same, but only in a refresh
    refresh_every_days = models.PositiveSmallIntegerField(null=True, blank=True)  # null without a schedule
    # The actions in `GRANTED` give the key or a share to another holder, who may then sign without the policy's rules.
    # `allows` lists the actions that this policy allows nevertheless.
    allows = models.JSONField(default=list, blank=True)
    # The names of the peers that may ask for signatures under this policy.
    callers = models.JSONField(default=list, db_default=[], blank=True)
    # If true, `callers` counts although no rule of this policy judges what is signed.
    callers_sign_anything = models.BooleanField(default=False, db_default=False)
    rules = models.ManyToManyField("keys.Rule", related_name="policies", blank=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        verbose_name_plural = "policies"
        indexes = [
            models.Index(fields=["id"], name="policy_scheduled", condition=models.Q(refresh_every_days__isnull=False))
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def has_grants(self) -> bool:
        return bool(self.confirms_deletion or self.confirms_refresh or self.allows or self.callers)


class Rule(models.Model):
    """One rule of a policy.

    The kind `external` asks a server. Its parameters are ``url``, ``pubkey`` (PEM) and ``jwt_alg``. The other kinds are
    built in (`keys.policies.builtin`), each with parameters of its own.
    """

    EXTERNAL = "external"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    name = models.CharField(max_length=200, unique=True)
    kind = models.CharField(max_length=20)
    parameters = models.JSONField(default=dict)
    # The fingerprint of the vertex with whose request the rule has come, or empty.
    received_from = models.CharField(max_length=64, default="", db_default="", blank=True, editable=False)
    # The ids of the rules whose counts it has taken over, each with the time until which their marks count for it.
    took_over = models.JSONField(default=dict, db_default={}, blank=True, editable=False)
    created_at = models.DateTimeField(auto_now_add=True)

    def __str__(self) -> str:
        return self.name


class RuleCount(models.Model):
    """The number of calls, or the amount in wei, that a rule has allowed for one key in one period."""

    rule = models.ForeignKey(Rule, null=True, on_delete=models.SET_NULL, related_name="counts")
    deleted_rule = models.JSONField(null=True)  # its id, kind and parameters, for a rule that takes this count over
    # The public key (hex) for which calls are counted. A reshare keeps the public key, so it doesn't reset the count.
    subject = models.CharField(max_length=80)
    period = models.BigIntegerField()  # beginning of the period, in seconds since 1970
    ends = models.BigIntegerField(db_index=True)  # end of the period; then the row can be deleted
    amount = models.DecimalField(max_digits=80, decimal_places=0, default=0)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["rule", "subject", "period"], name="one_count_per_period")]


class CountedRequest(models.Model):
    """A signing request that a rule has counted or has had approved. Its repetitions use up nothing."""

    # The hash of rule and request (`keys.policies.counts.Usage.mark`). A foreign key would lock the rule's row.
    mark = models.BinaryField(primary_key=True, max_length=32)
    ends = models.BigIntegerField(db_index=True)  # in seconds since 1970; from then on the request counts again
    # The largest amount that was counted under this mark. Transactions with the same nonce count only what exceeds it.
    amount = models.DecimalField(max_digits=80, decimal_places=0, default=0, db_default=0)
    # If this is set, the mark is of an input that all transactions in this slot spend (`keys.policies.replacements`).
    slot = models.BinaryField(null=True, max_length=32)

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["slot"], condition=models.Q(slot__isnull=False), name="inputs_by_slot")]


class RuleRequest(models.Model):
    """A question to a rule server. It is deleted once the server has answered or the vertex has stopped waiting.

    `token` is the JWT in which a worker has signed the question.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    rule = models.ForeignKey(Rule, on_delete=models.CASCADE, related_name="requests")
    claims = models.JSONField()
    token = models.TextField(default="", blank=True)
    created_at = models.DateTimeField(auto_now_add=True, db_index=True)
