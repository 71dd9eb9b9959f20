import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('reshare', '0011_logged_steps'),
    ]

    operations = [
        migrations.AddField(
            model_name='reshare',
            name='hello_at',
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name='reshare',
            name='waivers',
            field=models.JSONField(db_default={}, default=dict),
        ),
        migrations.AddField(
            model_name='reshare',
            name='wants_proofs',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.CreateModel(
            name='ShareReport',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('gid', models.BinaryField(max_length=32)),
                ('party', models.BinaryField(max_length=32)),
                ('state', models.CharField(default='ready', max_length=20)),
                ('serial', models.BigIntegerField(default=-1)),
                ('reported_at', models.DateTimeField(null=True)),
                ('message', models.BinaryField(null=True)),
                ('missing_at', models.DateTimeField(null=True)),
                ('proved_at', models.DateTimeField(null=True)),
                ('asked_since', models.DateTimeField(null=True)),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(condition=models.Q(('state', 'missing')), fields=['gid'], name='report_of_missing_share')],
                'constraints': [models.UniqueConstraint(fields=('gid', 'party'), name='one_report_per_share')],
            },
        ),
        migrations.CreateModel(
            name='ProofChallenge',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('party', models.BinaryField(max_length=32)),
                ('serial', models.BigIntegerField(default=-1)),
                ('message', models.BinaryField(null=True)),
                ('asked_at', models.DateTimeField(null=True)),
                ('answer', models.BinaryField(null=True)),
                ('paced_until', models.DateTimeField(null=True)),
                ('reshare', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='challenges', to='reshare.reshare')),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.UniqueConstraint(fields=('reshare', 'party'), name='one_challenge_per_party')],
            },
        ),
    ]
