from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('reshare', '0019_bulk_signs_alone'),
    ]

    operations = [
        migrations.AddField(
            model_name='proofchallenge',
            name='letters',
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name='proofchallenge',
            name='other_answers',
            field=models.JSONField(db_default={}, default=dict),
        ),
        migrations.AddField(
            model_name='reshare',
            name='reached',
            field=models.JSONField(db_default=[], default=list),
        ),
        migrations.AddField(
            model_name='reshare',
            name='receipts_passed_on',
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
    ]
