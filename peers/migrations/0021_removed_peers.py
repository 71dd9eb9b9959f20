"""Removed peers with their parties, and the steps by which a peer leaves."""

from django.db import migrations, models
from django.utils import timezone


class Migration(migrations.Migration):
    dependencies = [("peers", "0020_renewal")]

    operations = [
        migrations.AddField("peer", "receipts_only", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("peer", "relay_revoked_at", models.DateTimeField(null=True)),
        migrations.CreateModel(
            "RemovedPeer",
            [
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=100)),
                ("card", models.TextField()),
                ("identity_key", models.TextField()),
                ("relay_revoked_at", models.DateTimeField(null=True)),
                ("created_at", models.DateTimeField()),
                ("removed_at", models.DateTimeField(default=timezone.now)),
            ],
            options={"default_permissions": ()},
        ),
        migrations.CreateModel(
            "RemovedParty",
            [
                ("party", models.BinaryField(max_length=32, primary_key=True, serialize=False)),
                ("peer", models.ForeignKey("peers.removedpeer", on_delete=models.CASCADE, related_name="parties")),
                ("key_id", models.UUIDField(db_index=True, null=True)),
            ],
            options={"default_permissions": ()},
        ),
    ]
