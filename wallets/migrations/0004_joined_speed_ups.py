from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0003_history'),
    ]

    operations = [
        migrations.AddField(
            model_name='paymentcursor',
            name='joined_until',
            field=models.DateTimeField(null=True),
        ),
    ]
