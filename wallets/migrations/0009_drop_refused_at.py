from django.db import migrations

# 0007 settled the payments that had `refused_at`, but left the column, so code that sets it may have run since. Such a
# payment may have moved to a new key, or been sped up with a nonce that it gave back, so its key must never pay it.
SETTLE_REFUSED_PAYMENTS = """
UPDATE wallets_payment SET is_refusal_final = true, settled_refusal = jsonb_build_object(
           'err_type', 'executor_result', 'err_code', 'nothing_signed', 'advice', 'check',
           'err_msg', 'nothing was signed: this payment was refused before an upgrade, so this key will never pay it. '
               || 'Look up the account''s transactions. Pay with a new Idempotency-Key only if none of them is this '
               || 'payment')
 WHERE idempotency_key IS NOT NULL AND message IS NULL AND refused_at IS NOT NULL AND settled_refusal IS NULL;
"""


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0008_old_keys'),
    ]

    operations = [
        # Pending checks of the foreign key would keep the table from being altered after the update.
        migrations.RunSQL(['SET CONSTRAINTS ALL IMMEDIATE', SETTLE_REFUSED_PAYMENTS], migrations.RunSQL.noop),
        migrations.RunSQL(
            'ALTER TABLE wallets_payment DROP COLUMN refused_at',
            'ALTER TABLE wallets_payment ADD COLUMN refused_at timestamp with time zone',
        ),
    ]
