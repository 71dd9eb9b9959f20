from importlib import import_module

from django.db import migrations

FIRST = import_module("audit.migrations.0005_append").APPEND
BEFORE = "CREATE OR REPLACE " + FIRST[FIRST.index("FUNCTION audit_append") :]

# PostgreSQL checks Django's foreign keys at the commit, and a check waits if another transaction has locked the row.
# That transaction may wait for the log at the same time, which is a deadlock. So the checks run before the log's lock.
AFTER = BEFORE.replace("BEGIN\n", "BEGIN\n    SET CONSTRAINTS ALL IMMEDIATE;\n    SET CONSTRAINTS ALL DEFERRED;\n")


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0006_indexes'),
    ]

    operations = [
        migrations.RunSQL(AFTER, reverse_sql=BEFORE),
    ]
