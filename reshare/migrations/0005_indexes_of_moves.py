from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0018_indexes'),
        ('reshare', '0004_moves'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='reshare',
            index=models.Index(fields=['rid'], name='reshare_by_rid'),
        ),
        migrations.AddIndex(
            model_name='reshare',
            index=models.Index(fields=['new_gid'], name='reshare_by_new_gid'),
        ),
    ]
