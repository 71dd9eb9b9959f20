"""Lists as CSV files (RFC 4180, UTF-8), which are written while they are sent."""

import csv
import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from io import StringIO
from typing import Any

from django.db.models import Q, QuerySet
from django.http import HttpRequest, StreamingHttpResponse
from django.utils import timezone
from django.utils.http import content_disposition_header

_PIECE = 65_536  # characters that are sent together
_EXACT_DIGITS = 15  # spreadsheets round longer numbers
_SIGNS = "=+\\-@\uff1d\uff0b\uff0d\uff20"  # these begin a formula, also in their full-width forms
# Where lists are separated by semicolons, a spreadsheet also begins a cell after a semicolon or a line break.
_FORMULA = re.compile(rf"^(?=['\t\r\n]|\s*[{_SIGNS}])|(?<=[;\t\r\n])(?=[ \"]*[{_SIGNS}])")
_NUMBER = re.compile(r"[0-9][0-9.,]*([eE][0-9]+)?")


def csv_response(
    request: HttpRequest, name: str, columns: Sequence[str], rows: Iterable[Sequence[object]]
) -> StreamingHttpResponse:
    """Return the download `<name>-<time>.csv`. The caller must have checked the operator's rights.

    `rows` is read after the view has returned, by changing threads. So it must keep no transaction or cursor open
    between two rows: use `in_chunks`.
    """
    pieces = _pieces(columns, () if request.method == "HEAD" else rows)
    response = StreamingHttpResponse(pieces, content_type="text/csv; charset=utf-8")
    file = f"{name}-{timezone.now():%Y%m%d-%H%M%S}.csv"
    response["Content-Disposition"] = str(content_disposition_header(as_attachment=True, filename=file))
    return response


def _pieces(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> Iterator[bytes]:
    text = StringIO()
    text.write("\N{BYTE ORDER MARK}")  # without it, Excel doesn't read UTF-8
    writer = csv.writer(text, quoting=csv.QUOTE_ALL)
    writer.writerow(columns)
    for row in rows:
        writer.writerow(map(cell, row))
        if text.tell() >= _PIECE:
            yield text.getvalue().encode()
            text.seek(0)
            text.truncate()
    yield text.getvalue().encode()


def cell(value: object) -> str:
    """Return a value as text. An apostrophe precedes what a spreadsheet would compute or round."""
    if value is None:
        return ""
    if isinstance(value, datetime):
        return f"{value.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
    if isinstance(value, bytes | memoryview):
        value = value.hex()
    text = f"{value:f}" if isinstance(value, Decimal) else str(value)
    if (number := _NUMBER.fullmatch(text)) and (number[1] or sum(map(str.isdigit, text)) > _EXACT_DIGITS):
        return f"'{text}"
    return _FORMULA.sub("'", text)


def in_chunks(queryset: QuerySet[Any], size: int = 500) -> Iterator[list[Any]]:
    """Yield all rows in their order, in lists of at most `size`. Each query continues after the last row.

    The query must be ordered by names of its own columns, which are never null. The primary key decides among equals.
    """
    order = list(dict.fromkeys(map(str, queryset.query.order_by)))
    if not {"pk", queryset.model._meta.pk.name} & {each.removeprefix("-") for each in order}:
        order.append("-pk" if order and order[-1].startswith("-") else "pk")
    ordered = queryset.order_by(*order)
    chunk = list(ordered[:size])
    while chunk:
        following = _after(chunk[-1], order) if len(chunk) == size else []
        yield chunk
        chunk = []
        for condition in following:
            chunk += ordered.filter(condition)[: size - len(chunk)]


def _after(row: Any, order: Sequence[str]) -> list[Q]:
    """Return conditions for the rows after `row`, the nearest first. Joined by OR, they could not use an index."""
    same, conditions = Q(), []
    for each in order:
        name = each.removeprefix("-")
        conditions.append(same & Q((f"{name}__{'gt' if name == each else 'lt'}", getattr(row, name))))
        same &= Q((name, getattr(row, name)))
    return conditions[::-1]
