from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('reshare', '0006_move_without_user'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='reshare',
            index=models.Index(condition=models.Q(('moved__isnull', True)), fields=['created_at', 'id'], name='reshare_without_move'),
        ),
    ]
