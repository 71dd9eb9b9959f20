import uuid

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0021_peers'),
        ('peers', '0001_initial'),
        ('reshare', '0006_move_without_user'),
    ]

    operations = [
        migrations.CreateModel(
            name='StandingApproval',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('initiator', models.CharField(max_length=64)),
                ('scheme', models.CharField(max_length=10)),
                ('members', models.JSONField()),
                ('threshold', models.PositiveSmallIntegerField()),
                ('policy_hash', models.CharField(max_length=64)),
                ('keys_a_day', models.PositiveIntegerField()),
                ('created_at', models.DateTimeField(auto_now_add=True)),
                ('peer', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='standing_approvals', to='peers.peer')),
                ('policy', models.ForeignKey(null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='+', to='keys.policy')),
                ('user', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='standing_approvals', to='keys.apiuser')),
            ],
            options={
                'default_permissions': ('view',),
            },
        ),
        migrations.CreateModel(
            name='Plan',
            fields=[
                ('id', models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ('kind', models.CharField(max_length=8)),
                ('text', models.TextField()),
                ('signature', models.TextField(blank=True, default='')),
                ('asked_by', models.CharField(max_length=200)),
                ('token', models.CharField(blank=True, default='', max_length=16)),
                ('driver', models.CharField(max_length=64)),
                ('turn', models.PositiveIntegerField(default=0)),
                ('relay', models.CharField(max_length=300, null=True)),
                ('absent', models.JSONField(default=list)),
                ('unseated', models.JSONField(default=dict)),
                ('positions', models.JSONField(default=dict)),
                ('rules', models.JSONField(default=dict)),
                ('terms', models.JSONField(default=dict)),
                ('decision', models.UUIDField(null=True)),
                ('opened_at', models.DateTimeField(null=True)),
                ('approved_at', models.DateTimeField(null=True)),
                ('stop', models.JSONField(null=True)),
                ('reported', models.CharField(blank=True, default='', max_length=64)),
                ('steps', models.PositiveIntegerField(default=0)),
                ('heard_at', models.DateTimeField()),
                ('changed_at', models.DateTimeField()),
                ('due_at', models.DateTimeField()),
                ('deadline', models.DateTimeField()),
                ('created_at', models.DateTimeField(auto_now_add=True)),
                ('ended_at', models.DateTimeField(null=True)),
                ('move', models.OneToOneField(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='plan', to='reshare.move')),
                ('operation', models.ForeignKey(db_constraint=False, null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='plans', to='keys.operation')),
                ('owner', models.ForeignKey(null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='+', to='keys.apiuser')),
                ('standing', models.ForeignKey(null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='plans', to='peers.standingapproval')),
            ],
            options={
                'default_permissions': ('view',),
            },
        ),
        migrations.CreateModel(
            name='PlannedKey',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('index', models.PositiveSmallIntegerField()),
                ('policy_hash', models.CharField(blank=True, default='', max_length=64)),
                ('seats', models.JSONField(default=dict)),
                ('room', models.CharField(blank=True, default='', max_length=64)),
                ('attempts', models.PositiveSmallIntegerField(default=0)),
                ('error', models.TextField(blank=True, default='')),
                ('tried_at', models.DateTimeField(null=True)),
                ('refusal', models.JSONField(null=True)),
                ('done', models.BooleanField(default=False)),
                ('moved', models.OneToOneField(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='+', to='reshare.movedkey')),
                ('plan', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='keys', to='peers.plan')),
                ('policy', models.ForeignKey(null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='+', to='keys.policy')),
                ('share', models.ForeignKey(db_constraint=False, null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='planned', to='keys.keyshare')),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.UniqueConstraint(fields=('plan', 'index'), name='one_row_per_planned_key')],
            },
        ),
        migrations.AddIndex(
            model_name='plan',
            index=models.Index(condition=models.Q(('ended_at__isnull', True)), fields=['due_at'], name='plan_open'),
        ),
        migrations.AddIndex(
            model_name='plan',
            index=models.Index(fields=['kind', 'created_at'], name='plan_by_kind'),
        ),
        migrations.AddIndex(
            model_name='plan',
            index=models.Index(fields=['asked_by', 'created_at'], name='plan_by_caller'),
        ),
        migrations.AddIndex(
            model_name='plan',
            index=models.Index(fields=['standing', 'approved_at'], name='plan_by_standing'),
        ),
    ]
