from django.conf import settings
from django.db import migrations

# 0.6.0 deleted the mined payments of an Idempotency-Key that was still in use, so a key with a payment of that age may
# be incomplete. A key that has a payment without a label accepts no new ones, and so can't pay a deleted one again.
CLOSE_OLD_KEYS = """
UPDATE wallets_payment SET label = ''
 WHERE idempotency_key IS NOT NULL AND created_at < now() - make_interval(secs => %s)
"""


def close_old_keys(apps, schema_editor):
    schema_editor.execute(CLOSE_OLD_KEYS, [settings.VERTEX_OPERATION_LIFE])


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0007_settlement'),
    ]

    operations = [
        migrations.RunPython(close_old_keys, migrations.RunPython.noop),
    ]
