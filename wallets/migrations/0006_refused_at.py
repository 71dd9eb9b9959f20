from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('wallets', '0005_finality_and_requests'),
    ]

    operations = [
        migrations.AddField(
            model_name='payment',
            name='refused_at',
            field=models.DateTimeField(null=True),
        ),
    ]
