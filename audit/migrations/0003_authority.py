from django.db import migrations, models
from django.db.models import F

from audit import chain


def digest(tag, statement):
    return chain.digest(tag, chain.canonical(statement).encode())


def proposals_to_decisions(apps, schema_editor):
    """Make a decision of each proposal to delete a share."""
    Decision, Deletion = apps.get_model("audit", "Decision"), apps.get_model("audit", "Deletion")
    Decision.objects.update(asked_by=F("proposed_by"))
    # Letting a restored share act is another kind of decision now, whose facts include the share's policy.
    Decision.objects.filter(state="proposed", kind="agree", statement__has_key="key_id").update(state="void")
    for deletion in Deletion.objects.filter(own=True).exclude(proposed_by=None).iterator():
        state = state_of(deletion)
        decided = state in ("taken", "rejected")
        decision = Decision.objects.create(
            kind="deletion",
            subject=str(deletion.id),
            state=state,
            statement=deletion.statement,
            statement_hash=digest("decision", deletion.statement),
            reason=deletion.reason,
            asked_by=deletion.proposed_by,
            proposed_by=deletion.proposed_by,
            decided_by=deletion.decided_by if decided else None,
            decided_at=deletion.decided_at if decided else None,
        )
        Decision.objects.filter(id=decision.id).update(created_at=deletion.proposed_at)


def state_of(deletion):
    """Return the state of a deletion's proposal. After a vote to abort, only a later proposal is open."""
    if deletion.decided_at is not None and deletion.decided_at >= deletion.proposed_at:
        return "rejected" if deletion.confirmed_at is None else "taken"
    waits = deletion.state == "pending" or (deletion.state == "aborted" and deletion.aborted_at < deletion.proposed_at)
    return "proposed" if waits and bytes(deletion.proposed_hash) == bytes(deletion.statement_hash) else "void"


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0002_decision'),
    ]

    operations = [
        migrations.AlterModelOptions(
            name='deletion',
            options={'default_permissions': ('view',), 'permissions': [('propose_deletion', 'Can propose and reject decisions'), ('approve_deletion', 'Can approve what another operator proposed')]},
        ),
        migrations.RemoveConstraint(
            model_name='decision',
            name='decision_is_whole',
        ),
        migrations.RemoveConstraint(
            model_name='deletion',
            name='deletion_proposal_is_whole',
        ),
        migrations.RemoveConstraint(
            model_name='deletion',
            name='deletion_decision_is_whole',
        ),
        migrations.RemoveConstraint(
            model_name='deletion',
            name='deletion_approved_as_shown',
        ),
        migrations.RenameField(
            model_name='decision',
            old_name='proposed_at',
            new_name='created_at',
        ),
        migrations.AddField(
            model_name='decision',
            name='arguments',
            field=models.JSONField(default=dict),
        ),
        migrations.AddField(
            model_name='decision',
            name='asked_by',
            field=models.CharField(default='', max_length=200),
            preserve_default=False,
        ),
        migrations.AddField(
            model_name='decision',
            name='user_id',
            field=models.UUIDField(null=True),
        ),
        migrations.AlterField(
            model_name='decision',
            name='proposed_by',
            field=models.CharField(max_length=200, null=True),
        ),
        migrations.AlterField(
            model_name='decision',
            name='state',
            field=models.CharField(choices=[('proposed', 'Proposed'), ('taken', 'Taken'), ('used', 'Used'), ('rejected', 'Rejected'), ('void', 'Void'), ('expired', 'Expired')], default='proposed', max_length=8),
        ),
        migrations.RunPython(proposals_to_decisions),
        migrations.RemoveField(
            model_name='deletion',
            name='approved_hash',
        ),
        migrations.RemoveField(
            model_name='deletion',
            name='proposed_at',
        ),
        migrations.RemoveField(
            model_name='deletion',
            name='proposed_by',
        ),
        migrations.RemoveField(
            model_name='deletion',
            name='proposed_hash',
        ),
        migrations.RemoveField(
            model_name='deletion',
            name='statement_hash',
        ),
        migrations.AddIndex(
            model_name='decision',
            index=models.Index(condition=models.Q(('state', 'proposed')), fields=['created_at'], name='decision_open'),
        ),
        migrations.AddConstraint(
            model_name='decision',
            constraint=models.CheckConstraint(condition=models.Q(models.Q(('decided_at__isnull', False), ('decided_by__isnull', False), ('state__in', ['taken', 'used', 'rejected'])), models.Q(('decided_at__isnull', True), ('decided_by__isnull', True), ('state__in', ['proposed', 'void', 'expired'])), _connector='OR'), name='decision_is_whole'),
        ),
        migrations.AddConstraint(
            model_name='deletion',
            constraint=models.CheckConstraint(condition=models.Q(models.Q(('decided_at__isnull', True), ('decided_by__isnull', True)), models.Q(('decided_at__isnull', False), ('decided_by__isnull', False)), _connector='OR'), name='deletion_decision_is_whole'),
        ),
    ]
