"""The counts of refused letters. They collect in Redis, so that a flood causes no writes to the database."""

from collections import Counter

from django.conf import settings
from django.db import transaction

from audit import services as audit
from peers.models import Activity
from vertex import redis_commands


def _counts() -> str:
    return f"{settings.VERTEX_NAME}:letters:refused"


def count_refusal(letterbox: str, reason: str, count: int = 1) -> None:
    """Count letters that were refused for this reason, such as `forged`."""
    redis_commands.send(("HINCRBY", _counts(), f"{letterbox} {reason}", count))


def store_refusals() -> None:
    """Move the counts to the peers' rows, and record them as events. The periodic sweep calls this."""
    [found] = redis_commands.send(("HGETALL", _counts()))
    for field, text in zip(found[::2], found[1::2], strict=True):
        if count := int(text):
            _store(*field.decode().split(), count=count)
            redis_commands.send(("HINCRBY", _counts(), field, -count))


@transaction.atomic
def _store(letterbox: str, reason: str, *, count: int) -> None:
    rows = Activity.objects.select_for_update(of=("self",)).select_related("peer")
    if (activity := rows.filter(peer__letterbox=letterbox).first()) is None:
        return
    activity.letters_refused = Counter(activity.letters_refused) + Counter({reason: count})
    activity.save(update_fields=["letters_refused"])
    name = activity.peer.name
    data = {"peer": name, "reason": reason}
    # The actor is not the peer, because the relay can put letters into a letterbox too.
    audit.record_refusal(
        action="letter.refused",
        actor="system",
        subject=activity.peer.actor,
        data=data,
        caller=f"{name} {reason}",
        count=count,
    )
