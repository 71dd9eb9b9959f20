"""The list whose filtered rows an operator can download as a CSV file."""

from collections.abc import Iterable, Sequence
from html import unescape
from re import sub
from typing import Any, ClassVar

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponseBase
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.safestring import SafeString
from django.views.decorators.http import require_safe

from console.toolkit.lists.admins import BadList, GrowingAdmin
from console.toolkit.lists.csv_cells import SheetTime
from console.toolkit.lists.csv_export import csv_response, in_chunks


def plain(text: str) -> str:
    """Return the words of the console's own HTML, with whole ids. Return any other text as it is."""
    if not isinstance(text, SafeString):
        return text
    return unescape(sub(r'<button[^>]* data-copy="([^"]*)">[^<]*|<[^>]*>', r"\1", text))


class ExportingAdmin(GrowingAdmin):
    """A list with the address `csv/`, which takes the list's query. Subclasses define `csv_rows`."""

    csv_name: ClassVar[str]
    csv_columns: ClassVar[Sequence[str]]
    csv_times: ClassVar[Sequence[str]]  # the fields that get a further column `<name>_utc`, for spreadsheets
    who_exports = "Only those who may see this list can export it."

    def csv_rows(self, rows: list[Any]) -> Iterable[Sequence[object]]:
        """Return the values of `csv_columns` for each row, with a fixed number of queries."""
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
            errors = [found.warning, *(each for spec in found.filter_specs for each in getattr(spec, "errors", ()))]
        except BadList as error:
            errors = [str(error)]
        if any(errors):
            return TemplateResponse(request, "bad_list.html", {"problem": " ".join(errors).strip()}, status=400)
        chunks = in_chunks(found.queryset.order_by(*self.get_ordering(request)))
        rows = (
            (*cells, *(SheetTime.of(getattr(row, name)) for name in self.csv_times))
            for chunk in chunks
            for row, cells in zip(chunk, self.csv_rows(chunk), strict=True)
        )
        columns = (*self.csv_columns, *(f"{name}_utc" for name in self.csv_times))
        return csv_response(request, self.csv_name, columns, rows)
