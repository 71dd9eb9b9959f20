from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("keys", "0038_erasure_claims")]

    operations = [migrations.AddField("erasure", "memory_withdrawn_at", models.DateTimeField(null=True))]
