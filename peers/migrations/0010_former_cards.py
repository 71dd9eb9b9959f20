import uuid

import django.utils.timezone
from django.db import migrations, models

from keys.cards.signed import parse_card


def copy_from_event_log(apps, schema_editor):
    """Keep the cards that earlier releases have replaced or removed, unless their events are sealed."""
    database, last = schema_editor.connection.alias, {}
    events = apps.get_model('audit', 'Event').objects.using(database)
    for event in events.filter(action__in=['peer.accepted', 'peer.removed']).order_by('seq'):
        card, replaced_by = last.pop(event.subject, None), None
        if event.action == 'peer.removed':
            card = event.data['card']
        else:
            last[event.subject], replaced_by = event.data['card'], event.data['digits']
        if card is not None:
            apps.get_model('peers', 'FormerCard').objects.using(database).create(
                name=event.subject.removeprefix('peer:'),
                card=card,
                digits=parse_card(card).digits,
                replaced_by=replaced_by,
                ended_at=event.time,
            )


class Migration(migrations.Migration):

    dependencies = [
        ('audit', '0001_initial'),
        ('peers', '0009_letterbox_secret'),
    ]

    operations = [
        migrations.CreateModel(
            name='FormerCard',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('name', models.CharField(max_length=64)),
                ('card', models.TextField()),
                ('digits', models.CharField(max_length=35)),
                ('replaced_by', models.CharField(max_length=35, null=True)),
                ('ended_at', models.DateTimeField(default=django.utils.timezone.now)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.RunPython(copy_from_event_log, migrations.RunPython.noop),
    ]
