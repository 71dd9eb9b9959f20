"""The record of finished catch-up jobs. It starts empty, because nothing shows whether a job has finished before."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("keys", "0040_delete_party_offers")]

    operations = [
        migrations.CreateModel(
            name="FinishedCatchUp",
            fields=[
                ("job", models.CharField(max_length=40, primary_key=True, serialize=False)),
                ("finished_at", models.DateTimeField(auto_now_add=True)),
            ],
            options={"default_permissions": ()},
        ),
    ]
