"""Names that differ only in their Unicode form, such as `é` and `e` with a combining accent. They are one name.

New unique names are stored composed (NFC), so that the table's constraint also holds for simultaneous calls.
Names of keys, and names that an earlier release has stored, may have any form.
"""

from typing import Any
from unicodedata import normalize

from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet

from keys.models import ApiUser, Policy, Rule
from keys.request_fields import MAX_NAME
from vertex.errors import ApiError

OUTSIDE_ASCII = Q(name__regex="[^ -~]")
_WITH_TWINS = frozenset("K;`")  # the only ASCII characters with a second form, such as the Kelvin sign


def composed(name: str) -> str:
    """Return the form in which names are compared."""
    return normalize("NFC", name)


def has_name(rows: QuerySet[Any], name: str) -> Q:
    """Return the condition for those of the rows that have this name in any form."""
    name = composed(name)
    if name.isascii() and _WITH_TWINS.isdisjoint(name):
        return Q(name=name)
    # Python compares them, because PostgreSQL's `normalize` fails in a database that is not in UTF-8.
    others = rows.filter(OUTSIDE_ASCII).values_list("name", flat=True)
    return Q(name__in={name, *(each for each in others if composed(each) == name)})


def insert_named(row: ApiUser | Policy | Rule) -> bool:
    """Store a new row with its name composed. Return False, and store nothing, if another row has that name."""
    row.name, rows = composed(row.name), type(row).objects.all()
    if len(row.name) > MAX_NAME:
        text = f"name: in Unicode's form NFC it has more than {MAX_NAME} characters. Shorten it"
        raise ApiError("bad_request_params", text)
    same = has_name(rows, row.name)
    if same != Q(name=row.name) and rows.filter(same).exists():  # the constraint finds only the equal form
        return False
    try:
        with transaction.atomic():
            row.save(force_insert=True)
    except IntegrityError:
        return False
    return True
