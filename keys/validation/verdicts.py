"""The check that no field of a vote contradicts its route, as `{"approve": false}` does in a call to approve."""

from collections.abc import Mapping
from itertools import islice
from typing import Any

from rest_framework.exceptions import ValidationError
from vertex_input.names import letters

from keys.validation.hints import is_own_data, wrapped
from keys.validation.unknown_fields import MAX_UNKNOWN

_YES = "true 1 yes approve approved approval accept accepted agree agreed allow allowed confirm confirmed"
_NO = "false 0 no reject rejected deny denied decline declined refuse refused abort aborted cancel veto"
_VERDICTS = dict.fromkeys(_YES.split(), True) | dict.fromkeys(_NO.split(), False)
# The calls that record a fact, and the names of the fields that state it.
_FACTS = {fact: [fact] for fact in ("destroyed", "found", "lost", "stolen")} | {"refused": ["refuse", "refused"]}
# Names whose value is the verdict.
_NEUTRAL = dict.fromkeys(("decision", "vote", "verdict", "answer", "action", "status", "state", "outcome"), True)


def check_verdict(path: str, fields: Mapping[str, Any]) -> None:
    """Raise ValidationError if a field says no in a call that consents, or yes in one that rejects."""
    verb = path.rstrip("/").rpartition("/")[2]
    consents = verb in _FACTS or _VERDICTS.get(verb, True)
    for name, value in islice(fields.items(), 2 * MAX_UNKNOWN):
        inside = () if is_own_data(name) else islice(wrapped(name, value), MAX_UNKNOWN)
        if any(_verdict(verb, *field, consents=consents) is (not consents) for field in ((name, value), *inside)):
            raise ValidationError(
                {name: f"It contradicts `{verb}`. Only the endpoint sets the outcome, so call the right one."}
            )


def _verdict(verb: str, name: str, value: Any, *, consents: bool) -> bool | None:
    word = letters(name).removeprefix("is")
    meaning = True if word in _FACTS.get(verb, ()) else _NEUTRAL.get(word, _VERDICTS.get(word))
    if meaning is None or not isinstance(value, str | int):
        return None
    if word.startswith("confirm") and not consents:  # it may confirm the rejection
        return None
    text = letters(str(value))
    said = (text == verb and verb in _FACTS) or _VERDICTS.get(text)
    return None if said is None else said == meaning
