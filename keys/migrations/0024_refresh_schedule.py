from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0023_key'),
    ]

    operations = [
        migrations.AddField(
            model_name='policy',
            name='confirms_refresh',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name='policy',
            name='refresh_every_days',
            field=models.PositiveSmallIntegerField(blank=True, null=True),
        ),
        migrations.AddIndex(
            model_name='keyshare',
            index=models.Index(condition=models.Q(('state__in', ['active', 'retiring'])), fields=['policy', 'created_at'], name='share_in_use_by_policy'),
        ),
        migrations.AddIndex(
            model_name='keyshare',
            index=models.Index(condition=models.Q(('state__in', ['active', 'retiring'])), fields=['user', 'created_at'], name='share_in_use_by_user'),
        ),
        migrations.AddIndex(
            model_name='policy',
            index=models.Index(condition=models.Q(('refresh_every_days__isnull', False)), fields=['id'], name='policy_scheduled'),
        ),
    ]
