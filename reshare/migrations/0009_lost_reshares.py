from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('reshare', '0008_keeps_exports'),
    ]

    operations = [
        migrations.AddField(
            model_name='reshare',
            name='lost_at',
            field=models.DateTimeField(null=True),
        ),
    ]
