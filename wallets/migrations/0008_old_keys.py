from django.db import migrations

# 0.6.0 deleted the mined payments of an Idempotency-Key that was still in use, and nothing shows which keys it has left
# incomplete. A key that has a payment without a label accepts no new ones, and so can't pay a deleted one again.
CLOSE_OLD_KEYS = "UPDATE wallets_payment SET label = '' WHERE idempotency_key IS NOT NULL"


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0007_settlement'),
    ]

    operations = [
        migrations.RunSQL(CLOSE_OLD_KEYS, migrations.RunSQL.noop),
    ]
