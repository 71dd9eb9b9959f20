from typing import Any

import django.db.models.deletion
from django.db import migrations, models


def delete_moves_without_user(apps: Any, schema_editor: Any) -> None:
    """Delete the moves that an earlier release can't store."""
    apps.get_model("reshare.Move").objects.filter(user=None).delete()
    schema_editor.connection.check_constraints()  # a table with deferred checks can't be altered


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0021_peers'),
        ('reshare', '0005_indexes_of_moves'),
    ]

    operations = [
        migrations.AlterField(
            model_name='move',
            name='user',
            field=models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='moves', to='keys.apiuser'),
        ),
        migrations.RunPython(migrations.RunPython.noop, delete_moves_without_user),
    ]
