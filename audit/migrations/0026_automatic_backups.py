from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0025_written_off_holdings'),
    ]

    operations = [
        migrations.AddField(
            model_name='holding',
            name='file_state',
            field=models.CharField(blank=True, db_default='', default='', max_length=10),
        ),
        migrations.AddField(
            model_name='holding',
            name='uncopied',
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AlterField(
            model_name='holding',
            name='kind',
            field=models.CharField(choices=[('share', 'old share'), ('parked', 'parked share'), ('backup', 'backup of a share'), ('automatic', 'automatic backup'), ('restored', 'share restored from a backup'), ('export', 'whole key, exported'), ('import', 'whole key, imported'), ('stolen', "thief's copy of a share")], max_length=16),
        ),
    ]
