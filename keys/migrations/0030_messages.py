import uuid

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0029_search'),
    ]

    operations = [
        migrations.CreateModel(
            name='Recipient',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('format', models.CharField(choices=[('mail', 'Mail'), ('slack', 'Slack'), ('mattermost', 'Mattermost')], max_length=10)),
                ('name', models.CharField(max_length=200)),
                ('server', models.CharField(default='', max_length=500)),
                ('sealed_url', models.BinaryField(default=b'')),
                ('topics', models.JSONField(default=list)),
                ('seq', models.BigIntegerField()),
                ('attempts', models.PositiveIntegerField(default=0)),
                ('next_at', models.DateTimeField()),
                ('lease', models.UUIDField(null=True)),
                ('error', models.CharField(blank=True, default='', max_length=300)),
                ('sent_at', models.DateTimeField(null=True, verbose_name='last message')),
                ('operator', models.OneToOneField(db_constraint=False, null=True, on_delete=django.db.models.deletion.CASCADE, related_name='+', to=settings.AUTH_USER_MODEL)),
            ],
            options={
                'default_permissions': ('view',),
            },
        ),
        migrations.CreateModel(
            name='Message',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('kind', models.PositiveSmallIntegerField(choices=[(1, 'Alarm'), (2, 'Expires'), (3, 'Waits'), (4, 'Ended'), (5, 'Channel'), (6, 'Test')])),
                ('sentence', models.TextField()),
                ('page', models.CharField(max_length=200)),
                ('occasion', models.CharField(max_length=200, null=True)),
                ('created_at', models.DateTimeField(auto_now_add=True)),
                ('sent_at', models.DateTimeField(null=True)),
                ('recipient', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='messages', to='keys.recipient')),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(condition=models.Q(('sent_at', None)), fields=['recipient', 'kind', 'id'], name='message_unsent'), models.Index(fields=['created_at'], name='message_by_age')],
                'constraints': [models.UniqueConstraint(fields=('recipient', 'occasion'), name='one_message_per_occasion')],
            },
        ),
    ]
