from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0014_search'),
    ]

    operations = [
        migrations.AddField(
            model_name='decision',
            name='keeps_exports',
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
