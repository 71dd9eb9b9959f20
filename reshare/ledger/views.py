"""API routes of the ledger: what could still sign, operators' statements about it, and the file of receipts."""

from django.db.models import Exists, OuterRef, Q
from drf_spectacular.utils import extend_schema
from rest_framework.generics import get_object_or_404
from rest_framework.request import Request
from rest_framework.response import Response

from audit import services as audit
from audit.holdings import standing
from audit.models import Holding
from keys.models import Key, KeyShare
from keys.selectors import seen_by, share_seen_by
from keys.serializers.answers import ReceivedAnswer
from keys.serializers.decisions import DecisionDetailAnswer
from keys.serializers.people import DecisionSerializer
from keys.shares.generations import share_standing_for
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import ApiView, OperatorDecision, operator_answer, paged, parse_key_id
from keys.views.decisions import decision_answer
from reshare.ledger import files, selectors
from reshare.ledger.decisions import DESTROYED, HOLDER
from reshare.ledger.intake import take
from reshare.ledger.keystore_copies import KEYSTORE_UNCOPIED, keys_in_copies, time_in
from reshare.ledger.kits import add_drills, shares_with_kits
from reshare.ledger.losses import FOUND, LOST
from reshare.ledger.serializers import (
    DrillsSerializer,
    HolderSerializer,
    KeyLedgerAnswer,
    LedgerAnswer,
    ReceiptsFileAnswer,
    ReceiptsFileSerializer,
    UncopiedSerializer,
)
from reshare.ledger.write_offs import REFUSED, STOLEN
from vertex.openapi import refuses


class Ledger(ApiView):
    """GET /ledger"""

    @extend_schema(parameters=[PageSerializer], responses=LedgerAnswer)
    def get(self, request: Request) -> Response:
        """List keys with remaining old shares, copies or kits. Users see their own, and admins see all."""
        seen = seen_by(principal_in(request), KeyShare.objects.filter(identity=OuterRef("pk")))
        # The last key of the previous page may have no holdings any more.
        after = valid(PageSerializer, request.query_params.dict()).get("after")
        listed = Q(id__in=standing().values("key_id")) | Q(id__in=[after] if after else [])
        listed |= Q(id__in=shares_with_kits().values("identity")) | Q(id__in=keys_in_copies())
        later = selectors.rejoined_keys()
        keys = Key.objects.filter(listed | Q(id__in=list(later.values())), Exists(seen)).exclude(
            id__in=later.keys() - {after}
        )
        page = paged(request, keys, lambda key: {"id": key.id})
        ledgers = selectors.ledgers_of_keys([row["id"] for row in page.data["results"]], principal_in(request).user)
        # A key's last holding may have ended between the two queries.
        page.data["results"] = [
            selectors.to_data(ledger)
            for ledger in ledgers
            if ledger.exposure.generations or ledger.kits or ledger.keystore_copies
        ]
        return page


class KeyLedgerView(ApiView):
    """GET /keys/{key_id}/ledger"""

    @refuses("key_id_not_exists")
    @extend_schema(responses=KeyLedgerAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """Get a key's remaining old shares and copies.

        `erasures` shows when erased shares were cleared from memory and snapshots.
        """
        share = share_seen_by(principal_in(request), key_id=parse_key_id(key_id))
        [ledger] = selectors.ledgers_of([share_standing_for(share)], principal_in(request).user)
        return Response(selectors.to_data(ledger) | selectors.erasures_of(ledger))


class KeyReceiptsFile(ApiView):
    """GET /keys/{key_id}/ledger/receipts"""

    @refuses("key_id_not_exists")
    @extend_schema(responses=ReceiptsFileAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """Get a key's receipts and declarations.

        Use `POST /ledger/receipts` to give them to a holder that is not a peer.
        """
        share = share_seen_by(principal_in(request), key_id=parse_key_id(key_id))
        return Response(files.write(files.accounts_to_carry([share.identity_id])))


class ReceiptsFile(ApiView):
    """POST /ledger/receipts"""

    @refuses("bad_receipt")
    @extend_schema(request=ReceiptsFileSerializer, responses={200: ReceivedAnswer})
    def post(self, request: Request) -> Response:
        """Add another vertex's receipts and declarations. The parties have signed them, so anybody may send them."""
        entries = files.entries_in(valid(ReceiptsFileSerializer, request.data))
        return Response({"new": take(entries, actor=principal_in(request).actor)})


class Drills(OperatorDecision):
    """POST /ledger/drills"""

    @refuses("policy_validation_failed")
    @extend_schema(request=DrillsSerializer, responses={200: ReceivedAnswer})
    def post(self, request: Request) -> Response:
        """Add the custodians' drills of recovery kits. One operator suffices."""
        text = valid(DrillsSerializer, request.data)["drills"]
        return Response({"new": add_drills(text, actor=principal_in(request).actor)})


def _decide(request: Request, kind: str, holding_id: str) -> Response:
    holding = get_object_or_404(Holding.objects.all(), id=holding_id)
    answer = operator_answer(request, valid(DecisionSerializer, request.data), acknowledged=True)
    return Response(decision_answer(request, audit.decide(kind=kind, subject=str(holding.id), answer=answer)))


class Destroyed(OperatorDecision):
    """POST /ledger/{holding_id}/destroyed"""

    @refuses("not_found", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request, holding_id: str) -> Response:
        """State that this vertex's copies are destroyed. If two operators must decide, this call only proposes it."""
        return _decide(request, DESTROYED.name, holding_id)


class Lost(OperatorDecision):
    """POST /ledger/{holding_id}/lost"""

    @refuses("not_found", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request, holding_id: str) -> Response:
        """Record a share as lost with its vertex. If two operators must decide, this call only proposes it."""
        return _decide(request, LOST.name, holding_id)


class Stolen(OperatorDecision):
    """POST /ledger/{holding_id}/stolen"""

    @refuses("not_found", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request, holding_id: str) -> Response:
        """Record a share or backup as stolen. If two operators must decide, this call only proposes it."""
        return _decide(request, STOLEN.name, holding_id)


class Refused(OperatorDecision):
    """POST /ledger/{holding_id}/refused"""

    @refuses("not_found", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request, holding_id: str) -> Response:
        """Record a refusal to erase an entry. If two operators must decide, this call only proposes it."""
        return _decide(request, REFUSED.name, holding_id)


def _decide_about_holder(request: Request, kind: str) -> Response:
    data = valid(HolderSerializer, request.data)
    answer = operator_answer(request, data, acknowledged=True)
    return Response(decision_answer(request, audit.decide(kind=kind, subject=HOLDER + data["holder"], answer=answer)))


class HolderLost(OperatorDecision):
    """POST /ledger/lost"""

    @refuses("policy_validation_failed")
    @extend_schema(request=HolderSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request) -> Response:
        """Record a holder's present and old shares as lost. If two operators must decide, this only proposes it."""
        return _decide_about_holder(request, LOST.name)


class HolderFound(OperatorDecision):
    """POST /ledger/found"""

    @refuses("policy_validation_failed")
    @extend_schema(request=HolderSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request) -> Response:
        """Record a lost holder as found. If two operators must decide, this call only proposes it."""
        return _decide_about_holder(request, FOUND.name)


class HolderStolen(OperatorDecision):
    """POST /ledger/stolen"""

    @refuses("policy_validation_failed")
    @extend_schema(request=HolderSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request) -> Response:
        """Record a holder's present and old shares as stolen.

        The holder may be this vertex. If two operators must decide, this call only proposes it.
        """
        return _decide_about_holder(request, STOLEN.name)


class HolderRefused(OperatorDecision):
    """POST /ledger/refused"""

    @refuses("policy_validation_failed")
    @extend_schema(request=HolderSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request) -> Response:
        """Record that a holder refuses to erase.

        This covers its old shares and their backups. If two operators must decide, this call only proposes it.
        """
        return _decide_about_holder(request, REFUSED.name)


class Uncopied(OperatorDecision):
    """POST /ledger/uncopied"""

    @refuses("policy_validation_failed")
    @extend_schema(request=UncopiedSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request) -> Response:
        """State that no keystore copy from before a time exists.

        This covers the shares of all keys that were erased before that time. If two operators must decide, this call
        only proposes it.
        """
        data = valid(UncopiedSerializer, request.data)
        subject, answer = time_in(data["before"]).isoformat(), operator_answer(request, data, acknowledged=True)
        decision = audit.decide(kind=KEYSTORE_UNCOPIED.name, subject=subject, answer=answer)
        return Response(decision_answer(request, decision))
