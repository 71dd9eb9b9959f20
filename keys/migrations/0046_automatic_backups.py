from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0045_renewal'),
    ]

    operations = [
        migrations.CreateModel(
            name='AcceptedRisk',
            fields=[
                ('key_id', models.UUIDField(primary_key=True, serialize=False)),
                ('accepted_at', models.DateTimeField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='BackupApproval',
            fields=[
                ('id', models.PositiveSmallIntegerField(default=1, editable=False, primary_key=True, serialize=False)),
                ('backup_key', models.CharField(max_length=64)),
                ('directory', models.TextField()),
                ('approved_at', models.DateTimeField()),
                ('directory_id', models.CharField(blank=True, default='', max_length=32)),
                ('fault', models.TextField(blank=True, default='')),
                ('fault_since', models.DateTimeField(null=True)),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.CheckConstraint(condition=models.Q(('id', 1)), name='one_backup_approval')],
            },
        ),
    ]
