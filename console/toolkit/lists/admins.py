"""The base classes of the console's lists, and their search."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import reduce
from operator import or_
from typing import Any, ClassVar, cast
from uuid import UUID

from django.contrib.admin import AllValuesFieldListFilter, ShowFacets
from django.contrib.admin.exceptions import DisallowedModelAdminLookup
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.contrib.admin.options import IncorrectLookupParameters
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import PermissionDenied, ValidationError
from django.core.paginator import Paginator
from django.db.models import BinaryField, Model, OrderBy, Q, QuerySet
from django.db.models.functions import Coalesce
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.utils.functional import cached_property
from django.utils.safestring import SafeString
from unfold.admin import ModelAdmin
from unfold.decorators import display

from audit.names import names_of
from audit.searching import MAX_SEARCH, bytes_of, cleaned, pattern, spellings
from audit.services.people import PROPOSE
from console.toolkit.forms import shown
from console.toolkit.lists.search_terms import TOO_MANY_KEYS, is_incomplete, terms_of
from console.toolkit.wording.labels import badge, short
from reshare.models import Reshare


class BadList(Exception):
    """The error for a search, filter or choice of rows that a list can't use. Its text is for the operator."""


def names_on(row: Any) -> dict[str, str]:
    """Return the names for the ids on a list page, by id. `ReadOnlyAdmin` has stored them on each row."""
    return getattr(row, "names", {})


class FirstRows(Paginator):
    """The pages of the first `MOST` rows of a list. To count all rows of a large table would take seconds."""

    MOST = 1_000

    @cached_property
    def _found(self) -> int:
        return self.object_list.order_by()[: self.MOST + 1].count()  # type: ignore[attr-defined]

    @property
    def count(self) -> int:
        return min(self._found, self.MOST)

    @property
    def has_more(self) -> bool:
        """True if the list has more rows than the pages show."""
        return self._found > self.MOST


class KnownValuesFilter(AllValuesFieldListFilter):
    """A filter whose choices are in `known_values` of the page. Django would read the whole table for them."""

    def __init__(
        self, field: Any, request: HttpRequest, params: Any, model: Any, model_admin: Any, field_path: str
    ) -> None:
        super().__init__(field, request, params, model, model_admin, field_path)
        self.lookup_choices = model_admin.known_values[field_path]


class ReadOnlyAdmin(ModelAdmin):
    """A read-only table of the console. Only service functions change rows, because they also write the audit log."""

    list_fullwidth = True
    paginator = FirstRows
    show_full_result_count = False
    show_facets = ShowFacets.NEVER
    actions: ClassVar[Any] = None
    known_values: ClassVar[Mapping[str, Collection[str]]] = {}  # the choices of each `KnownValuesFilter`

    empty_text = "Entries appear here automatically."
    order_text = ""  # the words for the list's default order, if its first field doesn't explain it
    who_adds = "This can't be added in the console."  # the text for an operator who may not add a row

    def ids_in(self, row: Any) -> Iterable[str]:
        """Return the row's ids for which the list page needs names. Subclasses override this and use `names_on`."""
        return ()

    def names_in(self, rows: Sequence[Any]) -> dict[str, str]:
        """Return the names for the ids of these rows."""
        return names_of(identifier for row in rows for identifier in self.ids_in(row))

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Show the list. Show an error for a bad search or filter, where Django would show the unfiltered list."""
        try:
            return super().changelist_view(request, extra_context)
        except BadList as error:
            return TemplateResponse(request, "bad_list.html", {"problem": str(error)}, status=400)

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if not self.has_add_permission(request):
            raise PermissionDenied(self.who_adds)
        return super().add_view(request, form_url, extra_context)

    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        raise PermissionDenied("Nothing can be deleted at this URL. Look for a button on the item's page or list.")

    def lookup_allowed(self, lookup: str, value: str, request: HttpRequest | None = None) -> bool:
        """Allow only the list's own filters. Django would filter by any column, also by the hash of a password."""
        columns = [
            list_filter[0] if isinstance(list_filter, tuple) else list_filter for list_filter in self.list_filter
        ]
        own = [
            name
            for column in columns
            for name in getattr(column, "parameters", [getattr(column, "parameter_name", column)])
        ]
        return lookup.removesuffix("__exact").removesuffix("__isnull") in own

    def response_action(self, request: HttpRequest, queryset: QuerySet[Any]) -> HttpResponse | None:
        for chosen in request.POST.getlist(ACTION_CHECKBOX_NAME):
            if "\0" in chosen or self._equals(self.opts.pk.name, chosen) is None:
                raise BadList("A selected row has an invalid id.")
        if request.POST.get("select_across") == "1":  # the form then names no rows
            shown.bind(request, queryset.count())
        return super().response_action(request, queryset)

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        return super().get_object(request, cleaned(object_id), from_field)

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[Any], search_term: str) -> Any:
        if len(search_term) > MAX_SEARCH:
            raise BadList(f"A search can have at most {MAX_SEARCH} characters.")
        found = [self.matches(term.text) | term.rows_of(self.opts.label) for term in terms_of(request, search_term)]
        return (queryset.filter(reduce(or_, found)) if found else queryset), False

    def matches(self, text: str) -> Q:
        """Return the condition for the rows that have each word of `text` in one of the `search_fields`."""
        found = Q()
        for word in dict.fromkeys(text.split()):
            forms = "|".join(pattern(spelling) for spelling in spellings(word))
            found &= reduce(or_, (Q((f"{name}__regex", forms)) for name in self.search_fields))
        return found

    def _equals(self, name: str, text: str) -> Q | None:
        """Return the condition that a column has this value. Return None if the column can't hold such a value."""
        field = self.opts.get_field(name)
        try:
            value = bytes_of(text) if isinstance(field, BinaryField) else field.to_python(text)
        except ValidationError:
            return None
        return Q((name, value)) if value is not None else None

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        try:
            found = super().get_changelist_instance(request)
        except (IncorrectLookupParameters, DisallowedModelAdminLookup) as error:
            raise BadList("The URL contains an unknown filter, value or page number.") from error
        rows = list(found.result_list)
        names = self.names_in(rows)
        for row in rows:
            row.names = names
        found.result_list = rows
        warning = TOO_MANY_KEYS if is_incomplete(request, found.query, self.opts.label) else ""
        vars(found).update(warning=warning, may_export=self.may_export(request))
        return found

    def may_export(self, request: HttpRequest) -> bool:
        """Return whether the list offers this operator its rows as a CSV file."""
        return False

    @display(description="id")
    def id_short(self, row: Any) -> SafeString:
        """Show the row's id, shortened."""
        return short(str(row.id))

    @display(description="state", ordering="state")
    def state_badge(self, row: Any) -> SafeString:
        """Show the row's state as a coloured label."""
        return badge(row.state)

    def get_readonly_fields(self, request: HttpRequest, obj: Model | None = None) -> Any:
        """Return all fields, because the page is read-only."""
        return self.get_fields(request, obj)

    def has_propose_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm(PROPOSE)

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_change_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False

    def log_addition(self, request: HttpRequest, obj: Model, message: Any) -> None:
        """Do nothing, because the audit log already records each new row."""

    def log_deletions(self, request: HttpRequest, queryset: QuerySet[Model]) -> None:
        """Do nothing, because the audit log already records each deletion."""


class GrowingAdmin(ReadOnlyAdmin):
    """A list of rows that become more with each signature or key. Each of its queries needs an index.

    So the newest rows come first, and nobody can sort by another column. A search finds whole values, not parts.
    """

    sortable_by = ()

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[Any], search_term: str) -> Any:
        """Find the rows without an order first. To sort a few old rows, PostgreSQL might read all newer ones."""
        found, _ = super().get_search_results(request, queryset, search_term)
        if found is queryset:
            return found, False
        ids = list(found.order_by().values_list("pk", flat=True)[: FirstRows.MOST + 1])
        vars(request)["rows_found"] = len(ids)
        return (found if len(ids) > FirstRows.MOST else queryset.filter(pk__in=ids)), False

    def get_paginator(self, request: HttpRequest, *arguments: Any, **named: Any) -> Any:
        """Return the list's pages. The rows that a search has counted are not counted again."""
        pages = super().get_paginator(request, *arguments, **named)
        if "rows_found" in vars(request):
            vars(pages)["_found"] = found = vars(request).pop("rows_found")
            if found <= FirstRows.MOST:
                pages.object_list = _sorted_without_index(cast("QuerySet[Any]", pages.object_list))
        return pages

    def matches(self, text: str) -> Q:
        """Return the condition for the rows that have the value `text` in one of the `search_fields`.

        The id of a reshare attempt (`rid`) also finds the rows that belong to the attempt.
        """
        found = (self._equals(name, spelling) for name in self.search_fields for spelling in spellings(text))
        return reduce(or_, filter(None, found), Q(pk__in=rows_of_attempt(text, self.opts.label)))


def _sorted_without_index(rows: QuerySet[Any]) -> QuerySet[Any]:
    """Return the rows in the same order, by an expression that no index has. So PostgreSQL finds them by their ids."""
    first, *others = rows.query.order_by
    if not isinstance(first, str):
        return rows
    name = first.removeprefix("-")
    return rows.order_by(OrderBy(Coalesce(name, name), descending=name != first), *others)


def rows_of_attempt(text: str, label: str) -> list[UUID]:
    """Return the ids of a model's rows that belong to the reshare attempt whose id (`rid`) is `text`."""
    columns = {
        "reshare.Reshare": ("id",),
        "reshare.Move": ("moved__move",),
        "keys.KeyShare": ("old_share", "new_share"),
        "keys.ProtocolSession": ("session",),
    }
    rid = bytes_of(text)
    if rid is None or len(rid) != 32 or label not in columns:
        return []
    return [row_id for ids in Reshare.objects.filter(rid=rid).values_list(*columns[label]) for row_id in ids if row_id]
