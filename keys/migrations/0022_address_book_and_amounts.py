import uuid

import django.db.models.functions.text
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0021_peers'),
    ]

    operations = [
        migrations.AddField(
            model_name='countedrequest',
            name='amount',
            field=models.DecimalField(db_default=0, decimal_places=0, default=0, max_digits=80),
        ),
        migrations.CreateModel(
            name='NamedAddress',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('name', models.CharField(max_length=64)),
                ('address', models.CharField(db_index=True, max_length=100)),
                ('chain', models.CharField(blank=True, default='', max_length=32)),
                ('decimals', models.PositiveSmallIntegerField(blank=True, null=True)),
                ('named_by', models.CharField(max_length=200)),
                ('created_at', models.DateTimeField(auto_now_add=True)),
            ],
            options={
                'constraints': [models.UniqueConstraint(fields=('address', 'chain'), name='one_name_per_address'), models.UniqueConstraint(django.db.models.functions.text.Lower('name'), models.F('chain'), name='one_address_per_name')],
            },
        ),
    ]
