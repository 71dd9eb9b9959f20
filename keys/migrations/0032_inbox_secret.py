from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0031_share_first_in_order'),
    ]

    operations = [
        migrations.AddField(
            model_name='inbox',
            name='secret',
            field=models.CharField(max_length=64, null=True),
        ),
    ]
