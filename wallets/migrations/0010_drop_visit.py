from django.db import migrations


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0009_drop_refused_at'),
    ]

    operations = [
        migrations.RemoveField(model_name='payment', name='visit'),
    ]
