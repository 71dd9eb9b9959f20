import uuid

import django.db.models.deletion
import django.db.models.functions.text
from django.db import migrations, models


class Migration(migrations.Migration):

    initial = True

    dependencies = [
        ('keys', '0021_peers'),
    ]

    operations = [
        migrations.CreateModel(
            name='Peer',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('name', models.CharField(max_length=64)),
                ('card', models.TextField()),
                ('identity_key', models.TextField(unique=True)),
                ('letter_key', models.BinaryField(max_length=32, unique=True)),
                ('letterbox', models.CharField(max_length=64, null=True, unique=True)),
                ('suspended_at', models.DateTimeField(null=True)),
                ('suspended_by', models.CharField(blank=True, default='', max_length=200)),
                ('created_at', models.DateTimeField(auto_now_add=True)),
            ],
            options={
                'default_permissions': ('view',),
            },
        ),
        migrations.CreateModel(
            name='AwaitedDecision',
            fields=[
                ('decision', models.UUIDField(primary_key=True, serialize=False)),
                ('relay', models.CharField(max_length=300)),
                ('until', models.DateTimeField()),
                ('notices', models.PositiveSmallIntegerField(default=0)),
                ('notice_at', models.DateTimeField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='OwnCard',
            fields=[
                ('id', models.PositiveSmallIntegerField(default=1, editable=False, primary_key=True, serialize=False)),
                ('text', models.TextField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='PeerParty',
            fields=[
                ('party', models.BinaryField(max_length=32, primary_key=True, serialize=False)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='SigningRequest',
            fields=[
                ('operation', models.OneToOneField(on_delete=django.db.models.deletion.CASCADE, primary_key=True, related_name='+', serialize=False, to='keys.operation')),
                ('item', models.JSONField()),
                ('signers', models.JSONField(null=True)),
                ('may_wait', models.BooleanField()),
                ('deadline', models.DateTimeField()),
                ('decision', models.UUIDField(null=True)),
                ('history', models.JSONField(default=dict)),
                ('attempt', models.UUIDField(db_index=True, null=True)),
                ('due_at', models.DateTimeField(null=True)),
                ('began_at', models.DateTimeField(null=True)),
                ('created_at', models.DateTimeField(auto_now_add=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='Activity',
            fields=[
                ('peer', models.OneToOneField(on_delete=django.db.models.deletion.CASCADE, primary_key=True, related_name='activity', serialize=False, to='peers.peer')),
                ('last_contact', models.DateTimeField(null=True)),
                ('invited_done', models.BigIntegerField(default=0)),
                ('invited_refused', models.BigIntegerField(default=0)),
                ('invited_failed', models.BigIntegerField(default=0)),
                ('asked_done', models.BigIntegerField(default=0)),
                ('asked_refused', models.BigIntegerField(default=0)),
                ('asked_failed', models.BigIntegerField(default=0)),
                ('failed_at', models.DateTimeField(null=True)),
                ('unfinished', models.PositiveSmallIntegerField(default=0)),
                ('unfinished_at', models.DateTimeField(null=True)),
                ('letters_refused', models.JSONField(default=dict)),
                ('named_until', models.DateTimeField(null=True)),
                ('named_share', models.UUIDField(null=True)),
                ('ask_at', models.DateTimeField(null=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.AddConstraint(
            model_name='peer',
            constraint=models.UniqueConstraint(django.db.models.functions.text.Lower('name'), name='one_peer_per_name'),
        ),
        migrations.AddField(
            model_name='awaiteddecision',
            name='peer',
            field=models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='+', to='peers.peer'),
        ),
        migrations.AddConstraint(
            model_name='owncard',
            constraint=models.CheckConstraint(condition=models.Q(('id', 1)), name='one_own_card'),
        ),
        migrations.AddField(
            model_name='peerparty',
            name='peer',
            field=models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='parties', to='peers.peer'),
        ),
        migrations.AddField(
            model_name='signingrequest',
            name='share',
            field=models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.PROTECT, related_name='+', to='keys.keyshare'),
        ),
        migrations.AddIndex(
            model_name='signingrequest',
            index=models.Index(fields=['share', 'due_at'], name='request_of_share'),
        ),
    ]
