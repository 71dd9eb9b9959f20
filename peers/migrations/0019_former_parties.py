"""The parties of a replaced card, which only the same peer can claim again."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("peers", "0018_delete_downgrades")]

    operations = [
        migrations.AlterField(
            "peerparty",
            "peer",
            models.ForeignKey("peers.peer", null=True, on_delete=models.CASCADE, related_name="parties"),
        ),
        migrations.AddField(
            "peerparty",
            "former_peer",
            models.ForeignKey("peers.peer", null=True, on_delete=models.CASCADE, related_name="former_parties"),
        ),
    ]
