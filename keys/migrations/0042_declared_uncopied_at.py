from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("keys", "0041_finished_catch_ups")]

    operations = [
        migrations.AddField(model_name="erasure", name="declared_uncopied_at", field=models.DateTimeField(null=True)),
    ]
