import uuid

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0019_held_deletions'),
        ('reshare', '0013_due_share_reports'),
    ]

    operations = [
        migrations.CreateModel(
            name='BulkDeletion',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('change', models.JSONField()),
                ('created_at', models.DateTimeField(auto_now_add=True)),
                ('decision', models.OneToOneField(null=True, on_delete=django.db.models.deletion.PROTECT, related_name='+', to='audit.decision')),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='BulkDeletionItem',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('state', models.CharField(choices=[('waiting', 'Waiting'), ('confirmed', 'Confirmed'), ('not_pending', 'Not Pending'), ('not_ready', 'Not Ready'), ('elsewhere', 'Elsewhere'), ('backups', 'Backups'), ('alarm', 'Alarm'), ('no_proof', 'No Proof'), ('different', 'Different'), ('changed', 'Changed'), ('cancelled', 'Cancelled')], max_length=12)),
                ('facts', models.JSONField(null=True)),
                ('bulk', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='items', to='reshare.bulkdeletion')),
                ('deletion', models.ForeignKey(on_delete=django.db.models.deletion.PROTECT, related_name='bulk_items', to='audit.deletion')),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(condition=models.Q(('state', 'waiting')), fields=['bulk'], name='bulk_item_waiting')],
                'constraints': [models.UniqueConstraint(fields=('bulk', 'deletion'), name='one_item_per_bulk_and_deletion')],
            },
        ),
    ]
