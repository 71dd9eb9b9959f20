from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('peers', '0007_recovery_kits'),
    ]

    operations = [
        migrations.AddField(
            model_name='plan',
            name='relays',
            field=models.JSONField(db_default={}, default=dict),
        ),
    ]
