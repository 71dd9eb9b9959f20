from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("keys", "0037_erasures"),
    ]

    operations = [
        migrations.CreateModel(
            name="ErasureClaim",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("gid", models.BinaryField(max_length=32)),
                ("party", models.BinaryField(max_length=32)),
                ("signer", models.CharField(max_length=35)),
                ("at", models.DateTimeField()),
                ("encoded", models.TextField()),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.AddField(
            model_name="erasure",
            name="is_announced",
            field=models.BooleanField(db_default=False),
        ),
        migrations.AddField(
            model_name="erasure",
            name="is_memory_announced",
            field=models.BooleanField(db_default=False),
        ),
        migrations.AddField(
            model_name="erasure",
            name="is_rotation_announced",
            field=models.BooleanField(db_default=False),
        ),
        migrations.AddIndex(
            model_name="erasure",
            index=models.Index(
                condition=models.Q(("has_snapshot_protection", True), ("root_key_rotated_at", None)),
                fields=["created_at"],
                name="erasure_in_snapshots",
            ),
        ),
        migrations.AddIndex(
            model_name="erasure",
            index=models.Index(
                condition=models.Q(
                    ("share_id__isnull", False),
                    models.Q(
                        ("is_announced", False),
                        models.Q(models.Q(("memory_cleared_at__isnull", False)), ("is_memory_announced", False)),
                        models.Q(
                            models.Q(
                                ("root_key_rotated_at__isnull", False),
                                ("has_snapshot_protection", False),
                                _connector="OR",
                            ),
                            ("is_rotation_announced", False),
                        ),
                        _connector="OR",
                    ),
                ),
                fields=["created_at"],
                name="erasure_unannounced",
            ),
        ),
        migrations.AddConstraint(
            model_name="erasureclaim",
            constraint=models.UniqueConstraint(fields=("gid", "party", "signer"), name="one_claim_per_share"),
        ),
    ]
