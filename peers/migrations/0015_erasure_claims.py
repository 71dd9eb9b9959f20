import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("peers", "0014_reasons"),
    ]

    operations = [
        migrations.CreateModel(
            name="QueuedClaim",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("peer_id", models.UUIDField()),
                ("share_id", models.UUIDField()),
                ("topic", models.UUIDField(db_index=True, null=True)),
                ("created_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("due_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), db_index=True)),
            ],
            options={
                "default_permissions": (),
            },
        ),
    ]
