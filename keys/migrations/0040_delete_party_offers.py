"""The removal of the signers' last offers of a multiplication. The event log keeps each downgrade."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("keys", "0039_memory_withdrawn_at")]

    operations = [migrations.DeleteModel("PartyOffer")]
