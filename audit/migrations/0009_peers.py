from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0008_statistics'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='event',
            index=models.Index(condition=models.Q(('actor__startswith', 'peer:')), fields=['actor', 'seq'], name='event_by_peers'),
        ),
    ]
