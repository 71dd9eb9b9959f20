"""/wallets/payments: the states of the payments that this vertex sends, their speed-up and their cancellation."""

from contextlib import suppress
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys.calls.call import check_idempotency_key
from keys.selectors import seen_by
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import ApiView, UserView, paged
from keys.views.preferences import preference_in
from vertex.door import waiting_places
from vertex.errors import ApiError, get_or_refuse
from vertex.openapi import IDEMPOTENCY_KEY, refuses
from vertex.retry_advice import ASYNC_ADVICE
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.node import NodeError
from wallets.ethereum.payments import outcomes, replacing, states
from wallets.ethereum.payments.versions import versions_of
from wallets.models import Payment
from wallets.signing import Asker
from wallets.steps import run_alone
from wallets.views.payment_serializers import (
    FeesSerializer,
    PaymentsQuery,
    WalletPaymentAnswer,
    WalletPaymentsAnswer,
    to_data,
)

_PATH: dict[str, Any] = {
    "payment": {"type": "string", "description": "The payment's id, or the hash of any of its versions."}
}
_signs = refuses(
    *("not_found", "executor_result", "may_be_signed", "policy_validation_failed", "vertex_stopped"),
    *("key_id_not_exists", "share_erased", "share_superseded", "reshare_not_complete"),
)
_described = extend_schema(request=FeesSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: WalletPaymentAnswer})


def _find(request: Request, name: str) -> Payment:
    rows = seen_by(principal_in(request), states.named(name))
    return get_or_refuse(
        rows, "not_found", "no payment has this id or transaction hash: GET /wallets/payments lists them"
    )


def _answer(payment: Payment) -> Response:
    return Response(to_data(states.status_of(versions_of(payment)), payment))


def _replace(request: Request, name: str, order: str) -> Response:
    fees, principal = valid(FeesSerializer, request.data), principal_in(request)
    check_idempotency_key(key := request.META.get("HTTP_IDEMPOTENCY_KEY"))
    payment = _find(request, name)
    asker = Asker(user_in(request), principal.token_id or "", principal.time)
    chain = ChainClient(payment.chain, asker if key is None else asker.outlasting(preference_in(request).wait))
    with waiting_places.take(principal.actor):
        try:
            run_alone(replacing.carry_out(chain, payment, order, key, **fees))
        except ApiError as error:
            error.message = error.message.replace(ASYNC_ADVICE, "")
            raise
    return _answer(payment)


class Payments(ApiView):
    """GET /wallets/payments"""

    @extend_schema(parameters=[PaymentsQuery], responses=WalletPaymentsAnswer)
    def get(self, request: Request) -> Response:
        """List the Ethereum payments that have a nonce. Users see their own, admins see all."""
        query, rows = valid(PaymentsQuery, request.query_params.dict()), states.origins()
        rows = rows.exclude(is_released=False, signed=None)  # such a payment can still give its nonce back
        kept = {"state": query["state"]} if "state" in query else {}
        if kept:
            rows = states.in_state(rows, **kept)
        if kept and "after" in query:  # the last payment of the previous page may have another state now
            rows |= Payment.objects.filter(id=query["after"])
        seen = seen_by(principal_in(request), rows).only("original")
        page = paged(request, seen, lambda row: {"row": row}, serializer=PaymentsQuery, **kept)
        listed = [result["row"] for result in page.data["results"]]
        found = states.statuses([payment.payment_id for payment in listed])
        page.data["results"] = [
            to_data(found[payment.payment_id], payment) for payment in listed if payment.payment_id in found
        ]
        return page


class OnePayment(ApiView):
    """GET /wallets/payments/{payment}"""

    path_schemas = _PATH

    @refuses("not_found")
    @extend_schema(responses=WalletPaymentAnswer)
    def get(self, request: Request, payment: str) -> Response:
        """Get a payment's state and versions. The vertex asks its node, unless the outcome is final."""
        found, principal = _find(request, payment), principal_in(request)
        chain = ChainClient(found.chain, Asker(found.user, "", principal.time))
        if chain.has_node and not found.is_final:
            with waiting_places.take(principal.actor), suppress(NodeError):
                run_alone(outcomes.settle(chain, versions_of(found)))
        return _answer(found)


class SpeedUp(UserView):
    """POST /wallets/payments/{payment}/speed-up"""

    path_schemas = _PATH

    @_signs
    @_described
    def post(self, request: Request, payment: str) -> Response:
        """Speed up a payment. Its newest version is signed and sent again with higher fees, unless one is mined."""
        return _replace(request, payment, Payment.Order.SPEED_UP)


class Cancel(UserView):
    """POST /wallets/payments/{payment}/cancel"""

    path_schemas = _PATH

    @_signs
    @_described
    def post(self, request: Request, payment: str) -> Response:
        """Cancel a payment.

        The vertex sends a 0 ETH self-transfer with the same nonce, but the payment can still be mined first.
        """
        return _replace(request, payment, Payment.Order.CANCEL)
