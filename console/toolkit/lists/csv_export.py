"""Lists as CSV files (RFC 4180, UTF-8), which are written while they are sent."""

import csv
from collections.abc import Iterable, Iterator, Sequence
from html import unescape
from io import StringIO
from re import sub
from typing import Any, ClassVar

from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponseBase, StreamingHttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils import timezone
from django.utils.http import content_disposition_header
from django.utils.safestring import SafeString
from django.views.decorators.http import require_safe

from console.toolkit.lists.admins import BadList, GrowingAdmin
from console.toolkit.lists.csv_cells import SheetTime, cell

_PIECE = 65_536  # characters that are sent together


def plain(text: str) -> str:
    """Return the words of the console's own HTML, with whole ids. Return any other text as it is."""
    if not isinstance(text, SafeString):
        return text
    return unescape(sub(r'<button[^>]* data-copy="([^"]*)">[^<]*|<[^>]*>', r"\1", text))


class ExportingAdmin(GrowingAdmin):
    """A list with the address `csv/`, which takes the list's query. Subclasses define `csv_rows`."""

    csv_name: ClassVar[str]
    csv_columns: ClassVar[Sequence[str]]
    csv_times: ClassVar[Sequence[str]]  # the columns that get a further column `<name>_utc`, for spreadsheets
    csv_added_columns: ClassVar[Sequence[str]] = ()  # they follow the times, so that released columns keep their places
    who_exports = "You need permission to view this list in order to export it."

    def csv_rows(self, rows: list[Any]) -> Iterable[Sequence[Any]]:
        """Return the values of `csv_columns` and `csv_added_columns` for each row, with a fixed number of queries."""
        raise NotImplementedError

    def may_export(self, request: HttpRequest) -> bool:
        return bool(self.has_view_permission(request))

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_safe(self.csv_view))
        return [path("csv/", view, name=f"{self.opts.app_label}_{self.opts.model_name}_csv"), *super().get_urls()]

    def csv_view(self, request: HttpRequest) -> HttpResponseBase:
        """Send all rows that the list's search and filters find. Refuse a query about which the list shows an error."""
        if not self.may_export(request):
            raise PermissionDenied(self.who_exports)
        try:
            found: Any = self.get_changelist_instance(request)
            errors = [
                found.warning,
                *(message for spec in found.filter_specs for message in getattr(spec, "errors", ())),
            ]
        except BadList as error:
            errors = [str(error)]
        if any(errors):
            return TemplateResponse(request, "bad_list.html", {"problem": " ".join(errors).strip()}, status=400)
        chunks = in_chunks(found.queryset.order_by(*self.get_ordering(request)))
        first = len(self.csv_columns)
        times = [self.csv_columns.index(name) for name in self.csv_times]
        rows = (
            (*cells[:first], *(SheetTime.of(cells[index]) for index in times), *cells[first:])
            for chunk in chunks
            for cells in self.csv_rows(chunk)
        )
        columns = (*self.csv_columns, *(f"{name}_utc" for name in self.csv_times), *self.csv_added_columns)
        return csv_response(request, self.csv_name, columns, rows)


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
    if not {"pk", queryset.model._meta.pk.name} & {field.removeprefix("-") for field in order}:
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
    for field in order:
        name = field.removeprefix("-")
        conditions.append(same & Q((f"{name}__{'gt' if name == field else 'lt'}", getattr(row, name))))
        same &= Q((name, getattr(row, name)))
    return conditions[::-1]
