import uuid

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0010_siem'),
    ]

    operations = [
        migrations.CreateModel(
            name='Holding',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('key_id', models.UUIDField()),
                ('gid', models.BinaryField(max_length=32)),
                ('origin', models.BinaryField(max_length=32)),
                ('threshold', models.PositiveSmallIntegerField()),
                ('is_old', models.BooleanField()),
                ('party', models.BinaryField(max_length=32)),
                ('holder', models.CharField(blank=True, db_default='', max_length=64)),
                ('kind', models.CharField(choices=[('share', 'old share'), ('parked', 'parked share'), ('backup', 'backup of a share'), ('restored', 'share restored from a backup'), ('export', 'whole key, exported'), ('import', 'whole key, imported')], max_length=8)),
                ('count', models.PositiveIntegerField(db_default=1)),
                ('declaration', models.BinaryField(null=True)),
                ('serial', models.BigIntegerField(db_default=-1)),
                ('since', models.DateTimeField()),
                ('ended_at', models.DateTimeField(null=True)),
                ('lost_at', models.DateTimeField(null=True)),
                ('stated_at', models.DateTimeField(null=True)),
                ('changed_at', models.DateTimeField(null=True)),
                ('due_at', models.DateTimeField(null=True)),
                ('compared', models.BooleanField(db_default=False)),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['origin'], name='holding_by_origin'), models.Index(condition=models.Q(('ended_at', None)), fields=['key_id'], name='holding_standing'), models.Index(condition=models.Q(('due_at__isnull', False)), fields=['due_at'], name='holding_due'), models.Index(condition=models.Q(('stated_at__isnull', False)), fields=['stated_at'], name='holding_stated')],
                'constraints': [models.UniqueConstraint(fields=('key_id', 'gid', 'party', 'kind'), name='one_holding_per_kind')],
            },
        ),
    ]
