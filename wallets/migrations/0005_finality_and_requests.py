import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0004_joined_speed_ups'),
    ]

    operations = [
        migrations.CreateModel(
            name='FinalizingChain',
            fields=[
                ('chain', models.BigIntegerField(primary_key=True, serialize=False)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.AddField(
            model_name='payment',
            name='used_block',
            field=models.BigIntegerField(null=True),
        ),
        migrations.CreateModel(
            name='VersionRequest',
            fields=[
                ('mark', models.BinaryField(max_length=32, primary_key=True, serialize=False)),
                ('named_fees', models.JSONField()),
                ('version', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='+', to='wallets.payment')),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
