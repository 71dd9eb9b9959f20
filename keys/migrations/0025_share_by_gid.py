from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0024_refresh_schedule'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='keyshare',
            index=models.Index(fields=['gid'], name='share_by_gid'),
        ),
    ]
