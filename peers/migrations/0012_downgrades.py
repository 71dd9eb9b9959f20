from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('peers', '0011_removed_custodians'),
    ]

    operations = [
        migrations.AddField(
            model_name='activity',
            name='corrected_since',
            field=models.BigIntegerField(null=True),
        ),
        migrations.AddField(
            model_name='activity',
            name='downgraded_at',
            field=models.DateTimeField(null=True),
        ),
    ]
