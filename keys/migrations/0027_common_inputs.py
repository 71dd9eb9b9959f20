from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0026_confirmed_decimals'),
    ]

    operations = [
        migrations.AddField(
            model_name='countedrequest',
            name='slot',
            field=models.BinaryField(max_length=32, null=True),
        ),
        migrations.AddIndex(
            model_name='countedrequest',
            index=models.Index(condition=models.Q(('slot__isnull', False)), fields=['slot'], name='inputs_by_slot'),
        ),
    ]
