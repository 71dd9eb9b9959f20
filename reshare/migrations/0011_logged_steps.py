from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("reshare", "0010_unsigned_receipts")]

    operations = [
        migrations.AddField(
            model_name="reshare",
            name="logged_steps",
            field=models.JSONField(db_default=[], default=list),
        ),
    ]
