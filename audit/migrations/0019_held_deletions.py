from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0018_dated_drills'),
    ]

    operations = [
        migrations.AddField(
            model_name='deletion',
            name='held',
            field=models.CharField(blank=True, choices=[('confirmation', 'Confirmation'), ('erasure', 'Erasure')], db_default='', default='', max_length=12),
        ),
    ]
