from django.db import migrations, models

NUMBER_IDENTICAL_PAYMENTS = """
UPDATE wallets_payment AS payment SET occurrence = numbered.occurrence
  FROM (SELECT id, row_number() OVER (PARTITION BY user_id, idempotency_key, fingerprint ORDER BY position) - 1
          FROM wallets_payment WHERE idempotency_key IS NOT NULL) AS numbered (id, occurrence)
 WHERE numbered.id = payment.id AND numbered.occurrence > 0;
"""
# Earlier releases didn't store what they had advised, so we assume the worst that each row allows.
#
# 1. A payment that has given its nonce back may have been sped up with that nonce, or may be yet. This includes one
#    that waits for a peer's approval, because its row doesn't show whether a response named the nonce.
# 2. A refused payment may have moved to a new key. Its row doesn't show whether it was in a batch.
# 3. A response may have named the nonce of a payment that is being signed.
SETTLE_UNSIGNED_PAYMENTS = """
UPDATE wallets_payment AS payment SET is_refusal_final = true, settled_refusal = jsonb_build_object(
           'err_type', 'executor_result', 'err_code', 'nothing_signed', 'advice', 'check',
           'err_msg', 'nothing was signed: before an upgrade, this payment had a nonce and gave it back, so this key '
               || 'will never pay it. Look up the account''s transactions. Pay with a new Idempotency-Key only if '
               || 'none of them, such as your own speed-up, is this payment. Never send it with a nonce that an error '
               || 'named before the upgrade')
 WHERE idempotency_key IS NOT NULL AND message IS NULL AND began_at IS NOT NULL AND NOT names_nonce;

UPDATE wallets_payment AS payment
   SET settled_refusal = jsonb_build_object(
           'err_type', 'executor_result', 'err_code', 'nothing_signed',
           'err_msg', 'nothing was signed: this payment was refused before an upgrade'),
       is_refusal_final = true
 WHERE idempotency_key IS NOT NULL AND message IS NULL AND refused_at IS NOT NULL AND settled_refusal IS NULL;

UPDATE wallets_payment SET is_released = true WHERE message IS NOT NULL AND signed IS NULL AND NOT fills_gap;
"""
TRIGGERS = """
CREATE FUNCTION wallets_settled_once() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'payment % must keep its identity, and the nonce or refusal with which it was settled', OLD.id
        USING ERRCODE = 'restrict_violation';
END $$;

CREATE TRIGGER settled_once BEFORE UPDATE ON wallets_payment FOR EACH ROW WHEN (
    (OLD.user_id, OLD.idempotency_key, OLD.fingerprint, OLD.occurrence)
        IS DISTINCT FROM (NEW.user_id, NEW.idempotency_key, NEW.fingerprint, NEW.occurrence)
    OR (OLD.is_released OR OLD.signed IS NOT NULL) AND (
        (OLD.nonce, OLD.message) IS DISTINCT FROM (NEW.nonce, NEW.message) OR NOT NEW.is_released AND NEW.signed IS NULL)
    OR OLD.is_refusal_final AND (NOT NEW.is_refusal_final OR OLD.settled_refusal IS DISTINCT FROM NEW.settled_refusal)
) EXECUTE FUNCTION wallets_settled_once();

CREATE FUNCTION wallets_one_nonce() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM wallets_payment WHERE id = NEW.original AND nonce IS DISTINCT FROM NEW.nonce) THEN
        RAISE EXCEPTION 'version % must have the nonce of payment %', NEW.id, NEW.original
            USING ERRCODE = 'restrict_violation';
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER one_nonce BEFORE INSERT OR UPDATE OF original, nonce, message ON wallets_payment FOR EACH ROW
    WHEN (NEW.original IS NOT NULL AND NEW.message IS NOT NULL) EXECUTE FUNCTION wallets_one_nonce();
"""


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0006_refused_at'),
    ]

    operations = [
        migrations.RemoveConstraint(model_name='payment', name='one_payment_per_idempotency_key'),
        migrations.AddField(
            model_name='payment', name='occurrence', field=models.SmallIntegerField(db_default=0, default=0)
        ),
        migrations.AddField(model_name='payment', name='settled_refusal', field=models.JSONField(null=True)),
        migrations.AddField(
            model_name='payment', name='is_refusal_final', field=models.BooleanField(db_default=False, default=False)
        ),
        migrations.AddField(model_name='payment', name='question', field=models.UUIDField(null=True)),
        migrations.AddField(
            model_name='payment', name='label', field=models.CharField(db_default='', default='', max_length=64)
        ),
        # Pending checks of the foreign key would keep the table from being altered after the updates.
        migrations.RunSQL(
            ['SET CONSTRAINTS ALL IMMEDIATE', NUMBER_IDENTICAL_PAYMENTS, SETTLE_UNSIGNED_PAYMENTS],
            migrations.RunSQL.noop,
        ),
        # 0009 drops the column.
        migrations.SeparateDatabaseAndState(
            state_operations=[migrations.RemoveField(model_name='payment', name='refused_at')]
        ),
        migrations.AddConstraint(
            model_name='payment',
            constraint=models.UniqueConstraint(
                condition=models.Q(('idempotency_key__isnull', False)),
                fields=('user', 'idempotency_key', 'fingerprint', 'occurrence'),
                name='one_identity_per_keyed_payment',
            ),
        ),
        migrations.AddConstraint(
            model_name='payment',
            constraint=models.CheckConstraint(
                condition=models.Q(settled_refusal__isnull=True, is_refusal_final=False)
                | models.Q(settled_refusal__isnull=False, message__isnull=True),
                name='refused_payment_has_no_message',
            ),
        ),
        migrations.RunSQL([TRIGGERS], 'DROP FUNCTION wallets_settled_once, wallets_one_nonce CASCADE'),
    ]
