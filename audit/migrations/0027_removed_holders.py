"""Room for the remark that follows the name of a removed peer."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("audit", "0026_automatic_backups")]

    operations = [migrations.AlterField("holding", "holder", models.CharField(blank=True, db_default="", max_length=100))]
