from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('peers', '0008_relays_of_plans'),
    ]

    operations = [
        migrations.AddField(
            model_name='peer',
            name='letterbox_secret',
            field=models.CharField(max_length=64, null=True),
        ),
    ]
