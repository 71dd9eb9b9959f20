from django.db import migrations

# No query searches these columns, or a unique index serves it. Sorting them took most of the time of ANALYZE.
STATISTICS = "ALTER TABLE audit_event ALTER data SET STATISTICS {0}, ALTER previous SET STATISTICS {0}, ALTER hash SET STATISTICS {0}"


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0007_references_first'),
    ]

    operations = [
        migrations.RunSQL(STATISTICS.format(0), reverse_sql=STATISTICS.format(-1)),
    ]
