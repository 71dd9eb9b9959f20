from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('reshare', '0007_reshare_without_move'),
    ]

    operations = [
        migrations.AddField(
            model_name='movedkey',
            name='keeps_exports',
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
