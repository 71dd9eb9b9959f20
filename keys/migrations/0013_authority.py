from datetime import timedelta

from django.conf import settings
from django.db import migrations, models
from django.utils import timezone

# Subject and facts come from the running code, because it must recognise the repeated call.
from audit.services import statement_hash
from keys.policies.approvals import arguments_of, subject_of
from keys.policies.request import GuardedCall
from keys.policies.statements import statement_of

DECISION_STATE = {"pending": "proposed", "approved": "taken", "denied": "rejected", "used": "used", "expired": "expired"}


def approvals_to_decisions(apps, schema_editor):
    """Make a decision of each approval, with the same id and times."""
    Approval, Decision = apps.get_model("keys", "Approval"), apps.get_model("audit", "Decision")
    rows = Approval.objects.select_related("rule", "share__user").order_by("created_at")
    # Several spellings of a signature are one call now. A recent denial of one holds for all, and only one can wait.
    recent = timezone.now() - timedelta(seconds=settings.VERTEX_APPROVAL_LIFE)
    denied = {subject_of(call_of(row), row.rule, call_of(row).share.id) for row in rows.filter(state="denied", decided_at__gte=recent)}
    waiting = set()
    for row in rows.iterator():
        call, state = call_of(row), DECISION_STATE[row.state]
        subject, arguments = subject_of(call, row.rule, call.share.id), arguments_of(call, row.rule)
        if (state in ("proposed", "taken") and subject in denied) or (state == "proposed" and subject in waiting):
            state = "void"
        if state == "proposed":
            waiting.add(subject)
        decided = {"decided_by": row.decided_by, "decided_at": row.decided_at} if row.decided_at is not None else {}
        if decided and state in ("void", "expired"):  # a constraint forbids the two fields in these states
            arguments |= {"decided_by": row.decided_by, "decided_at": row.decided_at.isoformat()}
            decided = {}
        statement = statement_of(row.share, arguments)
        Decision.objects.create(
            id=row.id,
            kind="call",
            subject=subject,
            arguments=arguments,
            state=state,
            statement=statement,
            statement_hash=statement_hash(statement),
            reason=row.reason,
            user_id=row.user_id,
            asked_by=f"user:{row.user_id}",
            **decided,
        )
        Decision.objects.filter(id=row.id).update(created_at=row.created_at)


def call_of(approval):
    return GuardedCall(approval.share, approval.action, approval.request)


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0003_authority'),
        ('keys', '0012_inbox'),
    ]

    operations = [
        migrations.AddField(
            model_name='apikey',
            name='issued_to',
            field=models.CharField(blank=True, default='', max_length=200),
        ),
        migrations.AddField(
            model_name='operation',
            name='token',
            field=models.CharField(blank=True, default='', max_length=16),
        ),
        migrations.AddField(
            model_name='policy',
            name='allows',
            field=models.JSONField(blank=True, default=list),
        ),
        migrations.CreateModel(
            name='Stop',
            fields=[
                ('id', models.PositiveSmallIntegerField(default=1, editable=False, primary_key=True, serialize=False)),
                ('stopped_by', models.CharField(max_length=200)),
                ('reason', models.CharField(blank=True, default='', max_length=1000)),
                ('stopped_at', models.DateTimeField(auto_now_add=True)),
            ],
            options={
                'verbose_name': 'emergency stop',
                'verbose_name_plural': 'emergency stop',
                'default_permissions': ('view',),
                'constraints': [models.CheckConstraint(condition=models.Q(('id', 1)), name='one_stop')],
            },
        ),
        migrations.RunPython(approvals_to_decisions),
        migrations.DeleteModel(
            name='Approval',
        ),
    ]
