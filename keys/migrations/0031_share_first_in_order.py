from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0030_messages'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='keyshare',
            index=models.Index(condition=models.Q(('generation', 1)), fields=['created_at', 'id'], name='share_first_in_order'),
        ),
    ]
