from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0012_kits'),
    ]

    operations = [
        migrations.AddField(model_name='kit', name='changed_at', field=models.DateTimeField(null=True)),
        migrations.AddField(model_name='kit', name='due_at', field=models.DateTimeField(db_index=True, null=True)),
        migrations.CreateModel(
            name='KitDrill',
            fields=[
                ('id', models.CharField(editable=False, max_length=64, primary_key=True, serialize=False)),
                ('kit_id', models.CharField(db_index=True, max_length=64)),
                ('encoded', models.BinaryField()),
                ('since', models.DateTimeField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
