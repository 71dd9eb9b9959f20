from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('peers', '0004_stated_callers'),
    ]

    operations = [
        migrations.CreateModel(
            name='RefreshTry',
            fields=[
                ('key_id', models.UUIDField(primary_key=True, serialize=False)),
                ('share_id', models.UUIDField()),
                ('tries', models.PositiveIntegerField(default=0)),
                ('again_at', models.DateTimeField()),
                ('cause', models.CharField(choices=[('backup', 'Backup'), ('move', 'Move'), ('failed', 'Failed'), ('waiting', 'Waiting')], default='waiting', max_length=8)),
                ('reason', models.TextField(blank=True, default='')),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
