from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0019_cheaper_rows'),
    ]

    operations = [
        migrations.CreateModel(
            name='CountedRequest',
            fields=[
                ('mark', models.BinaryField(max_length=32, primary_key=True, serialize=False)),
                ('ends', models.BigIntegerField(db_index=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
