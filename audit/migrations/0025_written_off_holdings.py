from django.db import migrations, models

KINDS = [
    ("share", "old share"),
    ("parked", "parked share"),
    ("backup", "backup of a share"),
    ("restored", "share restored from a backup"),
    ("export", "whole key, exported"),
    ("import", "whole key, imported"),
    ("stolen", "thief's copy of a share"),
]


class Migration(migrations.Migration):
    dependencies = [("audit", "0024_absent_keys")]

    operations = [
        migrations.AddField("holding", "stolen_at", models.DateTimeField(null=True)),
        migrations.AddField("holding", "refused_at", models.DateTimeField(null=True)),
        migrations.AlterField("holding", "kind", models.CharField(choices=KINDS, max_length=8)),
    ]
