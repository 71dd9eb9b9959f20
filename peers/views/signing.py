"""The routes that sign. A call that names a room signs there. Any other is signed with this vertex's peers."""

from rest_framework.request import Request
from rest_framework.response import Response

from keys.requests import SignRequest
from keys.views import protocols
from keys.views.authentication import principal_in, user_in
from keys.views.base import perform_call
from keys.views.preferences import preference_in
from peers.signing.calls import SigningCall
from peers.signing.cancelling import end_overdue_call, unfinished_error


class Sign(protocols.Sign):
    def sign(self, request: Request, signing: SignRequest) -> Response:
        if "room_uuid" in signing:
            return super().sign(request, signing)
        return _with_peers(request, self.scheme, [signing], batch=False)


class BatchSign(protocols.BatchSign):
    def sign(self, request: Request, requests: list[SignRequest]) -> Response:
        if "room_uuid" in requests[0]:
            return super().sign(request, requests)
        return _with_peers(request, self.scheme, requests, batch=True)


def _with_peers(request: Request, scheme: str, asked: list[SignRequest], *, batch: bool) -> Response:
    preference = preference_in(request, awaits_people=True)
    may_wait = preference.respond_async
    call = SigningCall(user_in(request), scheme, list(map(dict, asked)), batch, may_wait, principal_in(request).time)
    action = f"{scheme}.{'batch-sign' if batch else 'sign'}"
    return perform_call(
        request,
        action=action,
        start=call.start,
        cancel=end_overdue_call,
        unfinished=unfinished_error,
        preference=preference,
    )


class EcdsaSign(Sign, protocols.EcdsaSign):
    """POST /ecdsa/sign"""


class Ed25519Sign(Sign, protocols.Ed25519Sign):
    """POST /ed25519/sign"""


class Bip340Sign(Sign, protocols.Bip340Sign):
    """POST /bip340/sign"""


class EcdsaBatchSign(BatchSign, protocols.EcdsaBatchSign):
    """POST /ecdsa/batch-sign"""


class Ed25519BatchSign(BatchSign, protocols.Ed25519BatchSign):
    """POST /ed25519/batch-sign"""


class Bip340BatchSign(BatchSign, protocols.Bip340BatchSign):
    """POST /bip340/batch-sign"""
