from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("reshare", "0023_unanswered_challenges")]

    operations = [
        migrations.AddField(
            model_name="reshare",
            name="receipts_applied",
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
    ]
