"""Calls that a worker or a protocol answers: create, sign, batch-sign."""

from datetime import datetime

from rest_framework.request import Request
from rest_framework.response import Response

from keys.calls import worker_calls
from keys.models import Operation
from keys.policies.admission import check_new_key
from keys.requests import SignRequest
from keys.serializers.answers import (
    EcdsaSigned,
    NewKeyAnswer,
    SchnorrAnswer,
    SchnorrSigned,
    SignatureAnswer,
    batch_answers,
)
from keys.serializers.calls import (
    Bip340BatchSerializer,
    Bip340SignSerializer,
    EcdsaBatchSerializer,
    EcdsaSignSerializer,
    Ed25519BatchSerializer,
    Ed25519SignSerializer,
    NewKeySerializer,
)
from keys.sessions.rooms import Room
from keys.shares.permissions import possible_errors
from keys.signing.batch import start_batch
from keys.signing.start import signing_cancel, signing_unfinished_error, start_signing
from keys.tasks import key_create_task
from keys.validation.requests import valid
from keys.views.authentication import user_in
from keys.views.base import RoomCall, UserView, perform_call
from vertex.openapi import protocol_call

SIGN_REFUSALS = (
    "key_id_not_exists",
    "executor_result",
    "may_be_signed",
    "policy_validation_failed",
    *possible_errors("sign"),
)


class Create(UserView):
    """GET /{scheme}/create"""

    @protocol_call(None, NewKeyAnswer, "executor_result", "too_many_unused_keys", query=[NewKeySerializer])
    def get(self, request: Request) -> Response:
        """Create an identity for a new key. Send its `keygen_id` to the other parties, then generate the key.

        An unused identity is deleted after `VERTEX_UNUSED_KEY_LIFE`.
        """
        arguments = {"scheme": self.scheme, **valid(NewKeySerializer, request.query_params.dict())}

        def start(operation: Operation, deadline: datetime) -> None:
            check_new_key(user_in(request), self.scheme)
            worker_calls.send_to_worker(operation, task=key_create_task, arguments=arguments)

        return perform_call(request, action=f"{self.scheme}.create", start=start)


class Sign(RoomCall):
    """The common part of the views that sign a single message. Each scheme has its own view."""

    signs = True

    def sign(self, request: Request, signing: SignRequest) -> Response:
        """Sign with the other signers in the room. `peers.views.signing` adds the calls without a room."""

        def start(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(signing, deadline), operation) as party:
                start_signing(party, signing)

        name = f"{self.scheme}.sign"
        return perform_call(
            request, action=name, start=start, cancel=signing_cancel, unfinished=signing_unfinished_error
        )


class EcdsaSign(Sign):
    """POST /ecdsa/sign"""

    scheme = "ecdsa"

    @protocol_call(EcdsaSignSerializer, SignatureAnswer, *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign with an ECDSA key.

        Without a room, this vertex invites its peers. With one, all signers call at the same time.
        """
        return self.sign(request, EcdsaSignSerializer.to_request(valid(EcdsaSignSerializer, request.data)))


class Ed25519Sign(Sign):
    """POST /ed25519/sign"""

    scheme = "ed25519"

    @protocol_call(Ed25519SignSerializer, SchnorrAnswer, *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign with an Ed25519 key.

        The message itself is signed, not a hash of it. Without a room, this vertex invites its peers. With one, all
        signers call at the same time.
        """
        return self.sign(request, Ed25519SignSerializer.to_request(valid(Ed25519SignSerializer, request.data)))


class Bip340Sign(Sign):
    """POST /bip340/sign"""

    scheme = "bip340"

    @protocol_call(Bip340SignSerializer, SchnorrAnswer, *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign with a BIP340 key.

        The message itself is signed, not a hash of it. With a `tweak` the taproot output key signs. Without a room,
        this vertex invites its peers. With one, all signers call at the same time.
        """
        return self.sign(request, Bip340SignSerializer.to_request(valid(Bip340SignSerializer, request.data)))


class BatchSign(RoomCall):
    """The common part of the views that sign a batch. Each scheme has its own view."""

    signs = True

    def sign(self, request: Request, requests: list[SignRequest]) -> Response:
        """Sign all requests with the other signers, who meet in one room for all requests or in one for each."""

        def start(operation: Operation, deadline: datetime) -> None:
            user = user_in(request)
            start_batch(user=user, operation=operation, scheme=self.scheme, requests=requests, deadline=deadline)

        name = f"{self.scheme}.batch-sign"
        return perform_call(
            request, action=name, start=start, cancel=signing_cancel, unfinished=signing_unfinished_error
        )


class EcdsaBatchSign(BatchSign):
    """POST /ecdsa/batch-sign"""

    scheme = "ecdsa"

    @protocol_call(EcdsaBatchSerializer, batch_answers(EcdsaSigned), "batch_too_large", *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign several requests with ECDSA.

        Use no room, one room for the batch, or one room per request. Results are in the same order.
        """
        return self.sign(request, valid(EcdsaBatchSerializer, request.data)["requests"])


class Ed25519BatchSign(BatchSign):
    """POST /ed25519/batch-sign"""

    scheme = "ed25519"

    @protocol_call(Ed25519BatchSerializer, batch_answers(SchnorrSigned), "batch_too_large", *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign several messages with Ed25519.

        Use no room, one room for the batch, or one room per request. Results are in the same order.
        """
        return self.sign(request, valid(Ed25519BatchSerializer, request.data)["requests"])


class Bip340BatchSign(BatchSign):
    """POST /bip340/batch-sign"""

    scheme = "bip340"

    @protocol_call(Bip340BatchSerializer, batch_answers(SchnorrSigned), "batch_too_large", *SIGN_REFUSALS)
    def post(self, request: Request) -> Response:
        """Sign several messages with BIP340.

        Use no room, one room for the batch, or one room per request. Results are in the same order.
        """
        return self.sign(request, valid(Bip340BatchSerializer, request.data)["requests"])
