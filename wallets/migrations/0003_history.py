"""The list of the payments of all chains."""

import uuid

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0002_versions'),
    ]

    operations = [
        migrations.CreateModel(
            name='PaymentCursor',
            fields=[
                ('id', models.SmallIntegerField(default=1, primary_key=True, serialize=False)),
                ('seq', models.BigIntegerField(default=0)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='PaymentNote',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('time', models.DateTimeField(auto_now_add=True)),
                ('data', models.JSONField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='PaymentRecord',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('time', models.DateTimeField()),
                ('is_payment', models.BooleanField(default=True)),
                ('user_id', models.UUIDField()),
                ('key_id', models.UUIDField()),
                ('share_id', models.UUIDField()),
                ('caller', models.CharField(max_length=200)),
                ('chain', models.TextField(default='')),
                ('sender', models.TextField(default='')),
                ('digest', models.CharField(max_length=64)),
                ('effects', models.JSONField(default=list)),
                ('signers', models.JSONField(default=list)),
                ('approvers', models.JSONField(default=list)),
                ('outcome', models.CharField(max_length=13)),
                ('reason', models.TextField(default='')),
                ('decision_id', models.UUIDField(null=True)),
                ('transaction_hash', models.TextField(default='')),
                ('wallet_payment_id', models.UUIDField(null=True)),
                ('is_final', models.BooleanField(default=False)),
                ('slots', models.JSONField(default=list)),
                ('terms', models.JSONField(default=list)),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(condition=models.Q(('is_payment', True)), fields=['time', 'id'], name='record_by_time'), models.Index(condition=models.Q(('is_payment', True)), fields=['user_id', 'time', 'id'], name='record_by_user'), models.Index(condition=models.Q(('is_payment', True)), fields=['chain', 'time', 'id'], name='record_by_chain'), models.Index(condition=models.Q(('is_payment', True)), fields=['caller', 'time', 'id'], name='record_by_caller'), models.Index(condition=models.Q(('is_payment', True)), fields=['user_id', 'outcome', 'time', 'id'], name='record_by_user_outcome'), models.Index(condition=models.Q(('is_payment', True)), fields=['user_id', 'chain', 'time', 'id'], name='record_by_user_chain'), models.Index(condition=models.Q(('is_payment', True)), fields=['key_id', 'outcome', 'time', 'id'], name='record_by_key_outcome'), models.Index(fields=['key_id', 'time', 'id'], name='record_by_key'), models.Index(fields=['outcome', 'is_payment', 'time', 'id'], name='record_by_outcome')],
            },
        ),
        migrations.CreateModel(
            name='PaymentTerm',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('text', models.TextField()),
                ('time', models.DateTimeField()),
                ('record', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='+', to='wallets.paymentrecord')),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['text', 'time', 'record'], name='term_in_order')],
            },
        ),
    ]
