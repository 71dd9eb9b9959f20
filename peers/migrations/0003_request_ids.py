from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('peers', '0002_plans'),
    ]

    operations = [
        migrations.AddField(
            model_name='plan',
            name='request_id',
            field=models.CharField(blank=True, db_default='', default='', max_length=64),
        ),
    ]
