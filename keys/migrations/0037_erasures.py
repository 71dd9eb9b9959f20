from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("keys", "0036_downgrades"),
    ]

    operations = [
        migrations.CreateModel(
            name="Erasure",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                (
                    "cause",
                    models.CharField(
                        choices=[
                            ("share", "Share"),
                            ("session", "Session"),
                            ("import", "Import"),
                            ("export", "Export"),
                            ("identity", "Identity"),
                            ("root_key", "Root Key"),
                        ],
                        max_length=8,
                    ),
                ),
                ("share_id", models.UUIDField(null=True)),
                ("data_key", models.CharField(max_length=32, null=True)),
                ("created_at", models.DateTimeField(auto_now_add=True)),
                ("epoch", models.BigIntegerField(null=True)),
                ("memory_cleared_at", models.DateTimeField(null=True)),
                ("is_only_reported", models.BooleanField(db_default=False)),
                ("has_snapshot_protection", models.BooleanField(db_default=False)),
                ("root_key_rotated_at", models.DateTimeField(null=True)),
            ],
            options={
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["share_id"], name="erasure_of_share"),
                    models.Index(fields=["epoch"], name="erasure_by_epoch"),
                    models.Index(
                        condition=models.Q(("memory_cleared_at", None)), fields=["created_at"], name="erasure_in_memory"
                    ),
                    models.Index(
                        condition=models.Q(("root_key_rotated_at", None)),
                        fields=["created_at"],
                        name="erasure_unrotated",
                    ),
                ],
            },
        ),
    ]
