import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0022_address_book_and_amounts'),
    ]

    operations = [
        migrations.CreateModel(
            name='Key',
            fields=[
            ],
            options={
                'proxy': True,
                'default_permissions': (),
                'indexes': [],
                'constraints': [],
            },
            bases=('keys.partyidentity',),
        ),
        migrations.AddField(
            model_name='rule',
            name='received_from',
            field=models.CharField(blank=True, db_default='', default='', editable=False, max_length=64),
        ),
        migrations.AddField(
            model_name='rule',
            name='took_over',
            field=models.JSONField(blank=True, db_default={}, default=dict, editable=False),
        ),
        migrations.AddField(
            model_name='rulecount',
            name='deleted_rule',
            field=models.JSONField(null=True),
        ),
        migrations.AlterField(
            model_name='rulecount',
            name='rule',
            field=models.ForeignKey(null=True, on_delete=django.db.models.deletion.SET_NULL, related_name='counts', to='keys.rule'),
        ),
    ]
