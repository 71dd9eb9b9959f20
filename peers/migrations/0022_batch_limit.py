"""The size of a move's next batch."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("peers", "0021_removed_peers")]

    operations = [migrations.AddField("plan", "batch_limit", models.PositiveSmallIntegerField(null=True))]
