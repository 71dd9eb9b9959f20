"""Versions of payments, their outcomes, and operators' orders."""

from typing import Any

from django.db import migrations, models

from transactions.ethereum import keccak256

# Release 0.2.0 has stored a replacement as a payment of its own. Its first version was not mined when it began.
_LINK = """
    UPDATE wallets_payment AS later SET original = first.id
      FROM (SELECT DISTINCT ON (chain, sender, nonce) id, chain, sender, nonce, used_at FROM wallets_payment
             WHERE signed IS NOT NULL OR is_released ORDER BY chain, sender, nonce, began_at) AS first
     WHERE (later.chain, later.sender, later.nonce) = (first.chain, first.sender, first.nonce) AND later.id <> first.id
       AND later.message IS NOT NULL AND (later.names_nonce OR later.fills_gap)
       AND (first.used_at IS NULL OR later.began_at < first.used_at)
"""


def link_and_hash(apps: Any, editor: Any) -> None:
    editor.execute(_LINK)
    payments = apps.get_model("wallets", "Payment").objects
    for pk, signed in list(payments.exclude(signed=None).values_list("id", "signed")):
        payments.filter(id=pk).update(sent_hash=f"0x{keccak256(bytes(signed)).hex()}")


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0025_share_by_gid'),
        ('wallets', '0001_initial'),
    ]

    operations = [
        migrations.AddField(
            model_name="payment",
            name="is_replacement",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name='payment',
            name='account_nonce',
            field=models.BigIntegerField(null=True),
        ),
        migrations.AddField(
            model_name='payment',
            name='is_final',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name='payment',
            name='mined_hash',
            field=models.CharField(max_length=66, null=True),
        ),
        migrations.AddField(
            model_name='payment',
            name='named_fees',
            field=models.JSONField(null=True),
        ),
        migrations.AddField(
            model_name='payment',
            name='order',
            field=models.CharField(choices=[('speed_up', 'Speed Up'), ('cancel', 'Cancel')], db_default='', default='', max_length=8),
        ),
        migrations.AddField(
            model_name='payment',
            name='order_error',
            field=models.TextField(db_default='', default=''),
        ),
        migrations.AddField(
            model_name='payment',
            name='ordered_at',
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name='payment',
            name='original',
            field=models.UUIDField(null=True),
        ),
        migrations.AddField(
            model_name='payment',
            name='outcome',
            field=models.CharField(choices=[('paid', 'Paid'), ('reverted', 'Reverted'), ('cancelled', 'Cancelled'), ('replaced', 'Replaced'), ('unknown', 'Unknown')], db_default='', default='', max_length=9),
        ),
        migrations.AddField(
            model_name='payment',
            name='refusal',
            field=models.TextField(db_default='', default=''),
        ),
        migrations.AddField(
            model_name='payment',
            name='sent_hash',
            field=models.CharField(max_length=66, null=True),
        ),
        migrations.AddIndex(
            model_name='payment',
            index=models.Index(condition=models.Q(('original__isnull', False)), fields=['original'], name='payment_versions'),
        ),
        migrations.AddIndex(
            model_name='payment',
            index=models.Index(fields=['sent_hash'], name='payment_sent'),
        ),
        migrations.AddIndex(
            model_name='payment',
            index=models.Index(fields=['mined_hash'], name='payment_mined'),
        ),
        migrations.AddIndex(
            model_name='payment',
            index=models.Index(fields=['created_at'], name='payment_created'),
        ),
        migrations.RunPython(link_and_hash, migrations.RunPython.noop),
    ]
