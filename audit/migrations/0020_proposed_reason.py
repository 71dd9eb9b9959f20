from django.db import migrations, models

# Earlier releases overwrote the first operator's reason, which then remained only in the proposal's event.
FROM_EVENTS = """
    UPDATE audit_decision AS decision SET proposed_reason = CASE WHEN decided_by IS NULL THEN reason ELSE coalesce((
        SELECT left(data ->> 'reason', 1000) FROM audit_event
         WHERE subject = decision.subject AND action = 'decision.proposed' AND data ->> 'decision' = decision.id::text
         ORDER BY seq DESC LIMIT 1), '') END
     WHERE proposed_by IS NOT NULL
"""


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0019_held_deletions'),
    ]

    operations = [
        migrations.AddField(
            model_name='decision',
            name='proposed_reason',
            field=models.CharField(blank=True, db_default='', default='', max_length=1000),
        ),
        migrations.RunSQL(FROM_EVENTS, migrations.RunSQL.noop),
    ]
