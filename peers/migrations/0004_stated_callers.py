import uuid

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('peers', '0003_request_ids'),
    ]

    operations = [
        migrations.AddField(
            model_name='peerparty',
            name='callers',
            field=models.JSONField(null=True),
        ),
        migrations.AddField(
            model_name='peerparty',
            name='stated_at',
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name='plan',
            name='callers',
            field=models.JSONField(db_default={}, default=dict),
        ),
        migrations.CreateModel(
            name='CallersChange',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('share_id', models.UUIDField(db_index=True)),
                ('at', models.DateTimeField(null=True)),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['at', 'id'], name='callers_change_in_order')],
            },
        ),
        migrations.AlterField(
            model_name='plan',
            name='standing',
            field=models.ForeignKey(db_constraint=False, null=True, on_delete=models.DO_NOTHING, related_name='plans', to='peers.standingapproval'),
        ),
        migrations.RunSQL(
            migrations.RunSQL.noop,
            'UPDATE peers_plan SET standing_id = NULL WHERE standing_id NOT IN (SELECT id FROM peers_standingapproval)',
        ),
        # Ask each peer about all keys again, because the statements about callers travel with those letters.
        migrations.RunSQL('UPDATE peers_activity SET named_until = NULL, named_share = NULL', migrations.RunSQL.noop),
    ]
