"""A holder's statement that it requires signed requests."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("peers", "0012_downgrades")]

    operations = [
        migrations.AddField("peerparty", "has_signed_by", models.BooleanField(default=False, db_default=False)),
    ]
