"""Names that differ only in their Unicode form, such as `é` and `e` with a combining accent. They are one name.

New unique names are stored composed (NFC), so that the table's constraint also holds for simultaneous calls.
Names of keys, and names that were stored without this check, may have any form.
"""

from typing import Any
from unicodedata import normalize

from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet
from vertex_input.characters import plain_spaces, stripped

from keys.models import ApiUser, Policy, Rule
from keys.validation.fields import MAX_NAME
from vertex.errors import ApiError

OUTSIDE_ASCII = Q(name__regex="[^ -~]")
_WITH_TWINS = frozenset("K;`")  # the only ASCII characters with a second form, such as the Kelvin sign
_NO_JOINERS = str.maketrans("", "", "\u180e\u200b\u200c\u200d")


def composed(name: str) -> str:
    """Return the form in which names are compared."""
    return normalize("NFC", name)


def looks(name: str) -> str:
    """Return a name composed and without joiners, which in many places change nothing that is drawn."""
    return composed(name.translate(_NO_JOINERS))


def shortened(name: str, length: int) -> str:
    """Return the start of a composed name. A joiner that the cut leaves alone would make it invalid, and is removed."""
    return stripped(composed(name)[:length])


def has_name(rows: QuerySet[Any], name: str) -> Q:
    """Return the condition for those of the rows that have this name in any form."""
    typed, name = name, composed(plain_spaces(name))
    if _has_one_form(name):
        return Q(name__in={name, typed})
    # Python compares them, because PostgreSQL's `normalize` fails in a database that is not in UTF-8.
    others = rows.filter(OUTSIDE_ASCII).values_list("name", flat=True)
    return Q(name__in={name, typed, *(other for other in others if composed(other) == name)})


def insert_named(row: ApiUser | Policy | Rule) -> bool:
    """Store a new row with its name composed. Return False, and store nothing, if another name `looks` the same."""
    row.name, rows = composed(row.name), type(row).objects.all()
    if len(row.name) > MAX_NAME:
        text = f"name: it is longer than {MAX_NAME} characters after Unicode NFC normalisation. Shorten it"
        raise ApiError("bad_request_params", text)
    others = () if _has_one_form(row.name) else rows.filter(OUTSIDE_ASCII).values_list("name", flat=True)
    if looks(row.name) in map(looks, others):  # the constraint finds only the equal form
        return False
    try:
        with transaction.atomic():
            row.save(force_insert=True)
    except IntegrityError:
        return False
    return True


def _has_one_form(name: str) -> bool:
    return name.isascii() and _WITH_TWINS.isdisjoint(name)
