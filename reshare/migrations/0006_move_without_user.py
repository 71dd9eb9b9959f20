import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0021_peers'),
        ('reshare', '0005_indexes_of_moves'),
    ]

    operations = [
        migrations.AlterField(
            model_name='move',
            name='user',
            field=models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='moves', to='keys.apiuser'),
        ),
    ]
