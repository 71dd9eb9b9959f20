import django.db.models.deletion
from django.db import migrations, models

# Challenges now belong to a party and a generation. Those of attempts that are no longer open have no use.
MOVE_CHALLENGES = """
    DELETE FROM reshare_proofchallenge AS challenge USING reshare_reshare AS attempt
     WHERE attempt.id = challenge.reshare_id
       AND (attempt.digest IS NULL OR attempt.state NOT IN ('running', 'voting', 'committed'));
    UPDATE reshare_proofchallenge AS challenge SET identity_id = attempt.identity_id, subject = attempt.digest
      FROM reshare_reshare AS attempt WHERE attempt.id = challenge.reshare_id;
    UPDATE reshare_sharereport AS report SET asked_since = NULL
     WHERE asked_since IS NOT NULL AND NOT EXISTS (
           SELECT FROM reshare_reshare WHERE new_gid = report.gid AND state IN ('running', 'voting', 'committed'));
    SET CONSTRAINTS ALL IMMEDIATE;
"""


def identity(**options):
    return models.ForeignKey(
        db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='+', to='keys.partyidentity', **options
    )


class Migration(migrations.Migration):

    dependencies = [
        ('reshare', '0020_holders_outside_room'),
    ]

    operations = [
        migrations.AddField(model_name='proofchallenge', name='identity', field=identity(null=True)),
        migrations.AddField(
            model_name='proofchallenge', name='subject', field=models.BinaryField(max_length=32, null=True)
        ),
        migrations.RunSQL(MOVE_CHALLENGES),
        migrations.RemoveConstraint(model_name='proofchallenge', name='one_challenge_per_party'),
        migrations.RemoveField(model_name='proofchallenge', name='reshare'),
        migrations.AlterField(model_name='proofchallenge', name='identity', field=identity()),
        migrations.AlterField(model_name='proofchallenge', name='subject', field=models.BinaryField(max_length=32)),
        migrations.AddField(
            model_name='proofchallenge', name='occasions', field=models.JSONField(db_default=[], default=list)
        ),
        migrations.AddField(
            model_name='proofchallenge',
            name='lane',
            field=models.CharField(
                blank=True,
                choices=[('ordered', 'Ordered'), ('automatic', 'Automatic')],
                db_default='',
                default='',
                max_length=9,
            ),
        ),
        migrations.AddField(
            model_name='proofchallenge', name='is_queued', field=models.BooleanField(db_default=False, default=False)
        ),
        migrations.AddField(
            model_name='proofchallenge', name='carried_answers', field=models.JSONField(db_default={}, default=dict)
        ),
        migrations.AddConstraint(
            model_name='proofchallenge',
            constraint=models.UniqueConstraint(
                fields=('subject', 'identity', 'party'), name='one_challenge_per_subject_and_party'
            ),
        ),
        migrations.AddIndex(
            model_name='proofchallenge',
            index=models.Index(
                condition=models.Q(('lane', ''), _negated=True), fields=['lane', 'subject'], name='challenge_in_lane'
            ),
        ),
        migrations.AddField(
            model_name='sharereport', name='occasions', field=models.JSONField(db_default=[], default=list)
        ),
        migrations.AddField(model_name='reshare', name='outside', field=models.JSONField(db_default=[], default=list)),
        # An override without a time or an outage can't be shown to still apply. Its decision stays in the audit app.
        migrations.RemoveField(model_name='reshare', name='accepted_losses'),
        migrations.AddField(model_name='reshare', name='override', field=models.JSONField(null=True)),
    ]
