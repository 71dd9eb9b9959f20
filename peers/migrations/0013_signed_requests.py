"""A holder's statement that it requires signed requests."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("peers", "0012_downgrades")]

    operations = [
        migrations.AddField("peerparty", "has_signed_by", models.BooleanField(default=False, db_default=False)),
        # Ask each peer about all keys again, because an older release has dropped this part of their statements.
        migrations.RunSQL("UPDATE peers_activity SET named_until = NULL, named_share = NULL", migrations.RunSQL.noop),
    ]
