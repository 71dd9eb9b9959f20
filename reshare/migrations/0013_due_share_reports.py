from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("reshare", "0012_proofs_of_possession")]

    operations = [
        migrations.AddField(
            model_name="sharereport",
            name="due_at",
            field=models.DateTimeField(db_index=True, null=True),
        ),
    ]
