from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0035_reported_names'),
    ]

    operations = [
        migrations.AddField(
            model_name='partyoffer',
            name='downgraded_at',
            field=models.DateTimeField(null=True),
        ),
        migrations.AddIndex(
            model_name='partyoffer',
            index=models.Index(fields=['downgraded_at'], name='offer_by_downgrade'),
        ),
    ]
