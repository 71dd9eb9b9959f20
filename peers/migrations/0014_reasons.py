"""The reason that a request gives."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("peers", "0013_signed_requests")]

    operations = [
        migrations.AddField("plan", "reason", models.CharField(blank=True, db_default="", default="", max_length=200)),
    ]
