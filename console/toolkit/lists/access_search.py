"""The search for the events about API users, API keys, policies and rules.

It reads their names and relations from the log itself, so that it also finds those that were deleted.
"""

import re

from django.db.models import Q
from django.db.models.fields.json import KT

from audit.models import Event
from audit.names import NAMING_EVENTS, uuids_in
from audit.searching import spellings, whole_pattern
from keys.models import ApiUser, Policy, Rule

_PUBLIC_ID = re.compile("[0-9a-f]{16}")  # of an API key
_ISSUING = ("user.created", "api_key.created", "operator_token.created")
_COMPOSING = ("policy.created", "policy.rule_added", "policy.rule_removed")
_ATTACHING = ("policy.attached", "policy.of_user")


def events_about_access(text: str) -> Q:
    """Return the condition for the events about whatever has or had this name or id."""
    forms = spellings(text)
    if public_ids := [form for form in forms if _PUBLIC_ID.fullmatch(form)]:
        issuing = Event.objects.filter(action__in=_ISSUING, data__api_key__in=public_ids)
        return Q(seq__in=list(issuing.values_list("seq", flat=True)))
    if not (ids := uuids_in(forms) or _ids_named(text)):
        return Q(pk__in=[])
    subjects, numbers = {*ids}, []
    naming = Q(data__policy__in=ids) | Q(data__rule__in=ids) | Q(data__rule_ids__has_any_keys=ids)
    related = Event.objects.filter(
        Q(action__in=(*_ISSUING, *_COMPOSING), subject__in=ids) | Q(naming, action__in=(*_COMPOSING, *_ATTACHING))
    )
    for number, subject, data in related.values_list("seq", "subject", "data"):
        numbers.append(number)
        subjects.update(filter(None, [data.get("api_key")]))
        rules = filter(None, [data.get("rule"), *data.get("rule_ids", ())])
        subjects.update(f"{subject}:{rule}" for rule in rules if subject in ids or rule in ids)  # of a removal
    return Q(subject__in=subjects) | Q(seq__in=numbers)


def _ids_named(text: str) -> list[str]:
    name = whole_pattern(text)
    users, policies, rules = (
        model.objects.filter(name__regex=name).values_list("id") for model in (ApiUser, Policy, Rule)
    )
    ended = Event.objects.filter(action__in=NAMING_EVENTS).alias(name=KT("data__name"))
    former = ended.filter(name__regex=name).values_list("subject")
    return [str(found) for (found,) in (*users.union(policies, rules), *former)]
