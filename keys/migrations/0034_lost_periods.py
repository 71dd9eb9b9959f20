import uuid
from datetime import timedelta

from django.db import migrations, models
from django.db.models import Q


def record_earlier_restores(apps, schema_editor):
    """Record a period for each restore that an earlier release has noticed. One restore can have caused two events."""
    events, periods = apps.get_model('audit', 'Event').objects, apps.get_model('keys', 'LostPeriod').objects
    stop = Q(action='vertex.stopped', actor='system', data__reason__startswith='the database was restored')
    for event in events.filter(Q(action='audit.cut') | stop).order_by('seq'):
        if not periods.filter(found_at__gt=event.time - timedelta(minutes=1)).exists():
            before = events.filter(seq__lt=event.seq).order_by('-seq').first()
            periods.create(since=(before or event).time, until=event.time, found_at=event.time, marks=[])


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0014_search'),
        ('keys', '0033_restored_logs'),
    ]

    operations = [
        migrations.CreateModel(
            name='LostPeriod',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('since', models.DateTimeField()),
                ('until', models.DateTimeField()),
                ('found_at', models.DateTimeField()),
                ('marks', models.JSONField()),
            ],
            options={
                'ordering': ['found_at'],
                'default_permissions': (),
            },
        ),
        migrations.RunPython(record_earlier_restores, migrations.RunPython.noop),
    ]
