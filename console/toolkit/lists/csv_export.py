"""Lists as CSV files (RFC 4180, UTF-8), which are written while they are sent."""

import csv
from collections.abc import Iterable, Iterator, Sequence
from io import StringIO
from typing import Any

from django.db.models import Q, QuerySet
from django.http import HttpRequest, StreamingHttpResponse
from django.utils import timezone
from django.utils.http import content_disposition_header

from console.toolkit.lists.csv_cells import cell

_PIECE = 65_536  # characters that are sent together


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
    writer = csv.writer(text, quoting=csv.QUOTE_NONNUMERIC)  # an import can treat all quoted cells as text
    writer.writerow(columns)
    for row in rows:
        writer.writerow(map(cell, row))
        if text.tell() >= _PIECE:
            yield text.getvalue().encode()
            text.seek(0)
            text.truncate()
    yield text.getvalue().encode()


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
