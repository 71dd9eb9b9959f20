from django.db import migrations, models

from audit.chain import EMPTY


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0009_peers'),
    ]

    operations = [
        migrations.CreateModel(
            name='SiemCursor',
            fields=[
                ('id', models.SmallIntegerField(primary_key=True, serialize=False)),
                ('destination', models.CharField(max_length=64)),
                ('seq', models.BigIntegerField(default=0)),
                ('hash', models.BinaryField(default=EMPTY, max_length=32)),
                ('error', models.TextField(default='')),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
