"""Notices of events: the end of a reshare, a changed chat channel, a restore, and an emergency sign-in."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime

from audit.models import Event
from audit.names import uuids_in
from audit.services.people import OPERATOR
from keys.models import Message
from node.notices.notice import Notice, quoted, unreadable
from node.notices.subjects import cause_of_abort, move_in_words, refusal_of_move
from reshare.models import Reshare

BATCH = 500
_OUTCOMES: dict[str, str] = {
    Reshare.State.COMPLETE: "is complete",
    Reshare.State.CLEAN: "is complete",
    Reshare.State.ABORTED: "was aborted",
    Reshare.State.SUPERSEDED: "was superseded by another one",
}


def events_after(seq: int) -> tuple[list[Notice], int]:
    """Return the notices of the next events after the number `seq`, and the number of the last event read."""
    events = list(Event.objects.filter(action__in=list(_READERS), seq__gt=seq).order_by("seq")[:BATCH])
    notices = [replace(notice, seq=event.seq) for event in events if (notice := _read(event))]
    return notices, events[-1].seq if events else seq


def _read(event: Event) -> Notice | None:
    try:
        return _READERS[event.action](event)
    except Exception as error:
        return unreadable(f"event {event.seq}", error)


def _move_ended(event: Event) -> Notice | None:
    if (move := move_in_words(event.subject)) is None:
        return None
    done, left = event.data["done"], event.data["left_out"]
    refusal = refusal_of_move(event.subject) if left else None
    if refusal is not None and (refusal.is_uncertain or refusal.is_done_elsewhere):
        outcome = "has ended without a result at this vertex" + (f" for {left} of its keys" if done else "")
    elif done:
        outcome = f"is complete for only {done} of its keys" if left else "is complete"
    else:
        outcome = "has failed"
    sentence = f"A reshare {outcome} ({move})"
    if refusal is not None:
        sentence += f", because {refusal.text}"
    page = f"reshare/move/{event.subject}/change/"
    return Notice(topic=f"move:{event.subject}", kind=Message.Kind.ENDED, sentence=sentence, page=page)


def _reshare_ended(event: Event) -> Notice | None:
    """Return the notice of a reshare's outcome. A refresh has none, and a move through one vertex has one for all."""
    rows = Reshare.objects.filter(id__in=uuids_in([event.subject]), state__in=list(_OUTCOMES), moved__move__plan=None)
    row = rows.select_related("old_share", "new_share").first()
    if row is None or (row.old_parties, row.old_threshold) == (row.new_parties, row.new_threshold):
        return None
    why = f", because {cause_of_abort(row)}" if row.state == Reshare.State.ABORTED else ""
    return Notice(
        topic=f"reshare:{row.attempt}:{_OUTCOMES[row.state]}",
        kind=Message.Kind.ENDED,
        sentence=f"The reshare of {quoted(row.key_title)} {_OUTCOMES[row.state]}{why}",
        page=f"reshare/reshare/{row.id}/change/",
    )


def _emergency_login(event: Event) -> Notice:
    sentence, page = "Alarm: an emergency account has signed in", f"audit/event/{event.pk}/change/"
    return Notice(topic=f"event:{event.seq}", kind=Message.Kind.ALARM, sentence=sentence, page=page)


def _database_restored(event: Event) -> Notice:
    since, until = (f"{datetime.fromisoformat(event.data[name]):%Y-%m-%d %H:%M:%S}" for name in ("since", "until"))
    sentence = f"Alarm: the database was restored, and the changes from {since} to {until} UTC are missing"
    return Notice(topic=f"event:{event.seq}", kind=Message.Kind.ALARM, sentence=sentence, page="keys/stop/")


def _channel_changed(event: Event) -> Notice | None:
    if "format" not in event.data:  # a webhook for programs
        return None
    did = "added" if event.action == "webhook.created" else "removed"
    sentence = f"{quoted(event.actor.removeprefix(OPERATOR))} has {did} the chat channel {quoted(event.data['name'])}"
    return Notice(topic=f"event:{event.seq}", kind=Message.Kind.CHANNEL, sentence=sentence, page="keys/recipient/")


_READERS: dict[str, Callable[[Event], Notice | None]] = {
    "webhook.created": _channel_changed,
    "webhook.deleted": _channel_changed,
    "database.restored": _database_restored,
    "plan.ended": _move_ended,
    "operator.emergency_login": _emergency_login,
    **{f"reshare.{state}": _reshare_ended for state in _OUTCOMES},
}
