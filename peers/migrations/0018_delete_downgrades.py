"""The removal of the multiplication that each peer's last letter stated. The event log keeps each downgrade."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("peers", "0017_silent_since")]

    operations = [
        migrations.RemoveField("activity", "corrected"),
        migrations.RemoveField("activity", "corrected_since"),
        migrations.RemoveField("activity", "downgraded_at"),
    ]
