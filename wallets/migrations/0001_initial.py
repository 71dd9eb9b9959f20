import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    initial = True

    dependencies = [
        ('keys', '0022_address_book_and_amounts'),
    ]

    operations = [
        migrations.CreateModel(
            name='Account',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('address', models.CharField(max_length=42)),
                ('public_key', models.BinaryField(max_length=33)),
                ('path', models.JSONField(default=list)),
                ('created_at', models.DateTimeField(auto_now_add=True)),
                ('user', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='+', to='keys.apiuser')),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['user', 'public_key'], name='account_of_key')],
                'constraints': [models.UniqueConstraint(fields=('user', 'address'), name='one_account_per_address')],
            },
        ),
    ]
