"""/wallets/bitcoin/psbt: the signatures for all inputs of a Bitcoin payment."""

from typing import Any

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from keys.models import Scheme
from keys.selectors import share_of_user
from keys.serializers.answer_fields import Hex
from keys.serializers.bitcoin import PsbtSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import UserView, perform_call
from keys.views.preferences import preference_in
from keys.views.protocols import SIGN_REFUSALS
from peers.signing.calls import SigningCall
from peers.signing.cancelling import end_overdue_call, unfinished_error
from vertex.errors import ApiError
from vertex.openapi import protocol_call


class PsbtAnswer(serializers.Serializer[Any]):
    psbt = serializers.CharField(help_text="The PSBT in base64, with a signature for each input. It is not finalised.")
    txid = Hex(32, help_text="The transaction's id, as wallets show it.")


class Psbt(UserView):
    """POST /wallets/bitcoin/psbt"""

    @protocol_call(PsbtSerializer, PsbtAnswer, "batch_too_large", *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign all inputs of a Bitcoin payment (PSBT).

        An ECDSA key spends P2WPKH outputs, and a BIP340 key P2TR outputs. This vertex invites its peers, and each
        signer reads the PSBT itself. Nothing is broadcast.
        """
        fields, user = valid(PsbtSerializer, request.data), user_in(request)
        share = share_of_user(user=user, key_id=fields["key_id"])
        if share.scheme == Scheme.ED25519:
            text = "key_id: this key uses ed25519, but Bitcoin needs an ECDSA key (P2WPKH) or a BIP340 key (P2TR)"
            raise ApiError("bad_request_params", text)
        preference = preference_in(request, awaits_people=True)
        may_wait = preference.respond_async
        call = SigningCall(user, share.scheme, [fields], False, may_wait, principal_in(request).time)
        return perform_call(
            request,
            action="bitcoin.sign",
            start=call.start,
            cancel=end_overdue_call,
            unfinished=unfinished_error,
            preference=preference,
        )
