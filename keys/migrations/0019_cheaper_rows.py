from django.db import migrations, models

# No query filters by these columns, or a unique index serves it. Sorting them took most of the time of ANALYZE.
STATISTICS = """
ALTER TABLE keys_protocolsession ALTER params SET STATISTICS {0}, ALTER posted SET STATISTICS {0}, ALTER settled SET STATISTICS {0};
ALTER TABLE keys_operation ALTER result SET STATISTICS {0}, ALTER request_id SET STATISTICS {0};
"""


class Migration(migrations.Migration):

    dependencies = [
        ('keys', '0018_indexes'),
    ]

    # A positive field has a CHECK constraint, which PostgreSQL parses again for each statement that writes a row.
    operations = [
        migrations.AlterField(model_name='operation', name='index', field=models.SmallIntegerField(null=True)),
        migrations.AlterField(model_name='operation', name='status', field=models.SmallIntegerField(null=True)),
        migrations.AlterField(model_name='protocolsession', name='room_size', field=models.SmallIntegerField(null=True)),
        migrations.AlterField(model_name='protocolsession', name='round', field=models.SmallIntegerField(default=0)),
        migrations.RunSQL(STATISTICS.format(0), reverse_sql=STATISTICS.format(-1)),
    ]
