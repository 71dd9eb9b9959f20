import django.db.models.functions.comparison
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0020_repetitions'),
    ]

    operations = [
        migrations.AddField(
            model_name='operation',
            name='with_peers',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name='policy',
            name='callers',
            field=models.JSONField(blank=True, db_default=[], default=list),
        ),
        migrations.AddField(
            model_name='policy',
            name='callers_sign_anything',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name='protocolsession',
            name='peer',
            field=models.CharField(blank=True, db_default='', default='', max_length=64),
        ),
        migrations.AddIndex(
            model_name='keyshare',
            index=models.Index(fields=['public_key'], name='share_by_public_key'),
        ),
        migrations.AddIndex(
            model_name='keyshare',
            index=models.Index(django.db.models.functions.comparison.Coalesce('activated_at', 'quarantined_at'), models.F('id'), name='share_by_change'),
        ),
    ]
