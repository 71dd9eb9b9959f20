from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0032_inbox_secret'),
    ]

    operations = [
        migrations.AddField(
            model_name='partyidentity',
            name='is_restored',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name='peerhead',
            name='log',
            field=models.BinaryField(db_default=b'', default=b'', max_length=8),
        ),
        migrations.RunSQL(
            """UPDATE keys_partyidentity SET is_restored = true
                WHERE id IN (SELECT identity_id FROM keys_keyshare WHERE backed_up_at IS NOT NULL)""",
            migrations.RunSQL.noop,
        ),
    ]
