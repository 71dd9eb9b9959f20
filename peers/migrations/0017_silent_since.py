"""The time since which a peer has answered no question."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("peers", "0016_slots")]

    operations = [migrations.AddField("activity", "silent_since", models.DateTimeField(null=True))]
