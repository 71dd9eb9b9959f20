import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):

    initial = True

    dependencies = [
        ('keys', '0022_address_book_and_amounts'),
    ]

    operations = [
        migrations.CreateModel(
            name='Account',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('address', models.CharField(max_length=42)),
                ('public_key', models.BinaryField(max_length=33)),
                ('path', models.JSONField(default=list)),
                ('created_at', models.DateTimeField(auto_now_add=True)),
                ('user', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='+', to='keys.apiuser')),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['user', 'public_key'], name='account_of_key')],
                'constraints': [models.UniqueConstraint(fields=('user', 'address'), name='one_account_per_address')],
            },
        ),
        migrations.CreateModel(
            name='Payment',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('token', models.CharField(blank=True, max_length=16)),
                ('chain', models.BigIntegerField()),
                ('sender', models.CharField(max_length=42)),
                ('fingerprint', models.BinaryField(max_length=32)),
                ('idempotency_key', models.CharField(max_length=200, null=True)),
                ('position', models.SmallIntegerField(default=0)),
                ('names_nonce', models.BooleanField(default=False)),
                ('fills_gap', models.BooleanField(default=False)),
                ('visit', models.UUIDField(null=True)),
                ('asked_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ('is_closed', models.BooleanField(default=False)),
                ('approval_id', models.UUIDField(default=uuid.uuid4)),
                ('approval_fee', models.DecimalField(decimal_places=0, default=0, max_digits=160)),
                ('decisions', models.JSONField(default=dict)),
                ('nonce', models.BigIntegerField(null=True)),
                ('message', models.BinaryField(null=True)),
                ('operation', models.UUIDField(null=True)),
                ('error', models.JSONField(null=True)),
                ('is_released', models.BooleanField(default=False)),
                ('signed', models.BinaryField(null=True)),
                ('is_accepted', models.BooleanField(default=False)),
                ('began_at', models.DateTimeField(null=True)),
                ('used_at', models.DateTimeField(null=True)),
                ('due_at', models.DateTimeField(null=True)),
                ('created_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ('user', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='+', to='keys.apiuser')),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['user', 'fingerprint', 'is_closed'], name='payment_of_request'), models.Index(condition=models.Q(('due_at__isnull', False)), fields=['chain', 'sender', 'nonce'], name='payment_nonce'), models.Index(condition=models.Q(('due_at__isnull', False)), fields=['due_at'], name='payment_due'), models.Index(condition=models.Q(('due_at', None), ('message', None)), fields=['asked_at'], name='payment_unsigned'), models.Index(condition=models.Q(('due_at', None), ('used_at__isnull', False)), fields=['used_at'], name='payment_ended')],
                'constraints': [models.UniqueConstraint(condition=models.Q(('idempotency_key__isnull', False)), fields=('user', 'idempotency_key', 'position'), name='one_payment_per_idempotency_key'), models.CheckConstraint(condition=models.Q(models.Q(('message__isnull', False), ('nonce__isnull', False)), models.Q(('is_released', False), ('message__isnull', True), ('operation__isnull', True), ('signed__isnull', True)), _connector='OR'), name='fixed_payment_keeps_its_message')],
            },
        ),
    ]
