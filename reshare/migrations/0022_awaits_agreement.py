from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("reshare", "0021_proofs_of_old_shares")]

    operations = [
        migrations.AddField(
            model_name="reshare",
            name="awaits_agreement",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
