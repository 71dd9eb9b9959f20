"""/payments: the payments of all chains."""

from typing import Any
from urllib.parse import urlencode

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from keys.safeguards import lost_periods
from keys.selectors import READERS, fields_of
from keys.serializers import help_texts
from keys.serializers.decisions import LostPeriodAnswer
from keys.serializers.effects import EffectAnswer
from keys.validation.fields import Paged, StrictCharField
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import ApiView
from vertex.openapi import with_values
from wallets.history import selectors
from wallets.history.described import DescribedPayment, described
from wallets.history.filters import position_of, read_filters
from wallets.models.history import OUTCOMES

_NULLABLE = ("caller", "chain", "sender", "reason", "decision_id", "transaction_hash", "wallet_payment_id")


def _filter(help_text: str) -> StrictCharField:
    return StrictCharField(required=False, help_text=help_text)


class PaymentRecordsQuery(Paged):
    q = _filter(
        "Search for a complete address (recipient, sender or contract), transaction hash or ID, or for the name of "
        "a key or caller. Operators can also search for a recipient's name."
    )
    key = _filter("Filter by key: its name, its public key, or the ID of any of its shares.")
    chain = _filter("Filter by chain: an Ethereum chain ID, `bitcoin` or `solana`.")
    outcome = _filter(f"Filter by outcome: {', '.join(f'`{outcome}`' for outcome in OUTCOMES)}.")
    caller = _filter("Filter by caller: `peer:NAME`, `user:ID`, or the name of a peer or an API user.")
    since = _filter("The first day or time, such as `2026-01-31` or `2026-01-31T14:05Z`.")
    until = _filter("The last day or time, which is included.")
    after = _filter("Pagination cursor, taken from `next`.")


class PaymentRecordAnswer(serializers.Serializer[Any]):
    id = serializers.UUIDField(help_text="ID of this record.")
    time = serializers.DateTimeField(
        help_text="When the payment was first signed, or until then when it was last requested."
    )
    user_id = serializers.UUIDField(help_text=help_texts.OWNER)
    key_id = serializers.UUIDField(help_text="ID of the share that was asked to sign.")
    key_name = serializers.CharField(help_text="Name of the key.")
    public_key = serializers.CharField(help_text=help_texts.PUBLIC_KEY)
    caller = serializers.CharField(allow_null=True, help_text="Who requested the payment: `user:ID` or `peer:NAME`.")
    chain = serializers.CharField(
        allow_null=True, help_text="Ethereum chain ID, `bitcoin` or `solana`. Null if the message names no chain."
    )
    sender = serializers.CharField(allow_null=True, help_text="Address that pays, if known.")
    effects = EffectAnswer(many=True, help_text="The payment's transfers, fees and other effects.")
    signers = serializers.ListField(
        child=serializers.CharField(),
        help_text="The signers' vertex names, or their keygen IDs if the names are unknown.",
    )
    approvers = serializers.ListField(
        child=serializers.CharField(), help_text="The operators who approved it at this vertex."
    )
    outcome = serializers.CharField(
        help_text=with_values(
            "The outcome as this vertex sees it. The values from `paid` on occur only for payments that it broadcast "
            "itself.",
            waiting="Needs an approval, or a retry after the approval. A peer's rejection appears only after a retry.",
            refused="Refused, so this vertex has not signed. See `reason`.",
            failed="Failed before this vertex signed. See `reason`.",
            abandoned="Its decision has lapsed, or it has waited too long, by default for 8 days.",
            may_be_signed="This vertex sent its signature share, but has no signature.",
            signed="Signed. Only the chain shows whether it was paid.",
            paid="Mined successfully.",
            reverted="Mined, but its call failed.",
            cancelled="A cancellation used its nonce.",
            replaced="Another payment used its nonce.",
            unknown="An unknown transaction used its nonce.",
        )
    )
    is_final = serializers.BooleanField(help_text="Whether the node has reported an outcome that can't be undone.")
    reason = serializers.CharField(allow_null=True, help_text="Why it is not signed.")
    decision_id = serializers.UUIDField(
        allow_null=True, help_text="ID of the decision about this payment, if it needed one."
    )
    transaction_hash = serializers.CharField(allow_null=True, help_text="Hash or ID of the transaction, if known.")
    wallet_payment_id = serializers.UUIDField(
        allow_null=True, help_text="Its ID at `/wallets/payments`, if this vertex manages its nonce."
    )


class PaymentRecordsAnswer(serializers.Serializer[Any]):
    results = PaymentRecordAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)
    lost_periods = LostPeriodAnswer(
        many=True,
        required=False,
        help_text="Periods lost in a database restore. Their payments are missing or appear unsigned.",
    )


class PaymentRecords(ApiView):
    """GET /payments"""

    @extend_schema(parameters=[PaymentRecordsQuery], responses=PaymentRecordsAnswer, tags=["wallets"])
    def get(self, request: Request) -> Response:
        """List the payments of all chains, the newest first. Users see those of their own keys, admins see all."""
        query, principal = valid(PaymentRecordsQuery, request.query_params.dict()), principal_in(request)
        filters, limit = read_filters(query, user_id=principal.user.id if principal.user else None), query["limit"]
        found = selectors.page(filters, limit + 1) if principal.user or principal.in_groups(READERS) else []
        following = None
        if found[limit:]:
            following = f"{request.path_info}?{urlencode(query | {'after': position_of(found[limit - 1])})}"
        page = {"results": list(map(_to_data, described(found[:limit]))), "next": following}
        return Response(page | lost_periods.to_data(lost_periods.after(filters.since)))


def _to_data(row: DescribedPayment) -> dict[str, Any]:
    return {
        **fields_of(row.record, "id", "time", "user_id", "effects", "signers", "approvers", "outcome", "is_final"),
        **{name: value or None for name, value in fields_of(row.record, *_NULLABLE).items()},
        "key_id": str(row.record.share_id),
        "key_name": row.key_name,
        "public_key": row.public_key,
    }
