"""/keys: state, bans and receipts of keys. Also their export ids and derived public keys."""

from typing import Any

from coincurve import PublicKey
from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from audit.peer_names import keygen_ids_in
from audit.services import decide
from keys import selectors
from keys.exports import reactivation
from keys.keygen import receipts as keygen_receipts
from keys.keygen.create import key_rename
from keys.models import KeyShare
from keys.names import add_party_names
from keys.receipts.receipts import Bundle
from keys.serializers.answers import (
    EcdsaPubkeyAnswer,
    ExportIdAnswer,
    KeyDetailAnswer,
    KeyListAnswer,
    PubkeyAnswer,
    ReceiptsAnswer,
    ReceivedAnswer,
)
from keys.serializers.calls import Bip340DeriveSerializer, DeriveSerializer, ReceiptsSerializer, RenameSerializer
from keys.serializers.people import DecisionSerializer
from keys.shares import bans
from keys.shares.permissions import possible_errors, require
from keys.shares.wallet_facts import wallet_facts
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import ApiView, OperatorDecision, UserView, operator_answer, paged, parse_key_id
from mpc.frost.keys import signing_key
from mpc.schemes import scheme_of
from vertex.auth import IsUser
from vertex.errors import ApiError
from vertex.openapi import refuses


class KeyListView(ApiView):
    """GET /keys"""

    @extend_schema(parameters=[PageSerializer], responses=KeyListAnswer)
    def get(self, request: Request) -> Response:
        """List keys, oldest first. Users see their own keys, admins see all."""
        rows = selectors.with_metadata(selectors.keys_seen_by(principal_in(request)))
        page = paged(request, rows, selectors.key_metadata)
        add_party_names(page.data["results"], lambda key: (key["keygen_id"], *key["parties"]))
        return page


def _detail(share: KeyShare) -> dict[str, Any]:
    """Return all public data of one key."""
    row = selectors.with_metadata(KeyShare.objects.filter(id=share.id)).get()
    answer = selectors.key_metadata(row) | {
        "bans": bans.describe_bans(share),
        "missing": share.is_missing,
        "restored": reactivation.pending_reactivation(share),
        "received_policies": share.received_policies,
        **wallet_facts(share),
    }
    add_party_names([answer], keygen_ids_in)
    return answer


class KeyView(ApiView):
    """GET /keys/{key_id}"""

    @refuses("key_id_not_exists")
    @extend_schema(responses=KeyDetailAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """Get a key's state. The response has its quorum, lineage, bans and addresses, but no secrets."""
        return Response(_detail(selectors.share_seen_by(principal_in(request), key_id=parse_key_id(key_id))))


class KeyName(ApiView):
    """POST /keys/{key_id}/name"""

    permission_classes = (IsUser,)

    @refuses("key_id_not_exists")
    @extend_schema(request=RenameSerializer, responses={200: KeyDetailAnswer})
    def post(self, request: Request, key_id: str) -> Response:
        """Rename a key. The console shows the name. Shares that a reshare made of this key get the same name."""
        share = selectors.share_of_user(user=user_in(request), key_id=parse_key_id(key_id))
        name = valid(RenameSerializer, request.data)["name"]
        key_rename(share=share, name=name, actor=principal_in(request).actor)
        return Response(_detail(share))


class LiftBans(OperatorDecision):
    """POST /keys/{key_id}/lift-bans"""

    @refuses("key_id_not_exists", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: KeyDetailAnswer})
    def post(self, request: Request, key_id: str) -> Response:
        """Lift the bans of a key's counterparties. The next reshare or refresh then sets up signing with them again. If
        two operators must decide, this call only proposes it."""
        share = selectors.share_seen_by(principal_in(request), key_id=parse_key_id(key_id), sole=True)
        fields = valid(DecisionSerializer, request.data)
        decide(kind=bans.KIND, subject=str(share.id), answer=operator_answer(request, fields))
        return Response(_detail(share))


class KeygenReceipts(ApiView):
    """GET, POST /keys/{key_id}/receipts"""

    @refuses("key_id_not_exists")
    @extend_schema(responses=ReceiptsAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """Get the receipts of a key generation. If another vertex lacks some, POST them there."""
        share = selectors.share_seen_by(principal_in(request), key_id=parse_key_id(key_id))
        return Response(keygen_receipts.bundle_of(share).to_data())

    @refuses("key_id_not_exists", "key_operation_before_keygen", "bad_receipt")
    @extend_schema(request=ReceiptsSerializer, responses={200: ReceivedAnswer})
    def post(self, request: Request, key_id: str) -> Response:
        """Add receipts of a key generation. The key becomes active with the `STORED` receipts of all parties."""
        share = selectors.share_seen_by(principal_in(request), key_id=parse_key_id(key_id))
        fields = valid(ReceiptsSerializer, request.data)
        bundle = Bundle(fields["receipts"], fields.get("preimage"))
        return Response({"new": keygen_receipts.receive(share=share, bundle=bundle, actor=principal_in(request).actor)})


class ExportId(UserView):
    """GET /{scheme}/export/exportId/{key_id}, GET /{scheme}/export-id/{key_id}"""

    @refuses("key_id_not_exists", *possible_errors("read"))
    @extend_schema(responses=ExportIdAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """Get this party's export id for a key. It is the party's keygen id."""
        share = selectors.share_of_user(user=user_in(request), key_id=parse_key_id(key_id), scheme=self.scheme)
        require(share, "read")
        return Response({"export_id": selectors.keygen_id(share)})


class Derive(UserView):
    """The common part of the views that derive public keys, one for each scheme."""

    def derived(self, request: Request, fields: dict[str, Any]) -> bytes:
        """Return the public key at a derivation path, with an optional tweak, in the scheme's usual form."""
        share = selectors.share_of_user(user=user_in(request), key_id=fields["key_id"], scheme=self.scheme)
        require(share, "derive")
        known, code = bytes(share.public_key or b""), bytes(share.chain_code or b"")
        try:
            child = signing_key(self.scheme, known, code, fields["derivation_path"], fields.get("tweak"))
        except ValueError as error:
            raise ApiError("bad_request_params", f"derivation_path: {error}") from error
        return scheme_of(self.scheme).external_key(child.public.to_bytes())


class EcdsaDerive(Derive):
    """POST /ecdsa/derive-pubkey"""

    scheme = "ecdsa"

    @refuses("key_id_not_exists", *possible_errors("derive"))
    @extend_schema(request=DeriveSerializer, responses={200: EcdsaPubkeyAnswer})
    def post(self, request: Request) -> Response:
        """Derive an ECDSA public key. The path is a non-hardened BIP32 path."""
        child = self.derived(request, valid(DeriveSerializer, request.data))
        return Response({"compressed": child.hex(), "uncompressed": PublicKey(child).format(compressed=False).hex()})


class Ed25519Derive(Derive):
    """POST /ed25519/derive-pubkey"""

    scheme = "ed25519"

    @refuses("key_id_not_exists", *possible_errors("derive"))
    @extend_schema(request=DeriveSerializer, responses={200: PubkeyAnswer})
    def post(self, request: Request) -> Response:
        """Derive an Ed25519 public key. The path is non-hardened. There is no standard derivation, so this project has
        its own."""
        return Response({"pubkey": self.derived(request, valid(DeriveSerializer, request.data)).hex()})


class Bip340Derive(Derive):
    """POST /bip340/derive-tweak-pubkey"""

    scheme = "bip340"

    @refuses("key_id_not_exists", *possible_errors("derive"))
    @extend_schema(request=Bip340DeriveSerializer, responses={200: PubkeyAnswer})
    def post(self, request: Request) -> Response:
        """Derive a BIP340 public key (x-only).

        The path is a non-hardened BIP32 path. With a `tweak` the response is the taproot output key.
        """
        return Response({"pubkey": self.derived(request, valid(Bip340DeriveSerializer, request.data)).hex()})
