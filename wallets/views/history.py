"""/payments: the payments of all chains."""

from typing import Any
from urllib.parse import urlencode

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from keys.safeguards import lost_periods
from keys.selectors import READERS, fields_of
from keys.serializers.decisions import LostPeriodAnswer
from keys.serializers.effects import EffectAnswer
from keys.validation.fields import Paged, StrictCharField
from keys.views.authentication import principal_in
from keys.views.base import ApiView, valid
from wallets.history import selectors
from wallets.history.described import DescribedPayment, described
from wallets.history.filters import position_of, read_filters
from wallets.models.history import OUTCOMES

_NULLABLE = ("caller", "chain", "sender", "reason", "decision_id", "transaction_hash", "wallet_payment_id")


def _filter(help_text: str) -> StrictCharField:
    return StrictCharField(required=False, help_text=help_text)


class PaymentRecordsQuery(Paged):
    q = _filter("A whole address, transaction hash or id, or a key's name.")
    key = _filter("A key's name, its public key, or the id of any of its shares.")
    chain = _filter("The number of an Ethereum chain, `bitcoin` or `solana`.")
    outcome = _filter(f"One of {', '.join(f'`{outcome}`' for outcome in OUTCOMES)}.")
    caller = _filter("`peer:NAME` or `user:ID`, or the name of a peer or an API user.")
    since = _filter("The first day or time, such as `2026-01-31` or `2026-01-31T14:05Z`.")
    until = _filter("The last day or time, which is included.")
    after = _filter("The position in `next`.")


class PaymentRecordAnswer(serializers.Serializer[Any]):
    id = serializers.UUIDField()
    time = serializers.DateTimeField(help_text="Of the first signature, and until then of the latest request.")
    user_id = serializers.UUIDField()
    key_id = serializers.UUIDField(help_text="The share that was asked.")
    key_name = serializers.CharField()
    public_key = serializers.CharField()
    caller = serializers.CharField(allow_null=True, help_text="`user:ID` or `peer:NAME`.")
    chain = serializers.CharField(allow_null=True)
    sender = serializers.CharField(allow_null=True)
    effects = EffectAnswer(many=True)
    signers = serializers.ListField(child=serializers.CharField(), help_text="Names of vertices, or else keygen ids.")
    approvers = serializers.ListField(child=serializers.CharField(), help_text="Only those of this vertex.")
    outcome = serializers.CharField(help_text="As in the filter.")
    is_final = serializers.BooleanField(help_text="Whether the node has reported an outcome that can't be undone.")
    reason = serializers.CharField(allow_null=True, help_text="Why it is not signed.")
    decision_id = serializers.UUIDField(allow_null=True)
    transaction_hash = serializers.CharField(allow_null=True)
    wallet_payment_id = serializers.UUIDField(allow_null=True, help_text="Its id at /wallets/payments.")


class PaymentRecordsAnswer(serializers.Serializer[Any]):
    results = PaymentRecordAnswer(many=True)
    next = serializers.CharField(allow_null=True)
    lost_periods = LostPeriodAnswer(many=True, required=False, help_text="Their payments are missing or look unsigned.")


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
