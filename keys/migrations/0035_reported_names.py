from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0034_lost_periods'),
    ]

    operations = [
        migrations.AddField(
            model_name='partyname',
            name='reported_by',
            field=models.CharField(blank=True, db_default='', max_length=64),
        ),
    ]
