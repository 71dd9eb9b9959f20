from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("reshare", "0022_awaits_agreement")]

    operations = [
        migrations.AddField(
            model_name="proofchallenge", name="noted_serial", field=models.BigIntegerField(db_default=-1, default=-1)
        ),
        migrations.AddField(
            model_name="proofchallenge", name="unanswered", field=models.JSONField(db_default={}, default=dict)
        ),
    ]
