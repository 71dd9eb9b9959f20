"""The custodians that operators have removed. The event log names the earlier ones."""

from django.db import migrations, models

EARLIER = """
    INSERT INTO peers_removedcustodian
    SELECT DISTINCT data->>'fingerprint' FROM audit_event WHERE action = 'custodian.removed'
"""


class Migration(migrations.Migration):
    dependencies = [("peers", "0010_former_cards"), ("audit", "0003_authority")]

    operations = [
        migrations.CreateModel(
            name="RemovedCustodian",
            fields=[("fingerprint", models.CharField(max_length=39, primary_key=True, serialize=False))],
            options={"default_permissions": ()},
        ),
        migrations.RunSQL(EARLIER, migrations.RunSQL.noop),
    ]
