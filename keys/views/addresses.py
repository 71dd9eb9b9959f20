"""/address-book: the names that operators give to recipients and tokens."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.generics import get_object_or_404
from rest_framework.request import Request
from rest_framework.response import Response

from keys.address_book.services import address_add, address_remove
from keys.models import NamedAddress
from keys.selectors import fields_of
from keys.serializers.addresses import NamedAddressAnswer, NamedAddressListAnswer, NamedAddressSerializer
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import AdminView, ReaderView, paged, run_call_now
from vertex.errors import ApiError
from vertex.openapi import IDEMPOTENCY_KEY, Empty, refuses


def _shown(entry: NamedAddress) -> dict[str, Any]:
    return {
        "address_id": str(entry.id),
        "chain": entry.chain_id,
        "created_at": entry.created_at.isoformat(),
        **fields_of(entry, "name", "address", "decimals", "named_by"),
    }


class AddressBook(ReaderView):
    """GET, POST /address-book"""

    @extend_schema(parameters=[PageSerializer], responses=NamedAddressListAnswer)
    def get(self, request: Request) -> Response:
        """List the named addresses, oldest first."""
        return paged(request, NamedAddress.objects.all(), _shown)

    @refuses("unique_violation")
    @extend_schema(request=NamedAddressSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: NamedAddressAnswer})
    def post(self, request: Request) -> Response:
        """Add an address book entry. The name is for display only, and no rule depends on it."""
        principal = principal_in(request)
        if not principal.in_groups(frozenset({"operator"})):
            raise ApiError("you_have_to_be_admin", "only members of the operator group may name addresses")
        fields = valid(NamedAddressSerializer, request.data)

        def make() -> tuple[dict[str, Any], dict[str, Any]]:
            answer = _shown(address_add(**fields, actor=principal.actor))
            return answer, answer

        return run_call_now(request, action="address.add", make=make)


class AddressBookEntry(AdminView):
    """DELETE /address-book/{id}"""

    @refuses("not_found")
    @extend_schema(responses={200: Empty})
    def delete(self, request: Request, address_id: str) -> Response:
        """Delete an address book entry. To rename one, delete it and add it again."""
        entry = get_object_or_404(NamedAddress.objects.all(), id=address_id)
        address_remove(address_id=entry.id, actor=principal_in(request).actor)
        return Response({})
