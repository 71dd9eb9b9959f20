"""/keys/{key_id}/accounts: the derivation paths whose addresses wallets may use."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from keys import selectors
from keys.models import KeyShare
from keys.serializers import help_texts
from keys.shares.permissions import possible_errors, require
from keys.validation.fields import Paged, PathField, QueryIntegerField
from keys.validation.requests import valid
from keys.validation.unknown_fields import RequestSerializer
from keys.views.authentication import user_in
from keys.views.base import UserView, paged, parse_key_id
from vertex.errors import ApiError
from vertex.openapi import refuses
from wallets.ethereum import accounts
from wallets.models import Account


class NewAccountSerializer(RequestSerializer):
    derivation_path = PathField(help_text=help_texts.PATH)


class AccountPageSerializer(Paged):
    after = QueryIntegerField(
        required=False, min_value=1, max_value=2**63 - 1, help_text="Pagination cursor, taken from `next`."
    )


class AccountAnswer(serializers.Serializer[Any]):
    address = serializers.CharField(help_text="The Ethereum address, with its checksum.")
    derivation_path = serializers.ListField(
        child=serializers.IntegerField(), help_text="The account's derivation path. Empty for the key's own address."
    )


class AccountListAnswer(serializers.Serializer[Any]):
    results = AccountAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class Accounts(UserView):
    """GET, POST /keys/{key_id}/accounts"""

    @refuses("key_id_not_exists", *possible_errors("derive"))
    @extend_schema(parameters=[AccountPageSerializer], responses=AccountListAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """List the Ethereum accounts of an ECDSA key. The key's own address is first, then the registered paths.

        `eth_accounts` lists only a user's oldest 1,000 ECDSA keys and oldest 1,000 registered paths. The other accounts
        can still sign.
        """
        share = _ecdsa_key(request, key_id)
        page = paged(request, accounts.accounts_of(share), _shown, serializer=AccountPageSerializer)
        page.data["results"] = [
            account
            for account in page.data["results"]
            if accounts.address_at(share.public_key, share.chain_code, account["derivation_path"]) == account["address"]
        ]
        return page

    @refuses("key_id_not_exists", *possible_errors("derive"))
    @extend_schema(request=NewAccountSerializer, responses={200: AccountAnswer})
    def post(self, request: Request, key_id: str) -> Response:
        """Register a derivation path as an Ethereum account.

        Wallets can then sign with its address. Registering a path twice has no effect.
        """
        share = _ecdsa_key(request, key_id)
        return Response(_shown(accounts.register(share, valid(NewAccountSerializer, request.data)["derivation_path"])))


def _ecdsa_key(request: Request, key_id: str) -> KeyShare:
    share = selectors.share_of_user(user=user_in(request), key_id=parse_key_id(key_id))
    if share.scheme != "ecdsa":
        raise ApiError("bad_request_params", f"key_id: this key uses {share.scheme}, but Ethereum needs an ECDSA key")
    require(share, "derive")
    return share


def _shown(account: Account) -> dict[str, Any]:
    return {"address": account.address, "derivation_path": account.path}
