from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("audit", "0023_waiting_confirmations")]

    operations = [
        migrations.AddField("holding", "key_absent", models.BooleanField(db_default=False, default=False)),
        migrations.AddIndex(
            "holding", models.Index(condition=models.Q(key_absent=True), fields=["key_id"], name="holding_key_absent")
        ),
    ]
