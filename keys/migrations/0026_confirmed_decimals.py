from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0025_share_by_gid'),
    ]

    operations = [
        migrations.AddField(
            model_name='namedaddress',
            name='confirmed',
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
